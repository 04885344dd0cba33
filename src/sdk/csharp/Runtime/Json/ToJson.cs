namespace Roomraft.Internal
{
    using System;
    using System.Collections;
    using System.Collections.Generic;
    using System.Globalization;
    using System.Linq;

    /// <summary>Converts the game's objects to JSON.</summary>
    static class ToJson
    {
        /// <summary>The server's limit.</summary>
        const int DepthMax = 64;
        static readonly CultureInfo Invariant = CultureInfo.InvariantCulture;

        public static JsonValue Convert(object value, JsonNaming naming)
        {
            try
            {
                return Convert(value, naming, 0);
            }
            catch (Mismatch mismatch)
            {
                throw new ArgumentException($"cannot write {value.GetType().Name} as JSON: {mismatch.Description}");
            }
        }

        static JsonValue Convert(object value, JsonNaming naming, int depth)
        {
            var simple = Simple(value);
            if (simple != null) return simple;
            if (depth >= DepthMax) throw new Mismatch($"it has a cycle or more than {DepthMax} levels");
            var shape = Shape.Of(value.GetType());
            if (value is IDictionary || shape.Pair != null)
            {
                var pairs = Pairs((IEnumerable)value).ToList();
                var keys = pairs.Select(pair => Key(pair.Key)).ToArray();
                return JsonValue.Object(keys, Children(pairs.Select(pair => pair.Value), keys, naming, depth));
            }
            if (value is Array grid && grid.Rank > 1) value = Rows(grid, new int[0]);
            if (value is IEnumerable items) return JsonValue.Array(Children(items, null, naming, depth));
            var fields = shape.Layout.Written.Select(member => member.Read(value));
            if (shape.IsTuple) return JsonValue.Array(Children(fields, null, naming, depth));
            if (shape.IsBuiltIn && value.GetType() != typeof(object))
                throw new Mismatch($"{value.GetType().Name} is not supported: convert it to a number or a string");
            if (shape.Layout.IsOpaque) throw Mismatch.Opaque(value.GetType());
            var names = shape.Layout.Written.Select(member => member.Name(naming)).ToArray();
            return JsonValue.Object(names, Children(fields, names, naming, depth));
        }

        /// <summary>Returns null for a value with children.</summary>
        static JsonValue Simple(object value)
        {
            if (value == null) return JsonValue.Null;
            if (value is JsonValue json) return json;
            if (value is Enum) return Variant(value);
            if (value is Guid) return JsonValue.Of(value.ToString());
            if (value is DateTime || value is DateTimeOffset) return JsonValue.Of(((IFormattable)value).ToString("o", Invariant));
            switch (Type.GetTypeCode(value.GetType()))
            {
                case TypeCode.Object:
                    var isBig = Shape.Of(value.GetType()).IsBigInteger;
                    // The server would round a number above 64 bits.
                    return isBig ? JsonValue.Of(((IFormattable)value).ToString("R", Invariant)) : null;
                case TypeCode.DBNull: return JsonValue.Null;
                case TypeCode.Boolean: return (bool)value ? JsonValue.True : JsonValue.False;
                case TypeCode.String: case TypeCode.Char: return JsonValue.Of(value.ToString());
                case TypeCode.Double: return JsonValue.Of(Finite((double)value));
                case TypeCode.Single: return JsonValue.Of(Shortest((float)value));
                default: return JsonText.Parse(((IFormattable)value).ToString(null, Invariant));
            }
        }

        static double Finite(double number) =>
            double.IsNaN(number) || double.IsInfinity(number) ? throw new Mismatch("JSON has no NaN or infinity") : number;

        /// <summary>0.1f is written as 0.1, not as 0.10000000149011612.</summary>
        static double Shortest(float number)
        {
            Finite(number);
            return double.Parse(number.ToString("R", Invariant), Invariant);
        }

        static JsonValue Variant(object value)
        {
            var member = Shape.Of(value.GetType()).Members.FirstOrDefault(candidate => candidate.Read(null).Equals(value));
            // A combination of flags has no name.
            return member != null
                ? JsonValue.Of(member.Name(JsonNaming.AsDeclared)) : JsonText.Parse(((Enum)value).ToString("D"));
        }

        /// <summary>The part of an array of several dimensions whose indexes begin with these.</summary>
        static object Rows(Array grid, int[] indexes) => indexes.Length == grid.Rank
            ? grid.GetValue(indexes)
            : Enumerable.Range(grid.GetLowerBound(indexes.Length), grid.GetLength(indexes.Length))
                .Select(at => Rows(grid, indexes.Concat(new[] { at }).ToArray()));

        static IEnumerable<DictionaryEntry> Pairs(IEnumerable pairs)
        {
            // Preferred, because code stripping may remove the properties of KeyValuePair.
            if (pairs is IDictionary dictionary)
                return dictionary.Keys.Cast<object>().Select(key => new DictionaryEntry(key, dictionary[key]));
            return pairs.Cast<object>().Select(pair => new DictionaryEntry(Property(pair, "Key"), Property(pair, "Value")));
        }

        static object Property(object pair, string name) => pair.GetType().GetProperty(name).GetValue(pair);

        static string Key(object key)
        {
            var simple = Simple(key) ?? throw new Mismatch($"a {key.GetType().Name} cannot be the key of a JSON object");
            return simple.StringOrNull ?? simple.ToString();
        }

        static JsonValue[] Children(IEnumerable values, string[] keys, JsonNaming naming, int depth)
        {
            var children = new List<JsonValue>();
            try
            {
                foreach (var value in values) children.Add(Convert(value, naming, depth + 1));
            }
            catch (Mismatch mismatch)
            {
                throw mismatch.Below(keys?[children.Count] ?? children.Count.ToString());
            }
            return children.ToArray();
        }
    }
}
