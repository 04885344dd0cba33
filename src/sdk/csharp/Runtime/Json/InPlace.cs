namespace Roomraft.Internal
{
    using System;
    using System.Collections;

    /// <summary>
    /// One object of the game that follows successive versions of a value. These share their unchanged parts, so only what
    /// has changed is visited. A part that cannot be changed in place is read anew.
    /// </summary>
    sealed class InPlace<T>
    {
        JsonValue _json;
        object _value;

        public T Read(JsonValue json)
        {
            var old = _json;
            // After an exception the object is half changed, and must not be used again.
            _json = null;
            try
            {
                if (old == null || !Change(_value, Shape.Of(typeof(T)), old, json)) _value = json.As<T>();
            }
            catch (Mismatch mismatch)
            {
                throw mismatch.WhileReading(typeof(T));
            }
            _json = json;
            return (T)_value;
        }

        /// <summary>Returns false if the target must be replaced instead.</summary>
        static bool Change(object target, Shape shape, JsonValue old, JsonValue json)
        {
            if (target == null || target is JsonValue || old.Kind != json.Kind || old.Count == 0) return false;
            shape = shape.Underlying ?? shape;
            if (shape.Pair != null) return ChangeDictionary((IDictionary)target, shape.Pair, old, json);
            if (shape.Item != null) return target is IList list && ChangeList(list, Shape.Of(shape.Item), old, json);
            return ChangeRecord(target, shape, old, json);
        }

        static bool ChangeDictionary(IDictionary target, Type[] pair, JsonValue old, JsonValue json)
        {
            Shape keys = Shape.Of(pair[0]), values = Shape.Of(pair[1]);
            for (var at = 0; at < old.Count; at++)
            {
                if (IndexIn(json, old, at) < 0) target.Remove(FromJson.Key(old, at, keys));
            }
            for (var at = 0; at < json.Count; at++)
            {
                var oldAt = IndexIn(old, json, at);
                if (oldAt >= 0 && ReferenceEquals(old[oldAt], json[at])) continue;
                var key = FromJson.Key(json, at, keys);
                target[key] = Child(target.Contains(key) ? target[key] : null, values, old[oldAt], json, at);
            }
            return true;
        }

        static bool ChangeList(IList target, Shape item, JsonValue old, JsonValue json)
        {
            var isGrid = target is Array array && array.Rank > 1;
            if (isGrid || target.IsReadOnly || target.Count != old.Count || target.IsFixedSize && old.Count != json.Count)
                return false;
            while (target.Count > json.Count) target.RemoveAt(target.Count - 1);
            for (var at = 0; at < json.Count; at++)
            {
                if (at >= old.Count) target.Add(FromJson.Child(json, at, item));
                else if (!ReferenceEquals(old[at], json[at])) target[at] = Child(target[at], item, old[at], json, at);
            }
            return true;
        }

        static bool ChangeRecord(object target, Shape shape, JsonValue old, JsonValue json)
        {
            if (!shape.HasEmptyConstructor || json.Kind != JsonKind.Object || old.Count != json.Count) return false;
            for (var at = 0; at < json.Count; at++)
            {
                // A field that is gone needs its default, and a setter may depend on other members.
                if (IndexIn(old, json, at) < 0 || shape.Find(json.KeyArray[at])?.IsPlain == false) return false;
            }
            for (var at = 0; at < json.Count; at++)
            {
                var before = old[IndexIn(old, json, at)];
                var member = ReferenceEquals(before, json[at]) ? null : shape.Find(json.KeyArray[at]);
                member?.Write(target, Child(before.Count > 0 ? member.Read(target) : null, member.Shape, before, json, at));
            }
            return true;
        }

        static object Child(object target, Shape shape, JsonValue old, JsonValue parent, int at)
        {
            try
            {
                if (Change(target, shape, old, parent[at])) return target;
            }
            catch (Mismatch mismatch)
            {
                throw mismatch.Below(parent, at);
            }
            return FromJson.Child(parent, at, shape);
        }

        /// <summary>Where another version has this key. Mostly in the same place, which saves building an index.</summary>
        static int IndexIn(JsonValue other, JsonValue json, int at) =>
            at < other.Count && other.KeyArray[at] == json.KeyArray[at] ? at : other.IndexOf(json.KeyArray[at]);
    }
}
