namespace Roomraft.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Linq;
    using System.Threading.Tasks;

    /// <summary>What a client's next call must know of its other seats: which it is in, and which it has left unheard.</summary>
    sealed class OwnSeats
    {
        /// <summary>How long a call waits for the earlier leaves.</summary>
        const double LeavesWaitMs = 3000;

        /// <summary>The key of each seat's call.</summary>
        public readonly Dictionary<Seat, string> Calls = new Dictionary<Seat, string>();
        readonly Context _context;
        /// <summary>The session token of each.</summary>
        readonly Dictionary<Search, string> _leaves = new Dictionary<Search, string>();
        readonly List<Promise<bool>> _waiting = new List<Promise<bool>>();
        readonly long _id = (uint)Guid.NewGuid().GetHashCode();
        long _attempts;
        bool _isClosed;

        public OwnSeats(Context context)
        {
            _context = context;
        }

        /// <summary>Waits for the earlier leaves. Returns whether a call should get the seat that its login has.</summary>
        public async Task<bool> MayReturn(string key)
        {
            if (_leaves.Count > 0)
            {
                var over = new Promise<bool>(_context.Loop);
                _waiting.Add(over);
                foreach (var search in _leaves.Keys.ToArray()) search.EndBackoff();
                using (_context.Loop.After(LeavesWaitMs, () => over.Resolve(true))) await over.Task;
                _waiting.Remove(over);
            }
            return _leaves.Count == 0 && !Calls.ContainsValue(key);
        }

        /// <summary>Tells a room which of this client's calls is the latest, and which seats it has left.</summary>
        public JsonValue Describe(JsonValue input) =>
            input.With("attempt", new[] { _id, ++_attempts }).With("left", _leaves.Count > 0 ? _leaves.Values.ToArray() : null);

        /// <summary>Frees a seat whose leave no server has heard.</summary>
        public async void LeaveLater(string token)
        {
            if (_isClosed) return;
            var search = new Search(_context);
            _leaves.Add(search, token);
            try
            {
                await search.Run(Call.Reconnect(token), _context.Addresses.Ordered(), Seat.ReconnectTimeoutMs);
                await search.Link.Request("LeaveRoom", JsonValue.EmptyObject);
            }
            catch (RoomraftException)
            {
                // The seat is gone, or the room frees it after its grace period.
            }
            search.Link?.Close();
            _leaves.Remove(search);
            foreach (var over in _waiting.Where(_ => _leaves.Count == 0).ToArray()) over.Resolve(true);
        }

        public void Close()
        {
            _isClosed = true;
            foreach (var search in _leaves.Keys.ToArray()) search.Stop();
        }
    }
}
