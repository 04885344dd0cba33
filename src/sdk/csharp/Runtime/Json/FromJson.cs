namespace Roomraft.Internal
{
    using System;
    using System.Collections;
    using System.Collections.Concurrent;
    using System.Collections.Generic;
    using System.Globalization;
    using System.Linq;
    using System.Text.RegularExpressions;

    /// <summary>Converts JSON to the game's types.</summary>
    static class FromJson
    {
        const int ShownMax = 60;
        static readonly CultureInfo Invariant = CultureInfo.InvariantCulture;

        /// <summary>Never called. It keeps code stripping from removing constructors that only reflection uses.</summary>
        public static readonly Func<object[], object[]> KeptConstructors = items => new object[]
        {
            new List<object>(), new HashSet<object>(items), new SortedSet<object>(items), new LinkedList<object>(items),
            new Queue<object>(items), new Stack<object>(items), new ConcurrentQueue<object>(items),
            new ConcurrentStack<object>(items), new Dictionary<object, object>(), new SortedDictionary<object, object>(),
            new SortedList<object, object>(), new ConcurrentDictionary<object, object>(),
        };

        public static object Convert(JsonValue json, Type type)
        {
            try
            {
                return Read(json, Shape.Of(type));
            }
            catch (Mismatch mismatch)
            {
                throw mismatch.WhileReading(type);
            }
        }

        static object Read(JsonValue json, Shape shape)
        {
            var type = shape.Type;
            if (type == typeof(JsonValue) || type == typeof(object)) return json;
            if (json.IsNull) return shape.Underlying != null || !shape.IsValueType ? (object)null : throw Expected(type, json);
            if (shape.Underlying != null) return Read(json, shape.Underlying);
            if (shape.IsEnum) return Variant(json, type);
            if (shape.IsSimple) return Simple(json, type);
            if (shape.IsBigInteger) return BigInteger(json, type);
            if (shape.IsGrid) return Grid(json, type);
            if (shape.Pair != null) return Dictionary(json, shape);
            if (shape.Item != null) return Collection(json, shape);
            if (shape.IsBuiltIn && !shape.IsTuple) throw new Mismatch($"{type.Name} is not supported: use a number or a string");
            return Record(json, type, shape);
        }

        public static object Key(JsonValue parent, int at, Shape shape) =>
            shape.Type == typeof(string) ? parent.KeyArray[at] : Read(JsonValue.Of(parent.KeyArray[at]), shape);

        public static object Child(JsonValue parent, int at, Shape shape)
        {
            try
            {
                return Read(parent[at], shape);
            }
            catch (Mismatch mismatch)
            {
                throw mismatch.Below(parent, at);
            }
        }

        static object Simple(JsonValue json, Type type)
        {
            var text = json.StringOrNull;
            if (type == typeof(string)) return text ?? throw Expected(type, json);
            if (type == typeof(bool)) return json.Kind == JsonKind.Boolean ? json.IsTrue : throw Expected(type, json);
            try
            {
                if (type == typeof(char)) return char.Parse(text ?? "");
                if (type == typeof(Guid)) return Guid.Parse(text ?? "");
                if (type == typeof(DateTime)) return DateTime.Parse(text ?? "", Invariant, DateTimeStyles.RoundtripKind);
                if (type == typeof(DateTimeOffset)) return DateTimeOffset.Parse(text ?? "", Invariant);
                // Keys, and the server's Exact, are numbers in strings.
                return Number(text != null ? JsonText.Parse(text) : json, type) ?? throw Expected(type, json);
            }
            catch (Exception error) when (error is FormatException || error is OverflowException)
            {
                throw Expected(type, json);
            }
        }

        /// <summary>Returns null if it is no number, or a fraction where an integer is needed.</summary>
        static object Number(JsonValue json, Type type)
        {
            if (json.Kind != JsonKind.Number) return null;
            if (type == typeof(double)) return json.Number;
            if (type == typeof(float)) return float.IsInfinity((float)json.Number) ? null : (object)(float)json.Number;
            if (json.Text == null && type != typeof(decimal))
            {
                RoundedIntegers.Note(json);
                return json.Number % 1 == 0 ? System.Convert.ChangeType(json.Number, type, Invariant) : null;
            }
            var exact = decimal.Parse(JsonText.Digits(json), NumberStyles.Float, Invariant);
            return type == typeof(decimal) || exact % 1 == 0 ? System.Convert.ChangeType(exact, type, Invariant) : null;
        }

        static object BigInteger(JsonValue json, Type type)
        {
            var digits = json.StringOrNull ?? json.ToString();
            if (!Regex.IsMatch(digits, "^-?[0-9]+$")) throw Expected(type, json);
            var parse = type.GetMethod("Parse", new[] { typeof(string), typeof(IFormatProvider) }) ?? throw Unsupported(type);
            return parse.Invoke(null, new object[] { digits, Invariant });
        }

        static object Variant(JsonValue json, Type type)
        {
            if (json.Kind == JsonKind.Number) return Enum.ToObject(type, Simple(json, Enum.GetUnderlyingType(type)));
            return Shape.Of(type).Find(json.StringOrNull ?? "")?.Read(null) ?? throw Expected(type, json);
        }

        static object Dictionary(JsonValue json, Shape shape)
        {
            if (json.Kind != JsonKind.Object) throw Expected(shape.Type, json);
            var concrete = shape.Type.IsInterface ? Shape.Of(typeof(Dictionary<,>).MakeGenericType(shape.Pair)) : shape;
            var dictionary = Create(concrete) as IDictionary ?? throw Unsupported(shape.Type);
            Shape keys = Shape.Of(shape.Pair[0]), values = Shape.Of(shape.Pair[1]);
            for (var at = 0; at < json.Count; at++) dictionary[Key(json, at, keys)] = Child(json, at, values);
            return dictionary;
        }

        static object Collection(JsonValue json, Shape shape)
        {
            var type = shape.Type;
            if (json.Kind != JsonKind.Array) throw Expected(type, json);
            var item = Shape.Of(shape.Item);
            if (shape.IsList)
            {
                var list = (IList)Create(shape);
                for (var at = 0; at < json.Count; at++) list.Add(Child(json, at, item));
                return list;
            }
            var items = Array.CreateInstance(item.Type, json.Count);
            for (var at = 0; at < json.Count; at++) items.SetValue(Child(json, at, item), at);
            if (type.IsInstanceOfType(items)) return items;
            if (shape.IsStack) Array.Reverse(items);
            if (type.IsInterface && type.Name == typeof(ISet<>).Name) type = typeof(HashSet<>).MakeGenericType(item.Type);
            var copying = type.GetConstructors().Where(candidate => candidate.GetParameters().Length == 1)
                .FirstOrDefault(candidate => candidate.GetParameters()[0].ParameterType.IsInstanceOfType(items));
            return copying?.Invoke(new object[] { items }) ?? throw Unsupported(type);
        }

        /// <summary>An array of several dimensions. The first row of each gives its length.</summary>
        static Array Grid(JsonValue json, Type type)
        {
            var lengths = new int[type.GetArrayRank()];
            var first = json;
            for (var depth = 0; depth < lengths.Length; depth++, first = first[0]) lengths[depth] = first.Count;
            var grid = Array.CreateInstance(type.GetElementType(), lengths);
            FillRows(json, grid, new int[lengths.Length], 0);
            return grid;
        }

        static void FillRows(JsonValue json, Array grid, int[] indexes, int depth)
        {
            if (json.Kind != JsonKind.Array) throw Expected(grid.GetType(), json);
            if (json.Count != grid.GetLength(depth))
                throw new Mismatch($"expected {grid.GetLength(depth)} items as in the first row, found {json.Count}");
            for (var at = 0; at < json.Count; at++)
            {
                indexes[depth] = at;
                try
                {
                    if (depth + 1 < grid.Rank) FillRows(json[at], grid, indexes, depth + 1);
                    else grid.SetValue(Read(json[at], Shape.Of(grid.GetType().GetElementType())), indexes);
                }
                catch (Mismatch mismatch)
                {
                    throw mismatch.Below(json, at);
                }
            }
        }

        /// <summary>An array fills the members in their order, as for a tuple or a vector.</summary>
        static object Record(JsonValue json, Type type, Shape shape)
        {
            var isArray = json.Kind == JsonKind.Array && (shape.IsValueType || shape.IsTuple);
            if (!isArray && json.Kind != JsonKind.Object) throw Expected(type, json);
            if (shape.Layout.IsOpaque && shape.HasEmptyConstructor) throw Mismatch.Opaque(type);
            var target = shape.HasEmptyConstructor ? Create(shape) : Construct(json, type, shape);
            var hasConverted = false;
            for (var at = 0; at < json.Count; at++)
            {
                var member = MemberAt(json, at, shape);
                if (member == null && !isArray) RefuseIfStripped(json, json.KeyArray[at], type, shape);
                if (member == null || !member.CanWrite) continue;
                member.Write(target, Child(json, at, member.Shape));
                hasConverted |= member.Field == null && shape.Layout.HasAllFields;
            }
            // A property that converts fields may have rounded them.
            for (var at = 0; hasConverted && at < json.Count; at++)
            {
                var member = MemberAt(json, at, shape);
                if (member?.Field != null) member.Write(target, Child(json, at, member.Shape));
            }
            return target;
        }

        static Member MemberAt(JsonValue json, int at, Shape shape) =>
            json.Kind == JsonKind.Array ? shape.Members.ElementAtOrDefault(at) : shape.Find(json.KeyArray[at]);

        /// <summary>An unknown key may be the stripped property of a field that gets no value, as <c>Rect.x</c> is.</summary>
        static void RefuseIfStripped(JsonValue json, string key, Type type, Shape shape)
        {
            if (!shape.IsValueType || !Array.Exists(shape.Members, member => member.IsStandIn)) return;
            if (shape.Members.Except(json.KeyArray.Select(shape.Find)).Any(member => member.IsStandIn))
                throw new Mismatch($"{type.Name} has no member {key}: if that was stripped, keep the type with a link.xml");
        }

        static object Create(Shape shape) =>
            !shape.IsAbstract && shape.HasEmptyConstructor
                ? Activator.CreateInstance(shape.Type, true) : throw Unsupported(shape.Type);

        static object Construct(JsonValue json, Type type, Shape shape)
        {
            if (type.IsAbstract || shape.Constructor == null) throw Unsupported(type);
            var keys = json.KeyArray.Select(Shape.Simplified).ToList();
            var arguments = shape.Constructor.GetParameters().Select(parameter =>
            {
                var name = shape.Find(parameter.Name ?? "")?.Name(JsonNaming.AsDeclared) ?? parameter.Name ?? "";
                var at = json.Kind == JsonKind.Array ? parameter.Position : keys.IndexOf(Shape.Simplified(name));
                if (at >= 0) return Child(json, at, Shape.Of(parameter.ParameterType));
                return parameter.HasDefaultValue ? parameter.DefaultValue : null;
            });
            return shape.Constructor.Invoke(arguments.ToArray());
        }

        static Mismatch Unsupported(Type type) =>
            new Mismatch($"{type.Name} cannot be created: it is abstract, or its constructor is missing or was stripped");

        static Mismatch Expected(Type type, JsonValue found)
        {
            var text = found.ToString();
            if (text.Length > ShownMax) text = text.Substring(0, ShownMax) + "...";
            if (found.IsNull && (type == typeof(float) || type == typeof(double)))
                text += ": NaN and infinity arrive as null, so use a finite number in the room, or a nullable type here";
            return new Mismatch($"expected {type.Name}, found {text}");
        }
    }
}
