namespace Roomraft.Internal
{
    using System;
    using System.Collections.Generic;

    /// <summary>Knows which messages a seat has had: reliable ones by their ids, and live ones by their count.</summary>
    sealed class SeenMessages
    {
        /// <summary>The highest number of each run. Each start of the room is another run.</summary>
        readonly Dictionary<string, long> _highest = new Dictionary<string, long>();
        long _binary, _plain;
        bool _hasCaughtUp;

        /// <summary>Returns whether the game has yet to get the message with these fields.</summary>
        public bool Add(JsonValue message)
        {
            var run = message["run"].StringOrNull;
            if (run == null)
            {
                if (message["type"].StringOrNull?.StartsWith("$", StringComparison.Ordinal) == false) _plain++;
                return true;
            }
            var number = message["n"].As<long>();
            if (_highest.TryGetValue(run, out var highest) && number <= highest) return false;
            _highest[run] = number;
            return true;
        }

        public void AddBinary() => _binary++;

        /// <summary>
        /// Takes the id and the counts of a <c>$recent</c>. Returns whether the game has missed messages. A spectator's first
        /// one says where it begins.
        /// </summary>
        public bool CatchUp(JsonValue recent, bool isSpectator)
        {
            long binary = recent["binary"].As<long?>() ?? _binary, plain = recent["plain"].As<long?>() ?? _plain;
            var hasGap = (!recent["dropped"].IsNull && Add(recent["dropped"])) || binary != _binary || plain != _plain;
            var isBeginning = isSpectator && !_hasCaughtUp;
            _binary = binary;
            _plain = plain;
            _hasCaughtUp = true;
            return hasGap && !isBeginning;
        }
    }
}
