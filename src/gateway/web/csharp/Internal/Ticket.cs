namespace Roomraft.Internal
{
    using System;
    using System.Threading.Tasks;

    /// <summary>A place in a queue, kept across connections until the player has a seat in a match.</summary>
    sealed class Ticket : IDisposable
    {
        /// <summary>The pause before a player whose match has failed enters the queue again.</summary>
        const double RetryMs = 1000;

        readonly Context _context;
        readonly Line _line;
        readonly Backlog _backlog;
        readonly Latest<WaitInfo> _news;
        readonly JsonValue _playerData;
        JsonValue _input;
        /// <summary>What the ticket waits for: a match, or null after a lost connection or a pause.</summary>
        Promise<JsonValue> _next;
        Room _joining;

        public Ticket(Context context, JsonValue queue, MatchOptions options)
        {
            _context = context;
            _line = new Line(context, Receive, _ => _next.Resolve(null));
            _backlog = new Backlog(this);
            _news = new Latest<WaitInfo>(_backlog);
            var onWait = options.OnWait;
            if (onWait != null) _news.Add(onWait, (news, _) => onWait(news));
            _playerData = context.Optional(options.PlayerData);
            var party = options.Party;
            _input = queue
                .With("skill", options.Skill)
                .With("region", options.Region)
                .With("roundTrips", options.RoundTrips)
                .With("attributes", context.Optional(options.Attributes))
                .With("party", party == null ? null : JsonValue.EmptyObject.With("code", party.Code).With("size", party.Size))
                .With("addresses", true)
                .With("reasons", true);
        }

        public async Task<Room> FindMatch()
        {
            _context.Register(_backlog);
            try
            {
                for (var timeoutMs = _context.TimeoutMs; ; timeoutMs = Seat.ReconnectTimeoutMs)
                {
                    await _line.Connect(new Call("FindMatch", _input), timeoutMs);
                    _next = new Promise<JsonValue>(_context.Loop);
                    _line.Listen();
                    var match = await _next.Task;
                    _line.Disconnect();
                    var room = match == null || _line.IsClosed ? null : await Join(match);
                    if (room != null) return room;
                }
            }
            finally
            {
                _joining = null;
                Dispose();
            }
        }

        /// <summary>Call it only in the loop.</summary>
        public void Dispose()
        {
            _backlog.Mute();
            _line.Close();
            _next?.Resolve(null);
            _joining?.Abandon();
        }

        /// <summary>Returns null if the seat has expired or the room is lost.</summary>
        async Task<Room> Join(JsonValue match)
        {
            var input = JsonValue.EmptyObject.With("roomId", match["roomId"]).With("reservation", match["reservation"])
                .With("playerData", _playerData);
            try
            {
                _joining = new Room(_context) { Team = (int)match["team"].Number };
                return await _joining.Enter(Call.Join(input));
            }
            catch (RoomraftException error)
            {
                if (_line.IsClosed || !(error.IsTemporary || error.Code == ErrorCodes.NotFound)) throw;
            }
            _next = new Promise<JsonValue>(_context.Loop);
            using (_context.Loop.After(RetryMs, () => _next.Resolve(null))) await _next.Task;
            return null;
        }

        void Receive(Incoming message)
        {
            var data = message.Data;
            if (message.Name == "$match") _next.Resolve(data);
            if (message.Name == "$unmatched")
                _next.Reject(new RoomraftException(data["code"].StringOrNull, data["message"].StringOrNull,
                    data["reason"].StringOrNull));
            if (message.Name != "$waiting") return;
            if (!data["resume"].IsNull) _input = _input.With("resume", data["resume"]);
            _news.Publish(new WaitInfo(data));
        }
    }
}
