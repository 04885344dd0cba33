namespace Roomraft.Internal
{
    using System.Collections.Generic;

    /// <summary>What a client remembers of its matches for later searches.</summary>
    sealed class PastMatches
    {
        const int RememberedMax = 8;

        readonly List<string> _roomIds = new List<string>();
        /// <summary>The queue and the resume token of each match that has not filled.</summary>
        readonly List<KeyValuePair<string, string>> _waits = new List<KeyValuePair<string, string>>();

        /// <summary>The queue knows a player without a login only by these. Null if there are none.</summary>
        public string[] RoomIds => _roomIds.Count == 0 ? null : _roomIds.ToArray();

        public void Add(string roomId)
        {
            _roomIds.Remove(roomId);
            Remember(_roomIds, roomId);
        }

        public void KeepWait(string queue, string resume) => Remember(_waits, new KeyValuePair<string, string>(queue, resume));

        /// <summary>The token that proves how long the player has waited for a match that has not filled, or null.</summary>
        public string TakeWait(string queue)
        {
            var at = _waits.FindIndex(wait => wait.Key == queue);
            if (at < 0) return null;
            var resume = _waits[at].Value;
            _waits.RemoveAt(at);
            return resume;
        }

        static void Remember<T>(List<T> list, T item)
        {
            if (list.Count == RememberedMax) list.RemoveAt(0);
            list.Add(item);
        }
    }
}
