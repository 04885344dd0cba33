namespace Roomraft
{
    using System;
    using System.Collections.Generic;
    using System.Linq;

    /// <summary>Which parts of a value change smoothly. A score, an id or an angle between two others would be wrong.</summary>
    public sealed class Smoothing
    {
        /// <summary>
        /// The JSON names of the fields, at any depth and in any case, that hold a number or an array of numbers that changes
        /// smoothly. All other fields change at once. Default: x, y and z.
        /// </summary>
        public IReadOnlyList<string> Fields { get; set; } = new[] { "x", "y", "z" };

        /// <summary>
        /// An object whose smooth fields change by a greater distance has jumped, and is not smoothed. Default: 100.
        /// </summary>
        public double Jump { get; set; } = 100;

        /// <summary>The first value, with its positions moved by a part of the way to those of the other.</summary>
        internal JsonValue Blend(JsonValue value, JsonValue other, double part, bool isPosition = false)
        {
            if (ReferenceEquals(value, other)) return value;
            if (AreNumbers(value, other))
                return isPosition ? JsonValue.Of(value.Number + (other.Number - value.Number) * part) : value;
            if (!AreAlike(value, other) || Gap(value, other, isPosition, false) > Jump) return value;
            var mixed = new JsonValue[value.Count];
            for (var at = 0; at < mixed.Length; at++)
                mixed[at] = Blend(value[at], Twin(value, other, at), part, IsSmooth(value, at, isPosition));
            return value.Kind == JsonKind.Array ? JsonValue.Array(mixed) : JsonValue.Object(value.KeyArray, mixed);
        }

        /// <summary>The distance between the positions in two values, and if it is deep, in their objects and arrays.</summary>
        internal double Gap(JsonValue value, JsonValue other, bool isPosition = false, bool isDeep = true)
        {
            if (AreNumbers(value, other)) return isPosition ? Math.Abs(value.Number - other.Number) : 0;
            if (!AreAlike(value, other)) return 0;
            var sum = 0.0;
            for (var at = 0; at < value.Count; at++)
            {
                if (!isDeep && value[at].Kind != JsonKind.Number) continue;
                var gap = Gap(value[at], Twin(value, other, at), IsSmooth(value, at, isPosition));
                sum += gap * gap;
            }
            return Math.Sqrt(sum);
        }

        /// <summary>The items of an array go by the array's name.</summary>
        bool IsSmooth(JsonValue parent, int at, bool isParentSmooth) =>
            parent.Kind == JsonKind.Array ? isParentSmooth : Fields.Contains(parent.KeyArray[at], StringComparer.OrdinalIgnoreCase);

        static JsonValue Twin(JsonValue value, JsonValue other, int at) =>
            value.Kind == JsonKind.Array ? other[at] : other[value.KeyArray[at]];

        static bool AreNumbers(JsonValue one, JsonValue other) => one.Kind == JsonKind.Number && other.Kind == JsonKind.Number;

        /// <summary>Indexes mean nothing once an array has changed its length.</summary>
        static bool AreAlike(JsonValue one, JsonValue other) =>
            one.Kind == other.Kind && (one.Kind == JsonKind.Object || (one.Kind == JsonKind.Array && one.Count == other.Count));
    }
}
