namespace Roomraft.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Linq;
    using System.Threading.Tasks;

    /// <summary>The loop's side of a <see cref="Room"/>: takes the seat, keeps it across connections, and gives it up.</summary>
    sealed class Seat
    {
        public const double ReconnectTimeoutMs = 60000;
        const double LeaveTimeoutMs = 3000;
        const double LeaveRetryMs = 250;
        /// <summary>Fits a TimeSpan.</summary>
        const double TimeLeftMaxMs = 9e14;
        /// <summary>What a queue says when it ends a match whose players have not come.</summary>
        const string Unfilled = "the match has not filled";
        const string Replaced = "another connection has taken this seat";

        public readonly RoomState State;
        public readonly Inbox Inbox;
        public readonly Requests Requests;
        public volatile string Id = "", PlayerId = "", Token = "";
        public volatile RoomStatus Status = RoomStatus.Reconnecting;
        public Action<StatusChange> OnStatus;
        public Action OnRollback;
        public Action<TickReport> OnTick;
        /// <summary>Called in the loop when it begins to leave, and when it has: so before the game's handlers.</summary>
        public Action<RoomraftException> OnEnd;

        readonly Context _context;
        readonly Line _line;
        readonly Outbox _outbox;
        readonly Rollbacks _rollbacks = new Rollbacks();
        readonly SeenMessages _seen = new SeenMessages();
        readonly Promise<bool> _firstState;
        /// <summary>The milliseconds that the room's shown timers had left, and when.</summary>
        JsonValue _timers = JsonValue.EmptyObject;
        double _timersAt;
        /// <summary>A crash may undo the join, which a reconnect then repeats.</summary>
        JsonValue _playerData = JsonValue.Null;
        /// <summary>Read by the game's thread.</summary>
        public volatile bool IsScript;
        /// <summary>Whether the connection only brings the last packets of a seat that has ended.</summary>
        bool _hasEnded;
        /// <summary>Whether a server may keep the seat, so that a leave must reach it.</summary>
        bool _isSeated;
        bool _refusesRequests;
        Task<bool> _leaving;

        public Seat(Context context, Backlog backlog)
        {
            _context = context;
            _line = new Line(context, Receive, error => Reconnect(error, null));
            _firstState = new Promise<bool>(context.Loop);
            State = new RoomState(context.Loop, backlog);
            Inbox = new Inbox(context, backlog);
            Requests = new Requests(context.Loop, () => LinkToRoom);
            _outbox = new Outbox(Inbox.ReceiveError);
        }

        public Link Link => _line.Link;

        /// <summary>Null while nothing can be sent to the room.</summary>
        public Link LinkToRoom => _hasEnded ? null : Link;

        public TimeSpan? TimeLeft(string name)
        {
            var leftMs = _timers[name].As<double?>() - (_context.Loop.Now - _timersAt);
            if (leftMs == null) return null;
            return TimeSpan.FromMilliseconds(Math.Max(0, Math.Min(leftMs.Value, TimeLeftMaxMs)));
        }

        /// <summary><paramref name="key"/> is the same for calls that would return to the same seat.</summary>
        public async Task Enter(Call call, string key)
        {
            _playerData = call.Input["playerData"];
            try
            {
                var returns = call.IsRepeated || await _context.OwnSeats.MayReturn(key);
                var response = await Take(call.Key == null ? call : call.Returning(returns), _context.TimeoutMs, null);
                if (IsScript && call.Input.ContainsKey("camelCase")) _playerData = call.Input["camelCase"]["playerData"];
                if (key != null && Status != RoomStatus.Left) _context.OwnSeats.Calls[this] = key;
                Action expire = () => Finish(new RoomraftException(ErrorCodes.Timeout, "the room did not send its state"));
                if ((response["state"].IsTrue || _hasEnded) && !State.HasArrived)
                {
                    using (_context.Loop.Countdown(_context.TimeoutMs, expire, () => Link?.IsTransferring == true))
                        await _firstState.Task;
                }
                State.IsHandedOut = true;
            }
            catch (RoomraftException)
            {
                Finish(null);
                throw;
            }
        }

        /// <summary>Ends a join that the game has cancelled. The server may be giving the seat just now, and keeps one that the player had.</summary>
        public void Abandon()
        {
            var link = Link ?? _line.Asked;
            if (link != null && link.Error == null) link.Request("LeaveRoom", JsonValue.EmptyObject.With("cancels", true));
            Finish(null);
        }

        public bool Send(string packet, string type) => Status != RoomStatus.Left && _outbox.Send(packet, type, LinkToRoom);

        public Requests.Request Request(JsonValue message, double timeoutMs)
        {
            if (Status == RoomStatus.Left) throw new RoomraftException(ErrorCodes.Unavailable, "the player has left the room");
            if (_refusesRequests) throw new RoomraftException(ErrorCodes.Unavailable, "the player is leaving the room");
            if (Token == "") throw new RoomraftException(ErrorCodes.InvalidRequest, "a spectator cannot make requests");
            return Requests.Start(message, timeoutMs, _outbox.Position);
        }

        public async Task<bool> LeaveAfterRequests()
        {
            _refusesRequests = true;
            OnEnd?.Invoke(null);
            await Requests.Settled();
            return await Leave();
        }

        public Task<bool> Leave()
        {
            _refusesRequests = true;
            OnEnd?.Invoke(null);
            return _leaving = _leaving ?? LeaveOnce();
        }

        async Task<bool> LeaveOnce()
        {
            for (var remainingMs = LeaveTimeoutMs; Link != null && remainingMs > 0; remainingMs -= LeaveRetryMs)
            {
                try
                {
                    await Link.Request("LeaveRoom", JsonValue.EmptyObject, remainingMs);
                    _isSeated = false;
                    break;
                }
                catch (RoomraftException error)
                {
                    if (error.Code != ErrorCodes.RateLimited) break;
                }
                await _context.Loop.Delay(LeaveRetryMs);
            }
            Finish(null);
            return true;
        }

        async Task<JsonValue> Take(Call call, double timeoutMs, string target)
        {
            // Reused objects stay at their index. After a shift, some would be made anew although their values are the same.
            if (!_context.Options.ReuseStateObjects) call = call.WithListShifts();
            var response = await _line.Connect(call, timeoutMs, target);
            Id = response["roomId"].StringOrNull ?? "";
            PlayerId = response["playerId"].StringOrNull ?? "";
            Token = response["sessionToken"].StringOrNull ?? "";
            State.ForgetPair();
            _hasEnded = response["ended"].IsTrue;
            IsScript |= response["camelCase"].IsTrue;
            _isSeated = Token != "" && !_hasEnded;
            Link.OnEcho = (handled, range) => Acknowledge(handled, range, "the room does not acknowledge messages");
            var repeatRequests = Requests.Repeater();
            var uncertain = _outbox.Resume(response, LinkToRoom, repeatRequests);
            repeatRequests(long.MaxValue);
            SetStatus(RoomStatus.Playing, null, uncertain);
            _line.Listen();
            return response;
        }

        void Receive(Incoming message)
        {
            if (_rollbacks.Observe(message)) OnRollback();
            var data = message.Data;
            if (State.Apply(message))
            {
                if (State.HasArrived && !State.IsHandedOut) _firstState.Resolve(true);
            }
            else if (message.Bytes != null)
            {
                _seen.AddBinary();
                Inbox.Receive(message.Bytes, message.Size);
            }
            else if (message.Name == "RoomMessage") ReceiveFromRoom(data, message.Size);
            else if (message.Name == "$recent") ReceiveRecent(data, message.Size);
            else if (message.Name == "$restored")
            {
                State.ForgetPair();
                Requests.Repeater()(long.MaxValue);
            }
            else if (message.Name == "$timers")
            {
                _timers = data;
                _timersAt = _context.Loop.Now;
            }
            else if (message.Name == "$tick") OnTick(new TickReport(data, _context.Loop.Now));
            else if (message.Name == "$cutOff") MoveIfPossible();
            else if (message.Name == "$uncertain" && data.ContainsKey("handled"))
                Acknowledge(data["handled"], data["uncertain"], "the room's server was lost");
            else if (message.Name == "$uncertain")
                ReportUncertain(WithoutRequests(data["messages"].Values.Select(one => new Message(one))), "the room's server was lost");
            else if (message.Name == "$redirect")
            {
                var moved = new RoomraftException(ErrorCodes.Unavailable, "the room has moved to another server");
                Reconnect(moved, Urls.ResolveRedirect(data["address"].StringOrNull, Link.Url));
            }
        }

        void ReceiveRecent(JsonValue recent, int size)
        {
            if (_seen.CatchUp(recent, isSpectator: Token == "")) Inbox.Receive(Message.Missed, 0);
            var messages = recent["messages"];
            foreach (var message in messages.Values)
            {
                var late = message.With("late", message["type"].StringOrNull != Message.Missed.Type);
                Receive(new Incoming { Name = "RoomMessage", Data = late, Size = size / messages.Count });
            }
        }

        void ReceiveFromRoom(JsonValue fields, int size)
        {
            if (!_seen.Add(fields)) return;
            var message = new Message(fields);
            var data = message.Data;
            switch (message.Type)
            {
                case "$response":
                    Requests.OnResponse(data);
                    break;
                case "$error":
                    Inbox.ReceiveError(new RoomraftException(data["code"].StringOrNull ?? ErrorCodes.InvalidRequest,
                        data["message"].StringOrNull));
                    break;
                case "$left":
                    var why = data["reason"].StringOrNull;
                    var reason = why == Unfilled ? RefusalReasons.Unfilled : why == Replaced ? RefusalReasons.Replaced : null;
                    var removed = new RoomraftException(ErrorCodes.Removed, why, reason);
                    // The game gets the room even without a state, for its last messages.
                    if (_hasEnded) _firstState.Resolve(true);
                    if (data["canReconnect"].IsTrue) Reconnect(removed, null);
                    else Finish(removed);
                    break;
                default:
                    Inbox.Receive(message, size);
                    break;
            }
        }

        /// <summary>Keeps the connection unless another server takes players: in an outage of all, a search would give up.</summary>
        async void MoveIfPossible()
        {
            var own = Link;
            // Behind one address, a new connection may reach another server.
            var url = _context.Addresses.Ordered().Find(other => other != own.Url) ?? own.Url;
            // So the next attempt takes another address, unless this one succeeds.
            _context.Addresses.OnFailed(url);
            Link probe = null;
            try
            {
                probe = new Link(_context, url);
                await probe.Opened;
                if ((await probe.Request("CheckServer", JsonValue.EmptyObject))["ready"].IsTrue && Link == own)
                    Reconnect(new RoomraftException(ErrorCodes.Unavailable, "the server is cut off from its cluster"), url);
            }
            catch (RoomraftException)
            {
                // The server repeats its notice.
            }
            finally
            {
                probe?.Close();
            }
        }

        void Acknowledge(JsonValue handled, JsonValue range, string cause) =>
            ReportUncertain(ToMessages(_outbox.Acknowledge(handled, range, Link)), cause);

        void ReportUncertain(Message[] uncertain, string cause)
        {
            if (uncertain.Length == 0) return;
            OnStatus(new StatusChange(Status, new RoomraftException(ErrorCodes.Unavailable, cause), uncertain, new Message[0]));
        }

        async void Reconnect(RoomraftException cause, string target)
        {
            if (_leaving != null) Finish(null);
            if (Link == null) return;
            SetStatus(RoomStatus.Reconnecting, cause, _outbox.OnClosed(_line.Disconnect()));
            try
            {
                // Spectators have no seat, and so no token.
                var call = Token != "" ? Call.Return(Token, _outbox.LastNumber, _playerData) : Call.Spectate(Id, _playerData);
                await Take(call, ReconnectTimeoutMs, target);
            }
            catch (RoomraftException error)
            {
                Finish(error);
            }
        }

        /// <summary>The error says why the seat was lost; there is none if the player left.</summary>
        void Finish(RoomraftException error)
        {
            if (Status == RoomStatus.Left) return;
            var cause = error ?? new RoomraftException(ErrorCodes.ConnectionClosed, "the player has left the room");
            _context.OwnSeats.Calls.Remove(this);
            if (_refusesRequests && _isSeated && error?.IsTemporary != false) _context.OwnSeats.LeaveLater(Token);
            if (Id != "") OnEnd?.Invoke(error);
            _firstState.Reject(cause);
            Requests.GiveUpAll(cause.Message);
            var uncertain = _outbox.OnClosed(_line.Close()).Concat(_outbox.GiveUp()).ToArray();
            SetStatus(RoomStatus.Left, error, uncertain, _outbox.Drain());
        }

        void SetStatus(RoomStatus status, RoomraftException error, string[] uncertain = null, string[] unsent = null)
        {
            Status = status;
            if (State.IsHandedOut || status == RoomStatus.Left)
                OnStatus(new StatusChange(status, error, ToMessages(uncertain), ToMessages(unsent)));
        }

        static Message[] ToMessages(string[] packets) => WithoutRequests((packets ?? new string[0]).Select(Outbox.ToMessage));

        /// <summary>Requests and steps are repeated.</summary>
        static Message[] WithoutRequests(IEnumerable<Message> messages) =>
            messages.Where(message => message.Type != Requests.RequestType && message.Type != StepInputs.StepType).ToArray();
    }
}
