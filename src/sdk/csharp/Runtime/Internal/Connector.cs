namespace Roomraft.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Linq;
    using System.Threading.Tasks;

    /// <summary>
    /// Opens the connections of one search. A handshake that takes long means a dead server or a slow network. So it
    /// continues while the search tries the next address, and the first connection to open is used. Browsers run one
    /// handshake per server at a time, so a second attempt at the same server replaces the first and gets more time.
    /// </summary>
    sealed class Connector
    {
        const double FailoverMs = 3000;
        const double ExtraWaitMs = 4000;
        /// <summary>With two handshake times, the wait for a server that may well be gone.</summary>
        const double ShortWaitMinMs = 250;

        readonly Context _context;
        /// <summary>Connections that have not been handed out.</summary>
        readonly List<Link> _attempts = new List<Link>();
        int _replacedCount;
        bool _isClosed;

        public Connector(Context context)
        {
            _context = context;
        }

        double ShortWaitMs => ShortWaitMinMs + 2 * _context.HandshakeMs;

        /// <summary>
        /// Connects to <paramref name="url"/>, unless an earlier attempt at one of <paramref name="urls"/> wins.
        /// </summary>
        public Task<Link> ConnectAny(string url, List<string> urls)
        {
            // A learned address may be hours old, and must not keep the client from a load balancer.
            if (urls.Count > 1) return Connect(url, urls, _context.Addresses.IsLearned(url) ? ShortWaitMs : FailoverMs);
            // A single address may be a load balancer, which sends a new attempt to another server.
            AbortRivals(url);
            return Connect(url);
        }

        public Task<Link> Connect(string url) => Connect(url, new[] { url }, Math.Max(FailoverMs, _context.HandshakeMs * 1.5));

        /// <summary>Gives up early. The handshake continues, and a later call uses it.</summary>
        public Task<Link> ConnectBriefly(string url) => Connect(url, new[] { url }, ShortWaitMs);

        public void Close()
        {
            _isClosed = true;
            foreach (var link in _attempts) link.Close();
        }

        async Task<Link> Connect(string url, ICollection<string> accepted, double waitMs)
        {
            var label = Urls.WithoutQuery(url);
            if (_isClosed) throw new RoomraftException(ErrorCodes.ConnectionClosed, $"{label} cannot be reached");
            _attempts.RemoveAll(link => link.Error != null);
            var attempt = _attempts.Find(link => link.Url == url) ?? Start(url);
            var first = new Promise<Link>(_context.Loop);
            foreach (var link in _attempts.Where(each => accepted.Contains(each.Url))) Race(link, first, link == attempt);
            Action expire = () =>
                first.Reject(new RoomraftException(ErrorCodes.Timeout, $"{label} did not accept the connection in time"));
            using (_context.Loop.Countdown(waitMs + _replacedCount * ExtraWaitMs, expire))
            {
                var winner = await first.Task;
                _attempts.Remove(winner);
                _replacedCount = 0;
                return winner;
            }
        }

        static async void Race(Link link, Promise<Link> first, bool isItsTurn)
        {
            try
            {
                await link.Opened;
                first.Resolve(link);
            }
            catch (RoomraftException error)
            {
                if (isItsTurn) first.Reject(error);
            }
        }

        Link Start(string url)
        {
            AbortRivals(url);
            var link = new Link(_context, url);
            _attempts.Add(link);
            Measure(link);
            return link;
        }

        async void Measure(Link link)
        {
            var startedAt = _context.Loop.Now;
            try
            {
                await link.Opened;
                _context.HandshakeMs = _context.Loop.Now - startedAt;
            }
            catch (RoomraftException)
            {
                link.Close();
            }
        }

        /// <summary>Aborts the handshakes that one to this URL would queue behind.</summary>
        void AbortRivals(string url)
        {
            var handshakes = _attempts.Where(link => link.Error == null && !link.HasOpened);
            foreach (var link in handshakes.Where(each => Urls.HaveSameHost(each.Url, url)))
            {
                _replacedCount++;
                link.Close();
            }
        }
    }
}
