namespace Roomraft.Internal
{
    using System.Linq;

    /// <summary>Applies and computes merge patches (RFC 7396).</summary>
    static class Patches
    {
        /// <summary>The value after a message of type <c>$state</c> or <c>$own</c>.</summary>
        public static JsonValue Apply(JsonValue value, JsonValue message)
        {
            if (message["whole"].IsTrue) return message["data"];
            var merged = Merged(value, message["data"], message["patch"].IsTrue);
            return message["nulls"].Values.Aggregate(merged, (patched, path) => WithNull(patched, path, 0));
        }

        /// <summary>The changed fields, with null for removed ones. Unchanged parts are shared, so they cost nothing.</summary>
        public static JsonValue Between(JsonValue old, JsonValue next)
        {
            if (old.Kind != JsonKind.Object || next.Kind != JsonKind.Object) return next;
            var changes = new JsonBuilder();
            var hasSameKeys = ReferenceEquals(old.KeyArray, next.KeyArray);
            for (var at = 0; at < next.Count; at++)
            {
                var oldAt = hasSameKeys ? at : old.IndexOf(next.KeyArray[at]);
                if (oldAt < 0 || !old[oldAt].Equals(next[at])) changes.Set(next.KeyArray[at], Between(old[oldAt], next[at]));
            }
            foreach (var key in old.KeyArray.Where(key => !hasSameKeys && !next.ContainsKey(key)))
                changes.Set(key, JsonValue.Null);
            return changes.ToObject();
        }

        static JsonValue Merged(JsonValue value, JsonValue patch, bool isDeep)
        {
            if (patch.Kind != JsonKind.Object) return patch;
            var next = new JsonBuilder(value);
            for (var at = 0; at < patch.Count; at++)
            {
                var key = patch.KeyArray[at];
                next.Set(key, patch[at].IsNull ? null : isDeep ? Merged(value[key], patch[at], true) : patch[at]);
            }
            return next.ToObject();
        }

        /// <summary>A merge patch cannot set a field to null.</summary>
        static JsonValue WithNull(JsonValue value, JsonValue path, int depth)
        {
            if (depth == path.Count) return JsonValue.Null;
            var key = path[depth].As<string>();
            return value.With(key, WithNull(value[key], path, depth + 1));
        }
    }
}
