namespace Roomraft.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Runtime.CompilerServices;
    using System.Runtime.InteropServices;

    /// <summary>A number that the last patch has changed, or a list or object that has some.</summary>
    sealed class Motion
    {
        public int Kind;
        public double Change;
        /// <summary>Null for a number. Otherwise it reaches up to the last child that moves.</summary>
        public List<Motion> Children;

        public static double ChangeOf(JsonValue old, JsonValue next)
        {
            var change = next.Number - old.Number;
            return old.Kind == JsonKind.Number && !double.IsInfinity(change) ? change : 0;
        }
    }

    /// <summary>Reads the codes of a patch that predicts numbers. <c>src/protocol/README.md</c> describes them.</summary>
    sealed class MotionCodes
    {
        const double EvenPace = 240;

        readonly byte[] _bytes;
        readonly double _pace;
        long _bit;
        int _length;

        public MotionCodes(byte[] bytes, int at, long paceAboveEven)
        {
            _bytes = bytes;
            _bit = at * 8L;
            _pace = paceAboveEven + EvenPace;
        }

        /// <summary>Returns the next value of a number, or null if it has stopped.</summary>
        public JsonValue Next(double value, Motion motion)
        {
            var zeros = 0;
            while (Bits(1) == 0) zeros++;
            var folded = (int)((1L << zeros) + Bits(zeros) - 1);
            var length = _length + ((folded >> 1) ^ -(folded & 1));
            if (length < 0) return null;
            _length = length;
            var predicted = value + motion.Change * _pace / EvenPace;
            unchecked
            {
                var miss = length == 0 ? 0 : (1 - 2 * Bits(1)) * (1L << (length - 1) | Bits(length - 1));
                if (motion.Kind == 2) return JsonValue.Of(BitConverter.Int64BitsToDouble(BitConverter.DoubleToInt64Bits(predicted) + miss));
                if (motion.Kind == 1)
                {
                    var single = new SingleBits { Value = (float)predicted };
                    single.Bits += (int)miss;
                    return JsonValue.Of(single.Value);
                }
                var units = motion.Kind == 0 ? 1.0 : motion.Kind == 3 ? 10.0 : 100.0;
                return JsonValue.Of(((long)Math.Floor(Product(predicted, units) + 0.5) + miss) / units);
            }
        }

        /// <summary>A compiler that fused this with the addition would round otherwise than the server.</summary>
        [MethodImpl(MethodImplOptions.NoInlining)]
        static double Product(double first, double second) => first * second;

        long Bits(int count)
        {
            long bits = 0;
            for (var read = 0; read < count; )
            {
                var shift = (int)(_bit & 7);
                var taken = Math.Min(8 - shift, count - read);
                bits |= (long)(_bytes[_bit >> 3] >> shift & ((1 << taken) - 1)) << read;
                read += taken;
                _bit += taken;
            }
            return bits;
        }

        [StructLayout(LayoutKind.Explicit)]
        struct SingleBits
        {
            [FieldOffset(0)] public float Value;
            [FieldOffset(0)] public int Bits;
        }
    }
}
