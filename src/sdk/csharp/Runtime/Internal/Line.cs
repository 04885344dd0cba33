namespace Roomraft.Internal
{
    using System;
    using System.Linq;
    using System.Threading.Tasks;

    /// <summary>Keeps one long-lived connection, and finds the next when it is lost.</summary>
    sealed class Line
    {
        const double ShortLivedMs = 2000;
        const int ToleranceMax = 4;

        readonly Context _context;
        readonly Action<Incoming> _onMessage;
        readonly Action<RoomraftException> _onLost;
        /// <summary>Runs while there is no connection.</summary>
        Search _search;
        /// <summary>The connection before this one.</summary>
        Link _previous;
        bool _wasLost;
        string _relayedPast;
        double _connectedAt;
        /// <summary>How many connections in a row were short-lived.</summary>
        int _shortLivedCount;
        /// <summary>Grows after each heartbeat timeout: a line may be slower than the timeout assumes.</summary>
        int _tolerance = 1;

        public Line(Context context, Action<Incoming> onMessage, Action<RoomraftException> onLost)
        {
            _context = context;
            _onMessage = onMessage;
            _onLost = onLost;
        }

        /// <summary>Null while there is no connection.</summary>
        public Link Link { get; private set; }

        /// <summary>The connection on which the call may be under way.</summary>
        public Link Asked => _search?.Link;

        public bool IsClosed { get; private set; }

        /// <summary>
        /// Finds a server that accepts the call, trying <paramref name="target"/> first. Then call <see cref="Listen"/>.
        /// </summary>
        public async Task<JsonValue> Connect(Call call, double timeoutMs, string target = null)
        {
            var previous = _previous?.Url;
            var search = _search = new Search(_context, _previous?.IsSilent == true ? previous : null, _relayedPast);
            if (IsClosed) throw new RoomraftException(ErrorCodes.ConnectionClosed, "the player has left");
            // A server that has lost the connection may be dead. If it is not, the others redirect the player back to it.
            var urls = new[] { target, _wasLost ? null : previous }.Concat(_context.Addresses.Ordered())
                .Concat(new[] { previous });
            var wasShortLived = previous != null && target == null && _context.Loop.Now - _connectedAt < ShortLivedMs;
            _shortLivedCount = wasShortLived ? _shortLivedCount + 1 : 0;
            // Avoids a tight loop if something closes every connection.
            if (_shortLivedCount > 1) await search.BackOff(_shortLivedCount * 1000);
            var response = await search.Run(call, urls.Where(url => url != null).Distinct().ToList(), timeoutMs);
            _search = null;
            if (IsClosed) throw search.Link.Error;
            Link = search.Link;
            _relayedPast = search.RelayedPast;
            Link.Heartbeat.Tolerance = _tolerance;
            _connectedAt = _context.Loop.Now;
            _context.Woken += Link.Check;
            return response;
        }

        public void Listen()
        {
            var link = Link;
            link?.Listen(
                message =>
                {
                    if (Link != link) return;
                    // The first heartbeat's reply follows the whole state.
                    if (link.Heartbeat.PingMs != null) _tolerance = link.Heartbeat.Tolerance = 1;
                    _onMessage(message);
                },
                error =>
                {
                    if (Link == link) _onLost(error);
                });
        }

        /// <summary>Ends the connection, and returns it; null if there was none.</summary>
        public Link Disconnect()
        {
            var link = Link;
            if (link == null) return null;
            Link = null;
            _previous = link;
            _wasLost = link.Error != null;
            if (_wasLost) _context.Addresses.OnFailed(link.Url);
            if (link.IsSilent) _tolerance = Math.Min(_tolerance * 2, ToleranceMax);
            _context.Woken -= link.Check;
            link.Close();
            return link;
        }

        /// <summary>Like <see cref="Disconnect"/>, and final.</summary>
        public Link Close()
        {
            IsClosed = true;
            _search?.Stop();
            return Disconnect();
        }
    }
}
