namespace Roomraft
{
    using System;
    using System.Collections.Generic;
    using System.Linq;
    using Roomraft.Internal;

    /// <summary>The kinds of <see cref="JsonValue"/>.</summary>
    public enum JsonKind
    {
        /// <summary><c>null</c>, or a field that does not exist.</summary>
        Null,
        /// <summary><c>true</c> or <c>false</c>.</summary>
        Boolean,
        /// <summary>An integer or a fraction.</summary>
        Number,
        /// <summary>A string.</summary>
        String,
        /// <summary>A list of values.</summary>
        Array,
        /// <summary>Values with names.</summary>
        Object,
    }

    /// <summary>
    /// A JSON value. It never changes, so any thread may keep and read it. Successive states of a room share their
    /// unchanged parts.
    /// </summary>
    public sealed class JsonValue : IEquatable<JsonValue>
    {
        /// <summary>The value <c>null</c>.</summary>
        public static readonly JsonValue Null = new JsonValue(JsonKind.Null, 0, null);

        internal static readonly JsonValue True = new JsonValue(JsonKind.Boolean, 1, null);
        internal static readonly JsonValue False = new JsonValue(JsonKind.Boolean, 0, null);
        internal static readonly JsonValue EmptyObject = Object(new string[0], new JsonValue[0]);

        const int LinearSearchMax = 8;

        internal readonly double Number;
        /// <summary>The string, or the digits of a number that a double may not hold exactly.</summary>
        internal readonly string Text;
        internal readonly string[] KeyArray = System.Array.Empty<string>();
        internal readonly JsonValue[] ValueArray = System.Array.Empty<JsonValue>();
        volatile Dictionary<string, int> _index;

        JsonValue(JsonKind kind, double number, string text)
        {
            Kind = kind;
            Number = number;
            Text = text;
        }

        JsonValue(JsonKind kind, string[] keys, JsonValue[] values)
        {
            Kind = kind;
            KeyArray = keys;
            ValueArray = values;
        }

        /// <summary>What it is.</summary>
        public JsonKind Kind { get; }

        /// <summary>Whether it is <c>null</c> or missing.</summary>
        public bool IsNull => Kind == JsonKind.Null;

        /// <summary>The number of items of an array or fields of an object; otherwise 0.</summary>
        public int Count => ValueArray.Length;

        /// <summary>The names of an object's fields; otherwise empty.</summary>
        public IReadOnlyList<string> Keys => KeyArray;

        /// <summary>The items of an array, or the fields of an object in the order of <see cref="Keys"/>.</summary>
        public IReadOnlyList<JsonValue> Values => ValueArray;

        /// <summary>The field with exactly this name, or <see cref="Null"/> if there is none.</summary>
        public JsonValue this[string key] => this[IndexOf(key)];

        /// <summary>The item at this index, or <see cref="Null"/> if there is none.</summary>
        public JsonValue this[int index] => index >= 0 && index < Count ? ValueArray[index] : Null;

        /// <summary>Reads JSON text.</summary>
        /// <exception cref="FormatException">It is not valid JSON, or has more than 256 levels.</exception>
        public static JsonValue Parse(string text) => JsonText.Parse(text ?? throw new ArgumentNullException(nameof(text)));

        /// <summary>
        /// Converts a number, string, enum, collection, tuple, or the public fields and properties of an object.
        /// </summary>
        /// <exception cref="ArgumentException">
        /// JSON cannot express it, as with NaN or a cycle. The message names the field.
        /// </exception>
        public static JsonValue From(object value, JsonNaming naming = JsonNaming.SnakeCase) => ToJson.Convert(value, naming);

        /// <summary>
        /// Converts it to any type that <see cref="From"/> takes. Names match whatever their case and underscores. Unknown
        /// fields are ignored, and missing ones keep their default.
        /// </summary>
        /// <exception cref="FormatException">It does not fit the type. The message names the field.</exception>
        public T As<T>() => (T)FromJson.Convert(this, typeof(T));

        /// <summary>Whether it is an object with this field.</summary>
        public bool ContainsKey(string key) => IndexOf(key) >= 0;

        /// <summary>Whether both have the same content. The order of fields does not matter.</summary>
        public bool Equals(JsonValue other)
        {
            if (ReferenceEquals(this, other)) return true;
            if (other == null || Kind != other.Kind || Count != other.Count || Number != other.Number) return false;
            if (Kind == JsonKind.Array) return ValueArray.SequenceEqual(other.ValueArray);
            if (Kind == JsonKind.Object) return KeyArray.All(key => other.ContainsKey(key) && this[key].Equals(other[key]));
            return Text == other.Text || Text == null || other.Text == null;
        }

        /// <inheritdoc/>
        public override bool Equals(object other) => Equals(other as JsonValue);

        /// <inheritdoc/>
        public override int GetHashCode() => Kind == JsonKind.String ? Text.GetHashCode() : Number.GetHashCode() ^ Count;

        /// <summary>The JSON text. For the content of a string, use <c>As&lt;string&gt;()</c>.</summary>
        public override string ToString() => JsonText.Write(this);

        internal bool IsTrue => ReferenceEquals(this, True);

        /// <summary>The string, or null for any other kind.</summary>
        internal string StringOrNull => Kind == JsonKind.String ? Text : null;

        internal static JsonValue Of(double number, string digits = null) => new JsonValue(JsonKind.Number, number, digits);

        internal static JsonValue Of(string text) => text == null ? Null : new JsonValue(JsonKind.String, 0, text);

        internal static JsonValue Array(params JsonValue[] items) =>
            new JsonValue(JsonKind.Array, System.Array.Empty<string>(), items);

        internal static JsonValue Object(string[] keys, JsonValue[] values) => new JsonValue(JsonKind.Object, keys, values);

        /// <summary>A copy of an object with this field set, or removed if the value is null.</summary>
        internal JsonValue With(string key, object value)
        {
            var builder = new JsonBuilder(this);
            builder.Set(key, value == null ? null : From(value));
            return builder.ToObject();
        }

        internal JsonValue WithAll(JsonValue fields) => fields.Keys.Aggregate(this, (all, key) => all.With(key, fields[key]));

        /// <summary>Like <see cref="As{T}"/>, with the default value for null.</summary>
        internal T OrDefault<T>() => IsNull && typeof(T) != typeof(JsonValue) ? default(T) : As<T>();

        internal int IndexOf(string key)
        {
            if (KeyArray.Length <= LinearSearchMax) return System.Array.LastIndexOf(KeyArray, key);
            var index = _index;
            if (index == null)
            {
                index = new Dictionary<string, int>(KeyArray.Length);
                for (var at = 0; at < KeyArray.Length; at++) index[KeyArray[at]] = at;
                _index = index;
            }
            return key != null && index.TryGetValue(key, out var found) ? found : -1;
        }
    }
}
