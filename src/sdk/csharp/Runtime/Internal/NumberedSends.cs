namespace Roomraft.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Linq;

    /// <summary>Numbers a seat's messages, and keeps each until the room has handled it.</summary>
    sealed class NumberedSends
    {
        /// <summary>
        /// How many are repeated after a lost connection. With the queue, they must fit into a burst of the server's rate limit.
        /// </summary>
        public const int RepeatedMax = 600;
        /// <summary>Limits what is kept for a server that reads messages and does not acknowledge them.</summary>
        const int KeptMax = 4000;
        const long KeptLengthMax = 8 << 20;

        readonly List<KeyValuePair<long, string>> _kept = new List<KeyValuePair<long, string>>();

        public long LastNumber { get; private set; }

        /// <summary>The packet with the next number, which <see cref="Keep"/> uses up.</summary>
        public string WithNumber(string packet) => $"{packet.Substring(0, packet.Length - 1)},{LastNumber + 1}]";

        public void Keep(string packet) => _kept.Add(new KeyValuePair<long, string>(++LastNumber, packet));

        /// <summary>Returns the packets that are uncertain. The connection holds <paramref name="unreadCount"/> anyway.</summary>
        public string[] Acknowledge(JsonValue handled, JsonValue range, int unreadCount)
        {
            var uncertain = Forget(handled, range);
            var count = 0;
            for (long length = 0; count < Math.Min(_kept.Count, KeptMax); count++)
            {
                length += _kept[_kept.Count - 1 - count].Value.Length;
                if (length > KeptLengthMax) break;
            }
            return uncertain.Concat(GiveUp(Math.Max(count, unreadCount))).ToArray();
        }

        /// <summary>Returns the packets that are uncertain.</summary>
        public string[] OnSeated(JsonValue response)
        {
            var handled = response["handled"].As<long?>();
            if (handled <= LastNumber) return Forget(response["handled"], response["uncertain"]);
            // With a higher number, another client has used the seat, and perhaps the same numbers.
            LastNumber = handled ?? LastNumber;
            return GiveUp();
        }

        /// <summary><paramref name="transmit"/> returns whether it has sent the packet.</summary>
        public void Repeat(Func<string, long, bool> transmit)
        {
            foreach (var kept in _kept.ToArray())
            {
                if (!transmit(kept.Value, kept.Key)) _kept.Remove(kept);
            }
        }

        /// <summary>Forgets all but the newest <paramref name="keptCount"/> packets, and returns them.</summary>
        public string[] GiveUp(int keptCount = 0)
        {
            var packets = _kept.Take(_kept.Count - keptCount).Select(kept => kept.Value).ToArray();
            _kept.RemoveRange(0, packets.Length);
            return packets;
        }

        string[] Forget(JsonValue handled, JsonValue range)
        {
            long first = NumberOf(range[0]), last = NumberOf(range[1]), acknowledged = NumberOf(handled);
            Func<long, bool> isUncertain = number => number >= first && number <= last;
            var uncertain = _kept.Where(kept => isUncertain(kept.Key)).Select(kept => kept.Value).ToArray();
            _kept.RemoveAll(kept => kept.Key <= acknowledged || isUncertain(kept.Key));
            return uncertain;
        }

        static long NumberOf(JsonValue value) => value.Kind == JsonKind.Number ? (long)value.Number : 0;
    }
}
