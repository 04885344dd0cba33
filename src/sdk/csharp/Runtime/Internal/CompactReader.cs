namespace Roomraft.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Text;

    /// <summary>Reads one binary message with a state or its changes. <c>src/protocol/README.md</c> describes the bytes.</summary>
    sealed class CompactReader
    {
        const int End = 0, Descend = 2, Numbers = 3, Remove = 4, Insert = 5, Repeat = 6;

        readonly byte[] _bytes;
        readonly List<string> _names = new List<string>();
        /// <summary>The position in the data.</summary>
        int _at = 4;
        /// <summary>The position in the steps.</summary>
        int _step;

        CompactReader(byte[] bytes)
        {
            _bytes = bytes;
        }

        public static bool IsState(byte[] bytes) => bytes.Length > 3 && bytes[0] == '$' && bytes[1] == 'r' && bytes[2] == 'f';

        public static bool IsOwn(byte[] bytes) => bytes[3] > 1;

        public static bool IsWhole(byte[] bytes) => bytes[3] % 2 == 0;

        public static JsonValue Read(byte[] bytes, JsonValue previous)
        {
            var reader = new CompactReader(bytes);
            try
            {
                if (IsWhole(bytes)) return reader.Value();
                var length = reader.Length();
                reader._step = reader._at;
                reader._at += length;
                return reader.Changed(previous);
            }
            catch (Exception error) when (error is IndexOutOfRangeException || error is ArgumentException)
            {
                throw new FormatException("a state message is incomplete, or does not fit the previous state", error);
            }
        }

        /// <summary>Builds the result from front to back, so that an insertion or a removal moves no other child.</summary>
        JsonValue Changed(JsonValue old)
        {
            var isObject = old.Kind == JsonKind.Object;
            var values = new List<JsonValue>(old.Count);
            // Copied only if fields come or go.
            List<string> keys = null;
            int at = 0, keysAt = 0, lastDescent = 0;
            for (var step = Varint(ref _step); (step & 7) != End; step = Varint(ref _step))
            {
                var action = (int)(step & 7);
                Keep(old.ValueArray, ref at, at + (int)(step >> 3), values);
                if (isObject && (action == Insert || action == Remove))
                    Keep(old.KeyArray, ref keysAt, at, keys = keys ?? new List<string>(old.Count));
                if (action == Insert)
                {
                    keys?.Add(Key());
                    values.Add(Value());
                    continue;
                }
                var packed = action == Numbers || action == Remove || action == Repeat ? _bytes[_step++] : 8;
                var end = at + (packed >> 3);
                if (end > old.Count) throw new IndexOutOfRangeException();
                if (action == Remove) at = keysAt = end;
                if (action == Descend) lastDescent = _step;
                for (; at < end; at++)
                {
                    if (action == Descend) values.Add(Changed(old[at]));
                    else if (action == Repeat) values.Add(ChangedAgain(old[at], lastDescent));
                    else values.Add(action == Numbers ? Number(packed & 7) : Value());
                }
            }
            Keep(old.ValueArray, ref at, old.Count, values);
            if (!isObject) return JsonValue.Array(values.ToArray());
            if (keys != null) Keep(old.KeyArray, ref keysAt, old.Count, keys);
            return JsonValue.Object(keys?.ToArray() ?? old.KeyArray, values.ToArray());
        }

        static void Keep<T>(T[] old, ref int at, int end, List<T> kept)
        {
            while (at < end) kept.Add(old[at++]);
        }

        JsonValue ChangedAgain(JsonValue old, int steps)
        {
            var after = _step;
            _step = steps;
            var changed = Changed(old);
            _step = after;
            return changed;
        }

        JsonValue Value()
        {
            var kind = _bytes[_at++];
            if (kind < 5) return Number(kind);
            if (kind < 8) return kind == 5 ? JsonValue.Null : kind == 6 ? JsonValue.False : JsonValue.True;
            var count = Length();
            if (kind == 8) return JsonValue.Of(Text(count));
            var keys = kind == 9 ? null : new string[count];
            var values = new JsonValue[count];
            for (var at = 0; at < count; at++)
            {
                if (keys != null) keys[at] = Key();
                values[at] = Value();
            }
            return keys == null ? JsonValue.Array(values) : JsonValue.Object(keys, values);
        }

        string Key()
        {
            var code = (int)Varint(ref _at);
            if (code % 2 == 0) return Text(code / 2);
            if (code / 2 == _names.Count) _names.Add(Text(Length()));
            return _names[code / 2];
        }

        string Text(int length) => Encoding.UTF8.GetString(_bytes, (_at += length) - length, length);

        JsonValue Number(int kind)
        {
            if (kind == 1) return JsonValue.Of(BitConverter.ToSingle(_bytes, (_at += 4) - 4));
            if (kind == 2) return JsonValue.Of(BitConverter.ToDouble(_bytes, (_at += 8) - 8));
            var folded = Varint(ref _at);
            var number = (long)(folded >> 1) ^ -(long)(folded & 1);
            return JsonValue.Of(kind == 0 ? number : number / (kind == 3 ? 10.0 : 100.0));
        }

        int Length()
        {
            var length = Varint(ref _at);
            return length <= (ulong)_bytes.Length ? (int)length : throw new FormatException("a state message is incomplete");
        }

        ulong Varint(ref int at)
        {
            ulong number = 0;
            for (var shift = 0; ; shift += 7)
            {
                var next = _bytes[at++];
                number |= (ulong)(next & 127) << shift;
                if (next < 128) return number;
            }
        }
    }
}
