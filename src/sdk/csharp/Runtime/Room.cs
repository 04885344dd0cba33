namespace Roomraft
{
    using System;
    using System.Threading;
    using System.Threading.Tasks;
    using Roomraft.Internal;

    /// <summary>
    /// A seat in a room. It reconnects by itself. Handlers run only in <see cref="Update"/>, on the thread that calls it;
    /// everything else may be used from any thread.
    /// </summary>
    public sealed class Room : IDisposable
    {
        const int NoticesMax = 1000;

        readonly Context _context;
        readonly Backlog _backlog;
        readonly Seat _seat;
        readonly RoundedIntegers _roundedIntegers = new RoundedIntegers();
        readonly Backlog.Lane _notices = new Backlog.Lane { CountMax = NoticesMax };
        readonly Handlers<Action> _rollbackHandlers = new Handlers<Action>();
        Backlog.Lane _ticks;
        ServerClock _clock;
        /// <summary>The seat may end before the caller of a join has added its handlers.</summary>
        StatusChange _unheardEnd;

        internal Room(Context context)
        {
            _context = context;
            _backlog = new Backlog(this);
            _seat = new Seat(context, _backlog);
            _seat.OnRollback = () => _backlog.Add(_notices, () =>
            {
                Interrupted?.Invoke(true);
                _rollbackHandlers.ForEach(_backlog.Call);
            });
            _seat.OnTick = report => _backlog.Add(_ticks = _ticks ?? Backlog.Lane.OfVersions(), () => _backlog.Raise(Ticked, report));
            _seat.OnStatus = change =>
            {
                _backlog.Add(_notices, () =>
                {
                    Interrupted?.Invoke(false);
                    RaiseStatus(change);
                });
                if (change.Status == RoomStatus.Left) _backlog.HasEnded = true;
            };
            _backlog.Delivering += () => RaiseStatus(Interlocked.Exchange(ref _unheardEnd, null));
        }

        /// <summary>
        /// Raised when <see cref="Status"/> has changed. It is also raised if the room's server fails while the connection
        /// stays open: the status is then still playing, and <see cref="StatusChange.Uncertain"/> lists the affected messages.
        /// The change to <see cref="RoomStatus.Left"/> waits until there is a handler.
        /// </summary>
        public event Action<StatusChange> StatusChanged;

        /// <summary>
        /// Raised with the current <see cref="State"/>, then for each new one. The second argument has the changed fields,
        /// with null for removed ones; a changed array appears whole.
        /// </summary>
        public event Action<JsonValue, JsonValue> StateChanged
        {
            add => _seat.State.Shared.Add(value,
                (state, previous) => value(state, Patches.Between(previous ?? JsonValue.Null, state)));
            remove => _seat.State.Shared.Remove(value);
        }

        /// <summary>
        /// Raised for every message of the game. The latest 1,000 are kept while there is no message handler.
        /// See also <see cref="ClientOptions.KeepMessages"/>.
        /// </summary>
        public event Action<Message> MessageReceived
        {
            add => _seat.Inbox.Add(value, value);
            remove => _seat.Inbox.Remove(value);
        }

        /// <summary>Raised for every binary message of the game.</summary>
        public event Action<byte[]> BinaryReceived
        {
            add => _seat.Inbox.Add(value, value);
            remove => _seat.Inbox.Remove(value);
        }

        /// <summary>
        /// Raised when the room rejects a message, or a limit is exceeded. Without a handler, the error is logged.
        /// </summary>
        public event Action<RoomraftException> ErrorReceived
        {
            add => _seat.Inbox.ErrorHandlers.Add(value, value);
            remove => _seat.Inbox.ErrorHandlers.Remove(value);
        }

        /// <summary>
        /// Raised when the room has lost its server and continues from a copy or snapshot: what happened since then is
        /// undone, and the next state shows that. Discard predictions and buffered states here.
        /// </summary>
        public event Action RolledBack
        {
            add => _rollbackHandlers.Add(value, value);
            remove => _rollbackHandlers.Remove(value);
        }

        /// <summary>In a room with steps: <see cref="State"/> and <see cref="Own"/> are those of this tick.</summary>
        internal event Action<TickReport> Ticked;

        /// <summary>The connection or the room's server was lost, or the player is back. True for a rollback.</summary>
        internal event Action<bool> Interrupted;

        /// <summary>The time of a room with steps. It follows the room from the first use on.</summary>
        public ServerClock Clock => _clock = _clock ?? new ServerClock(this, _context.Loop);

        /// <summary>The room's id, for others to join.</summary>
        public string Id => _seat.Id;

        /// <summary>The player's id, which stays the same across reconnects.</summary>
        public string PlayerId => _seat.PlayerId;

        /// <summary>
        /// The session token for <see cref="Client.ReconnectAsync"/>. Keep it secret: it gives access to the seat.
        /// </summary>
        public string Token => _seat.Token;

        /// <summary>The player's team, counted from 0, if the room comes from <see cref="Client.FindMatchAsync"/>.</summary>
        public int? Team { get; internal set; }

        /// <summary>The status right now, which may be ahead of <see cref="StatusChanged"/>.</summary>
        public RoomStatus Status => _seat.Status;

        /// <summary>The URL of the current connection; empty while there is none.</summary>
        public string Address => _seat.Link?.Url ?? "";

        /// <summary>The last completed round trip, measured at least every 5 s; null before the first.</summary>
        public TimeSpan? Ping => _context.Loop.Run(() =>
            _seat.Link?.Heartbeat.PingMs == null
                ? (TimeSpan?)null : TimeSpan.FromMilliseconds(_seat.Link.Heartbeat.PingMs.Value));

        internal double? ClockPingMs => _context.Loop.Run(() => _seat.Link?.Heartbeat.ClockPingMs);

        /// <summary>
        /// The state that all players see, as of the join or the last <see cref="Update"/>. JSON null if there is none.
        /// </summary>
        public JsonValue State => _seat.State.Shared.Value ?? JsonValue.Null;

        /// <summary>
        /// The state that only this player sees, of the same moment as <see cref="State"/>. JSON null if there is none.
        /// </summary>
        public JsonValue Own => _seat.State.Own.Value ?? JsonValue.Null;

        /// <summary>
        /// The time until a timer of the room fires; null if it is not set, or not among the room's <c>SHOWN_TIMERS</c>. It
        /// counts down without messages, so call it in every frame.
        /// </summary>
        public TimeSpan? TimeLeft(string name)
        {
            if (name == null) throw new ArgumentNullException(nameof(name));
            return _context.Loop.Run(() => _seat.TimeLeft(name));
        }

        /// <summary>
        /// Applies what has arrived and calls the handlers. Call it in every frame. The player keeps its seat without it, but
        /// only the latest 10,000 messages or 8 MiB and the latest 32 states are kept.
        /// </summary>
        /// <exception cref="AggregateException">Handlers have thrown. All others have run.</exception>
        public void Update() => _context.Update(_backlog);

        /// <summary>
        /// Calls the handler with the current state, then with each new one. Dispose of the result to stop that.
        /// For a large state, see <see cref="ClientOptions.ReuseStateObjects"/>.
        /// </summary>
        public IDisposable OnState<T>(Action<T> handler)
        {
            var read = StateReader<T>();
            return _seat.State.Shared.Add(handler, (state, _) => handler(read(state)));
        }

        /// <summary>
        /// Like <see cref="OnState{T}"/>, for <see cref="Own"/>. The handler gets the default value when that is gone.
        /// </summary>
        public IDisposable OnOwn<T>(Action<T> handler)
        {
            var read = StateReader<T>();
            return _seat.State.Own.Add(handler,
                (own, _) => handler(own.IsNull && typeof(T) != typeof(JsonValue) ? default(T) : read(own)));
        }

        /// <summary>
        /// Calls the handler with the data of each message of this type, or of every message for <c>"*"</c>;
        /// <see cref="MessageReceived"/> also gives the type, and whether it is late. Dispose of the result to stop that.
        /// Each message arrives once and in order, also across reconnects, or else the type <c>"$missed"</c> comes first.
        /// </summary>
        public IDisposable OnMessage<T>(string type, Action<T> handler)
        {
            if (type == null) throw new ArgumentNullException(nameof(type));
            if (type == "$state" || type == "$own" || type == "$error" || type == "$left")
                throw new ArgumentException($"{type} is not a message here: use OnState, OnOwn, ErrorReceived or StatusChanged");
            return _seat.Inbox.Add<Message>(handler, message =>
            {
                if (type == "*" || message.Type == type) handler(message.Data.As<T>());
            });
        }

        /// <summary>Like <see cref="OnMessage{T}"/>, with the data as it is.</summary>
        public IDisposable OnMessage(string type, Action<JsonValue> handler) => OnMessage<JsonValue>(type, handler);

        /// <summary>
        /// Sends a message. The room handles it once and in order, also across reconnects, unless <see cref="StatusChanged"/>
        /// gives it back. While reconnecting, up to 200 messages and 64 KiB are queued.
        /// </summary>
        /// <returns>False if the player has left, or a limit is exceeded, which <see cref="ErrorReceived"/> names.</returns>
        /// <exception cref="ArgumentException">JSON cannot express the data.</exception>
        public bool Send(string type, object data = null)
        {
            var packet = Link.RoomMessage(ToMessage(type, data));
            return _context.Loop.Run(() => _seat.Send(packet, type));
        }

        /// <summary>
        /// Sends a request and returns the room's answer. It is repeated across reconnects and moves, and handled once. The
        /// task does not wait for <see cref="Update"/>, so <see cref="State"/> may show the effect only after the next one.
        /// </summary>
        /// <exception cref="RoomraftException">
        /// <see cref="ErrorCodes.Refused"/>: the room has refused it. <see cref="ErrorCodes.Timeout"/>: it may or may not have
        /// been handled, as after a cancellation. Any other code: it was not handled.
        /// </exception>
        public Task<T> RequestAsync<T>(
            string type, object data = null, TimeSpan? timeout = null,
            CancellationToken cancellationToken = default(CancellationToken))
        {
            if (timeout <= TimeSpan.Zero) throw new ArgumentOutOfRangeException(nameof(timeout), "the timeout must be positive");
            var message = ToMessage(type, data);
            Requests.Request request = null;
            Func<Task<T>> ask = async () =>
            {
                request = _seat.Request(message, timeout?.TotalMilliseconds ?? _context.TimeoutMs);
                return (await request.Answer.Task).As<T>();
            };
            return _context.Call(ask, () => _seat.Requests.GiveUp(request, "it was cancelled"), cancellationToken);
        }

        /// <summary>Like <see cref="RequestAsync{T}"/>, with the answer as it is.</summary>
        public Task<JsonValue> RequestAsync(
            string type, object data = null, TimeSpan? timeout = null,
            CancellationToken cancellationToken = default(CancellationToken)) =>
            RequestAsync<JsonValue>(type, data, timeout, cancellationToken);

        /// <summary>
        /// Leaves the room once the open requests are answered or have timed out; new ones are refused. It never fails:
        /// without a connection, the client goes on trying to tell the room for a minute.
        /// </summary>
        public Task LeaveAsync() => _context.Call(_seat.LeaveAfterRequests, null, CancellationToken.None);

        /// <summary>Leaves the room without waiting, not even for open requests, and calls no more handlers.</summary>
        public void Dispose()
        {
            _backlog.Mute();
            _context.Loop.Post(() => _seat.Leave());
        }

        internal static Task<Room> Enter(Context context, Call call, CancellationToken cancellation, bool mayBeMatch = false)
        {
            context.ThrowIfDisposed();
            var room = new Room(context);
            if (mayBeMatch) room.OnEnd = _ => context.PastMatches.Add(room.Id);
            return context.Call(() => room.Enter(call, call.Key), room.Abandon, cancellation);
        }

        internal Action<RoomraftException> OnEnd
        {
            set => _seat.OnEnd = value;
        }

        internal JsonValue ToJson(object value) => _context.ToJson(value, _seat.IsScript);

        internal void Log(string message) => _context.Log(message);

        internal void SendStep(JsonValue data) => _context.Loop.Post(() => _seat.LinkToRoom?.SendStep(data));

        internal void Abandon() => _seat.Abandon();

        internal async Task<Room> Enter(Call call, string key)
        {
            await _seat.Enter(call, key);
            _context.Register(_backlog);
            return this;
        }

        void RaiseStatus(StatusChange change)
        {
            var handlers = StatusChanged;
            if (handlers == null && change?.Status == RoomStatus.Left) _unheardEnd = change;
            else if (change != null) _backlog.Raise(handlers, change);
        }

        Func<JsonValue, T> StateReader<T>()
        {
            Func<JsonValue, T> read = state => state.As<T>();
            if (_context.Options.ReuseStateObjects) read = new InPlace<T>().Read;
            return state => _roundedIntegers.Read(state, read, _context);
        }

        JsonValue ToMessage(string type, object data) =>
            Message.ToJson(type ?? throw new ArgumentNullException(nameof(type)), ToJson(data));
    }
}
