namespace Roomraft.Internal
{
    using System;
    using System.Linq;
    using System.Threading.Tasks;

    /// <summary>A place in a queue, kept across connections until the player has a seat in a match.</summary>
    sealed class Ticket : IDisposable
    {
        /// <summary>The pause before a player whose match has failed enters the queue again.</summary>
        const double RetryMs = 1000;
        /// <summary>How long the queue's connection stays open during a join, so that a cancel can give the seat up.</summary>
        const double LingerMs = 1000;

        readonly Context _context;
        readonly Line _line;
        readonly Backlog _backlog;
        readonly Latest<WaitInfo> _news;
        readonly JsonValue _joinData;
        readonly JsonValue _input;
        /// <summary>Proves to the next server how long the player has waited.</summary>
        string _resume;
        /// <summary>What the ticket waits for: a match, or null after a lost connection or a pause.</summary>
        Promise<JsonValue> _next;
        Room _joining;
        /// <summary>Set while it takes its seat.</summary>
        Promise<bool> _joinEnded;
        bool _isReplaced;
        /// <summary>Whether it asks for the seat that the login has. One that it finds after a wait would be another device's.</summary>
        bool _returns;
        /// <summary>The call that gets the news and the result.</summary>
        volatile FindMatchCall _caller;

        public Ticket(Context context, JsonValue queue, MatchOptions options)
        {
            _context = context;
            _line = new Line(context, Receive, _ => _next.Resolve(null));
            _backlog = new Backlog(this);
            _news = new Latest<WaitInfo>(_backlog);
            Action<WaitInfo> tell = news => _caller.OnWait?.Invoke(news);
            _news.Add(tell, (news, _) => tell(news));
            _joinData = context.JoinData(options.PlayerData);
            var party = options.Party;
            _input = queue
                .With("skill", options.Skill)
                .With("region", options.Region)
                .With("roundTrips", options.RoundTrips)
                .With("attributes", context.Attributes(options.Attributes))
                .With("party", party == null ? null : JsonValue.EmptyObject.With("code", party.Code).With("size", party.Size))
                .With("addresses", true)
                .With("reasons", true);
        }

        /// <summary>A single search with the same input that is still running, or null.</summary>
        public Ticket RunningEqual => Others.FirstOrDefault(other => !other._line.IsClosed && other.Key == Key);

        string Key => $"{_input} {_joinData}";

        string Queue => _input["queue"].StringOrNull;

        /// <summary>The searches that this one may end, or must wait for.</summary>
        Ticket[] Others => _context.SingleSearches.Where(other => other != this).ToArray();

        /// <summary>The first call starts the search. A later one replaces the call before it.</summary>
        public void Attach(FindMatchCall caller)
        {
            var former = _caller;
            _caller = caller;
            if (former == null) Run();
            else former.Result.Reject(Replaced());
        }

        /// <summary>Ends the search, unless another call has taken it over.</summary>
        public void Cancel(FindMatchCall caller)
        {
            if (_caller == caller) Dispose();
        }

        static RoomraftException Replaced() => new RoomraftException(ErrorCodes.InvalidRequest,
            "another search of this client has replaced this one", RefusalReasons.Replaced);

        async void Run()
        {
            _context.Register(_backlog);
            _resume = _context.PastMatches.TakeWait(Queue);
            foreach (var other in Others.Where(other => other.Queue == Queue)) other.Replace();
            if (_context.Options.SingleSearch) _context.SingleSearches.Add(this);
            try
            {
                _returns = await _context.OwnSeats.MayReturn(Queue);
                for (var isRepeated = false; ; isRepeated = true)
                {
                    var match = await Wait(isRepeated);
                    var room = match == null || _line.IsClosed ? null : await Join(match);
                    if (room == null) continue;
                    _caller.Result.Resolve(room);
                    return;
                }
            }
            catch (Exception error)
            {
                _caller.Result.Reject(_isReplaced ? Replaced() : error);
            }
            finally
            {
                _context.SingleSearches.Remove(this);
                _joining = null;
                _line.Disconnect();
                Dispose();
            }
        }

        /// <summary>Call it only in the loop.</summary>
        public void Dispose()
        {
            // A closed connection alone would leave the seat held, if its match has just been announced.
            if (_line.Link != null && _line.Link.Error == null) _line.Link.Request("LeaveQueue", JsonValue.EmptyObject);
            _backlog.Mute();
            _line.Close();
            _next?.Resolve(null);
            _joining?.Abandon();
        }

        void Replace()
        {
            _isReplaced = true;
            Dispose();
        }

        /// <summary>Returns null if the connection is lost.</summary>
        async Task<JsonValue> Wait(bool isRepeated)
        {
            _line.Disconnect();
            var input = _input.With("resume", _resume).With("formerRooms", _context.PastMatches.RoomIds);
            var call = new Call("FindMatch", input, isRepeated);
            await _line.Connect(_returns ? call.Returning(true) : call, isRepeated ? Seat.ReconnectTimeoutMs : _context.TimeoutMs);
            _next = new Promise<JsonValue>(_context.Loop);
            _line.Listen();
            var match = await _next.Task;
            // Of two matches that are found together, the first gets its turn.
            while (match != null && !_line.IsClosed && Others.Any(other => other._joinEnded != null))
                await Others.First(other => other._joinEnded != null)._joinEnded.Task;
            return match;
        }

        /// <summary>Returns null if the seat has expired or the room is lost.</summary>
        async Task<Room> Join(JsonValue match)
        {
            var ended = _joinEnded = new Promise<bool>(_context.Loop);
            try
            {
                using (_context.Loop.After(LingerMs, () => _line.Disconnect())) return await Enter(match);
            }
            catch (RoomraftException error)
            {
                if (_line.IsClosed) throw;
                _returns &= error.IsTemporary;
                if (!error.IsTemporary && error.Code != ErrorCodes.NotFound)
                {
                    _context.PastMatches.Add(match["roomId"].StringOrNull);
                    throw;
                }
            }
            finally
            {
                _line.Disconnect();
                _joinEnded = null;
                ended.Resolve(true);
            }
            _next = new Promise<JsonValue>(_context.Loop);
            using (_context.Loop.After(RetryMs, () => _next.Resolve(null))) await _next.Task;
            return null;
        }

        async Task<Room> Enter(JsonValue match)
        {
            var input = JsonValue.EmptyObject.With("roomId", match["roomId"]).With("reservation", match["reservation"])
                .WithAll(_joinData);
            _joining = new Room(_context) { Team = (int)match["team"].Number };
            var room = await _joining.Enter(Call.Join(input, isRepeated: true), Queue);
            foreach (var other in Others) other.Replace();
            var past = _context.PastMatches;
            // The other players of a shared client may still join it.
            if (_context.Options.SingleSearch) past.Add(room.Id);
            room.OnEnd = error =>
            {
                past.Add(room.Id);
                if (error?.Reason == RefusalReasons.Unfilled) past.KeepWait(Queue, _resume);
            };
            return room;
        }

        void Receive(Incoming message)
        {
            var data = message.Data;
            if (message.Name == "$match") _next.Resolve(data);
            if (message.Name == "$unmatched")
                _next.Reject(new RoomraftException(data["code"].StringOrNull, data["message"].StringOrNull,
                    data["reason"].StringOrNull));
            if (message.Name != "$waiting") return;
            _returns = false;
            _resume = data["resume"].StringOrNull ?? _resume;
            _news.Publish(new WaitInfo(data));
        }
    }
}
