namespace Roomraft.Internal
{
    using System.Collections.Generic;
    using System.Linq;

    /// <summary>Makes a changed copy of an object. Each key may be set once.</summary>
    sealed class JsonBuilder
    {
        readonly JsonValue _original;
        readonly List<string> _keys;
        readonly List<JsonValue> _values;

        public JsonBuilder(JsonValue original = null)
        {
            _original = original?.Kind == JsonKind.Object ? original : JsonValue.EmptyObject;
            _keys = new List<string>(_original.KeyArray);
            _values = new List<JsonValue>(_original.ValueArray);
        }

        /// <summary>Sets a field, or removes it if the value is null.</summary>
        public void Set(string key, JsonValue value)
        {
            var at = _original.IndexOf(key);
            if (at >= 0)
            {
                _values[at] = value;
                return;
            }
            _keys.Add(key);
            _values.Add(value);
        }

        public JsonValue ToObject()
        {
            var keys = _keys.Where((key, at) => _values[at] != null);
            return JsonValue.Object(keys.ToArray(), _values.Where(value => value != null).ToArray());
        }
    }
}
