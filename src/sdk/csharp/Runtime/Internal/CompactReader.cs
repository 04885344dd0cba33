namespace Roomraft.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Text;

    /// <summary>Reads one binary message with a state or its changes. <c>src/protocol/README.md</c> describes the bytes.</summary>
    sealed class CompactReader
    {
        const int End = 0, Descend = 2, Numbers = 3, Remove = 4, Insert = 5, Repeat = 6;
        const int OwnType = 2, MotionType = 4, TickType = 8;

        readonly byte[] _bytes;
        readonly List<string> _names = new List<string>();
        /// <summary>The position in the data.</summary>
        int _at = 4;
        /// <summary>The position in the steps.</summary>
        int _step;
        MotionCodes _codes;

        CompactReader(byte[] bytes)
        {
            _bytes = bytes;
        }

        public static bool IsState(byte[] bytes) => bytes.Length > 3 && bytes[0] == '$' && bytes[1] == 'r' && bytes[2] == 'f';

        public static bool IsOwn(byte[] bytes) => (bytes[3] & OwnType) != 0;

        public static bool IsWhole(byte[] bytes) => bytes[3] % 2 == 0;

        /// <summary>Returns the numbers of a binary <c>$tick</c>, and null for any other message.</summary>
        public static JsonValue Tick(byte[] bytes)
        {
            if (!IsState(bytes) || bytes[3] != TickType || bytes[bytes.Length - 1] > 127) return null;
            var reader = new CompactReader(bytes);
            var numbers = new List<JsonValue>(5);
            while (reader._at < bytes.Length) numbers.Add(JsonValue.Of(reader.Varint(ref reader._at)));
            return JsonValue.Array(numbers.ToArray());
        }

        /// <summary>Updates <paramref name="motion"/>, which has what the last patch has changed.</summary>
        public static JsonValue Read(byte[] bytes, JsonValue previous, List<Motion> motion)
        {
            var reader = new CompactReader(bytes);
            var hasCodes = (bytes[3] & MotionType) != 0;
            if (!hasCodes) motion.Clear();
            try
            {
                if (IsWhole(bytes)) return reader.Value();
                if (hasCodes)
                {
                    var pace = reader.Signed();
                    reader._codes = new MotionCodes(bytes, reader.Skip(), pace);
                }
                if (hasCodes && reader._at == bytes.Length) return reader.Moved(previous, motion);
                reader._step = reader.Skip();
                return reader.Changed(previous, motion);
            }
            catch (Exception error) when (error is IndexOutOfRangeException || error is ArgumentException)
            {
                throw new FormatException("a state message is incomplete, or does not fit the previous state", error);
            }
        }

        /// <summary>Skips bytes that follow their length, and returns where they begin.</summary>
        int Skip()
        {
            var length = Length();
            return (_at += length) - length;
        }

        /// <summary>Builds the result from front to back, so that an insertion or a removal moves no other child.</summary>
        JsonValue Changed(JsonValue old, List<Motion> motion)
        {
            var isObject = old.Kind == JsonKind.Object;
            var values = new List<JsonValue>(old.Count);
            // Copied only if fields come or go.
            List<string> keys = null;
            int at = 0, keysAt = 0, lastDescent = 0;
            for (var step = Varint(ref _step); (step & 7) != End; step = Varint(ref _step))
            {
                var action = (int)(step & 7);
                Advance(old, ref at, at + (int)(step >> 3), values, motion);
                if (isObject && (action == Insert || action == Remove))
                    Keep(old.KeyArray, ref keysAt, at, keys = keys ?? new List<string>(old.Count));
                if (action == Insert)
                {
                    if (values.Count < motion.Count) motion.Insert(values.Count, null);
                    keys?.Add(Key());
                    values.Add(Value());
                    continue;
                }
                var packed = action == Numbers || action == Remove || action == Repeat ? _bytes[_step++] : 8;
                var end = at + (packed >> 3);
                if (end > old.Count) throw new IndexOutOfRangeException();
                if (action == Remove)
                {
                    if (values.Count < motion.Count) motion.RemoveRange(values.Count, Math.Min(end - at, motion.Count - values.Count));
                    at = keysAt = end;
                    continue;
                }
                while (motion.Count < values.Count + end - at) motion.Add(null);
                if (action == Descend) lastDescent = _step;
                for (; at < end; at++)
                {
                    var place = values.Count;
                    if (action == Descend || action == Repeat)
                    {
                        var after = _step;
                        _step = lastDescent;
                        values.Add(ChangedChild(old[at], motion, place));
                        if (action == Repeat) _step = after;
                        continue;
                    }
                    values.Add(action == Numbers ? Number(packed & 7) : Value());
                    motion[place] = action != Numbers ? null
                        : new Motion { Kind = packed & 7, Change = Motion.ChangeOf(old[at], values[place]) };
                }
            }
            Advance(old, ref at, old.Count, values, motion);
            Trim(motion);
            if (!isObject) return JsonValue.Array(values.ToArray());
            if (keys != null) Keep(old.KeyArray, ref keysAt, old.Count, keys);
            return JsonValue.Object(keys?.ToArray() ?? old.KeyArray, values.ToArray());
        }

        JsonValue ChangedChild(JsonValue old, List<Motion> motion, int place)
        {
            var children = motion[place]?.Children ?? new List<Motion>();
            var changed = Changed(old, children);
            motion[place] = children.Count == 0 ? null : motion[place] ?? new Motion { Children = children };
            return changed;
        }

        /// <summary>Passes on the children that the steps skip, after their codes.</summary>
        void Advance(JsonValue old, ref int at, int end, List<JsonValue> values, List<Motion> motion)
        {
            var children = old.ValueArray;
            for (var place = values.Count; at < end && place < motion.Count; at++, place++)
                values.Add(motion[place] == null ? children[at] : MovedChild(children[at], motion, place));
            while (at < end) values.Add(children[at++]);
        }

        /// <summary>Applies the codes of a list or object without steps. It stays the same if all has stopped.</summary>
        JsonValue Moved(JsonValue old, List<Motion> motion)
        {
            JsonValue[] values = null;
            for (int place = 0, end = Math.Min(motion.Count, old.Count); place < end; place++)
            {
                if (motion[place] == null) continue;
                var child = MovedChild(old.ValueArray[place], motion, place);
                if (motion[place] == null) continue;
                if (values == null) Array.Copy(old.ValueArray, values = new JsonValue[old.Count], old.Count);
                values[place] = child;
            }
            Trim(motion);
            if (values == null) return old;
            return old.Kind == JsonKind.Object ? JsonValue.Object(old.KeyArray, values) : JsonValue.Array(values);
        }

        JsonValue MovedChild(JsonValue old, List<Motion> motion, int place)
        {
            var moving = motion[place];
            var next = moving.Children == null ? _codes?.Next(old.Number, moving) : Moved(old, moving.Children);
            if (next == null || moving.Children?.Count == 0) motion[place] = null;
            else if (moving.Children == null) moving.Change = Motion.ChangeOf(old, next);
            return next ?? old;
        }

        static void Trim(List<Motion> motion)
        {
            var count = motion.Count;
            while (count > 0 && motion[count - 1] == null) count--;
            motion.RemoveRange(count, motion.Count - count);
        }

        static void Keep(string[] old, ref int at, int end, List<string> kept)
        {
            while (at < end) kept.Add(old[at++]);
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
            var number = Signed();
            return JsonValue.Of(kind == 0 ? number : number / (kind == 3 ? 10.0 : 100.0));
        }

        long Signed()
        {
            var folded = Varint(ref _at);
            return (long)(folded >> 1) ^ -(long)(folded & 1);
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
