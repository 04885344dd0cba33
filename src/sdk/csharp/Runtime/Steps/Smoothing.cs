namespace Roomraft
{
    using System;
    using System.Collections.Generic;
    using System.Linq;
    using Roomraft.Internal;

    /// <summary>
    /// Which parts of a value change smoothly. A score or an id between two others would be wrong. A unit quaternion,
    /// with x, y, z and w or as an array among the <see cref="Fields"/>, turns as a whole.
    /// </summary>
    public sealed class Smoothing
    {
        /// <summary>
        /// The JSON names of the fields, at any depth and in any case, that hold a number or an array of numbers that changes
        /// smoothly. All other fields change at once. Default: x, y and z. If a value changes and has none of them, the log
        /// says so once. To only delay a value, name no fields.
        /// </summary>
        public IReadOnlyList<string> Fields { get; set; } = new[] { "x", "y", "z" };

        /// <summary>
        /// An object whose smooth fields change by a greater distance has jumped, and is not smoothed. Default: 100.
        /// </summary>
        public double Jump { get; set; } = 100;

        /// <summary>
        /// The name of a number that the room counts up at each respawn or teleport. An object is not smoothed across a change
        /// of that number. Default: none.
        /// </summary>
        public string JumpCounter { get; set; }

        /// <summary>
        /// The fields that hold angles, each with the size of a full turn: <c>Angles["yaw"] = 360</c>. They turn the short way
        /// round, so a result may be outside the range that the room uses.
        /// </summary>
        public IDictionary<string, double> Angles { get; } = new Dictionary<string, double>(StringComparer.OrdinalIgnoreCase);

        /// <summary>The first value, with its positions and rotations moved by a part of the way to those of the other.</summary>
        internal JsonValue Blend(JsonValue value, JsonValue other, double part, string name = "")
        {
            if (ReferenceEquals(value, other)) return value;
            if (AreNumbers(value, other))
            {
                if (Angles.TryGetValue(name, out var turn) && turn > 0)
                    return JsonValue.Of(Rotations.BlendAngle(value.Number, other.Number, part, turn));
                return IsSmooth(name) ? JsonValue.Of(value.Number + (other.Number - value.Number) * part) : value;
            }
            if (!AreAlike(value, other)) return value;
            var mixed = Rotations.HasQuaternionShape(value) && (IsSmooth(name) || value.KeyArray.Any(IsSmooth))
                ? Rotations.BlendQuaternion(value.ValueArray, Twins(value, other), part) : null;
            if (mixed == null)
            {
                if (Gap(value, other, name, false) > Jump) return value;
                mixed = Twins(value, other);
                for (var at = 0; at < mixed.Length; at++) mixed[at] = Blend(value[at], mixed[at], part, NameAt(value, at, name));
            }
            return value.Kind == JsonKind.Array ? JsonValue.Array(mixed) : JsonValue.Object(value.KeyArray, mixed);
        }

        /// <summary>The distance between the positions in two values, and if it is deep, in their objects and arrays.</summary>
        internal double Gap(JsonValue value, JsonValue other, string name = "", bool isDeep = true)
        {
            if (AreNumbers(value, other))
                return IsSmooth(name) && !Angles.ContainsKey(name) ? Math.Abs(value.Number - other.Number) : 0;
            if (!AreAlike(value, other)) return 0;
            var sum = 0.0;
            for (var at = 0; at < value.Count; at++)
            {
                if (!isDeep && value[at].Kind != JsonKind.Number) continue;
                var gap = Gap(value[at], Twin(value, other, at), NameAt(value, at, name));
                sum += gap * gap;
            }
            return Math.Sqrt(sum);
        }

        internal bool IsSmooth(string name) => Fields.Contains(name, StringComparer.OrdinalIgnoreCase);

        /// <summary>The items of an array go by the array's name.</summary>
        static string NameAt(JsonValue parent, int at, string parentName) =>
            parent.Kind == JsonKind.Array ? parentName : parent.KeyArray[at];

        static JsonValue[] Twins(JsonValue value, JsonValue other)
        {
            var twins = new JsonValue[value.Count];
            for (var at = 0; at < twins.Length; at++) twins[at] = Twin(value, other, at);
            return twins;
        }

        /// <summary>Versions of an object share their keys until one comes or goes, which saves building an index.</summary>
        static JsonValue Twin(JsonValue value, JsonValue other, int at) =>
            value.Kind == JsonKind.Array || value.KeyArray == other.KeyArray ? other[at] : other[value.KeyArray[at]];

        static bool AreNumbers(JsonValue one, JsonValue other) => one.Kind == JsonKind.Number && other.Kind == JsonKind.Number;

        /// <summary>
        /// Whether one value continues the other. That ends when an array changes its length, or the room announces a teleport.
        /// </summary>
        bool AreAlike(JsonValue one, JsonValue other)
        {
            if (one.Kind != other.Kind) return false;
            if (one.Kind != JsonKind.Object) return one.Kind == JsonKind.Array && one.Count == other.Count;
            if (JumpCounter == null) return true;
            var key = Array.Find(one.KeyArray, name => name.Equals(JumpCounter, StringComparison.OrdinalIgnoreCase));
            return key == null || !AreNumbers(one[key], other[key]) || one[key].Number == other[key].Number;
        }
    }
}
