namespace Roomraft
{
    using System;
    using System.Collections.Generic;
    using System.Linq;
    using System.Threading;
    using System.Threading.Tasks;
    using Roomraft.Internal;

    // The parts, from the top:
    //   Client, Room, RoomWatcher    the API, for any thread
    //   Backlog, Inbox, Latest       what waits for Update
    //   Context, Loop                run all of the following, one step at a time
    //   Seat, Ticket                 a seat or a place in a queue, with RoomState, Outbox, SeenMessages and Requests
    //   Line                         replaces a lost connection
    //   Search, AddressBook          retry a call at one server after another, and follow redirects
    //   Connector, Link, Heartbeat   open and run one connection, on an ITransport

    /// <summary>
    /// Finds and joins rooms in one cluster. Each room has its own connection. All calls retry temporary failures at every
    /// address until <see cref="ClientOptions.Timeout"/> has passed, and fail with a <see cref="RoomraftException"/>.
    /// </summary>
    public sealed class Client : IDisposable
    {
        readonly Context _context;

        /// <summary>
        /// Takes a URL (<c>wss://play.example.com/game</c>) or a host (<c>example.com:3000</c>), which gets <c>ws:</c>. One is
        /// enough: the client learns the public addresses of a few other servers with each join.
        /// </summary>
        /// <exception cref="ArgumentException">The address or an option is invalid.</exception>
        public Client(string address, ClientOptions options = null) : this(new[] { address }, options)
        {
        }

        /// <summary>Takes the addresses of several servers of one cluster.</summary>
        /// <exception cref="ArgumentException">There is none, or an address or an option is invalid.</exception>
        public Client(IEnumerable<string> addresses, ClientOptions options = null)
        {
            var urls = (addresses ?? new string[0]).Select(Urls.Resolve).ToArray();
            if (urls.Length == 0)
                throw new ArgumentException("a Client needs the address of a server, such as wss://play.example.com");
            _context = new Context(urls, (options ?? new ClientOptions()).Checked());
        }

        /// <summary>Joins an open room of this type, or creates one.</summary>
        public Task<Room> JoinOrCreateAsync(
            string roomType, JoinOptions options = null, CancellationToken cancellationToken = default(CancellationToken)) =>
            JoinByType(Input("roomType", roomType), options, cancellationToken);

        /// <summary>Creates a room of this type and joins it, even if others are open. It is listed unless it is private.</summary>
        public Task<Room> CreateAsync(
            string roomType, JoinOptions options = null, CancellationToken cancellationToken = default(CancellationToken)) =>
            JoinByType(Input("create", roomType ?? throw new ArgumentNullException(nameof(roomType))), options, cancellationToken);

        /// <summary>
        /// Joins a room by id. Fails with <see cref="ErrorCodes.NotFound"/> if it does not exist, is full or is locked.
        /// </summary>
        public Task<Room> JoinAsync(
            string roomId, object playerData = null, CancellationToken cancellationToken = default(CancellationToken))
        {
            return Join(Input("roomId", roomId), playerData, "second", cancellationToken);
        }

        /// <summary>
        /// Joins the named room of a type with this key, and creates it if there is none. The key is any text of 1 to 72 bytes.
        /// Fails with <see cref="ErrorCodes.InvalidRequest"/> if the game does not let this player create it.
        /// </summary>
        public Task<Room> JoinNamedAsync(
            string roomType, string key, object playerData = null, CancellationToken cancellationToken = default(CancellationToken))
        {
            if (key == null) throw new ArgumentNullException(nameof(key));
            return Join(Input("roomType", roomType).With("roomKey", key), playerData, "third", cancellationToken);
        }

        /// <summary>Joins as a spectator, who takes no seat and receives the state and broadcasts.</summary>
        public Task<Room> SpectateAsync(string roomId, CancellationToken cancellationToken = default(CancellationToken)) =>
            SpectateAsync(roomId, null, cancellationToken);

        /// <summary>Joins as a spectator, with data for the room's check of joins, such as a password.</summary>
        public Task<Room> SpectateAsync(
            string roomId, object playerData, CancellationToken cancellationToken = default(CancellationToken))
        {
            return Join(Input("roomId", roomId).With("watch", true), playerData, "second", cancellationToken);
        }

        /// <summary>Resumes a session with its <see cref="Room.Token"/>, or takes a reserved seat. Logs in first if it can.</summary>
        public Task<Room> ReconnectAsync(string token, CancellationToken cancellationToken = default(CancellationToken)) =>
            Room.Enter(_context, Call.Reconnect(token ?? throw new ArgumentNullException(nameof(token))),
                cancellationToken, mayBeMatch: true);

        /// <summary>
        /// Waits in a queue, without a time limit, and joins the match. Cancel it to leave the queue. The player keeps its
        /// waiting time if a server is lost.
        /// </summary>
        public Task<Room> FindMatchAsync(
            string queue, MatchOptions options = null, CancellationToken cancellationToken = default(CancellationToken))
        {
            _context.ThrowIfDisposed();
            var call = new FindMatchCall(_context, Input("queue", queue), options ?? new MatchOptions());
            return _context.Call(call.Start, call.Cancel, cancellationToken);
        }

        /// <summary>Lists the rooms of all servers, oldest first. A long list takes several requests.</summary>
        public Task<IReadOnlyList<RoomInfo>> ListRoomsAsync(
            RoomQuery query = null, int? limit = null, int offset = 0,
            CancellationToken cancellationToken = default(CancellationToken))
        {
            var input = (query ?? new RoomQuery()).ToJson(_context);
            return Query(ask => ListPages(ask, input, limit, offset), cancellationToken);
        }

        /// <summary>Gets the list of matching rooms, and keeps it current.</summary>
        public Task<RoomWatcher> WatchRoomsAsync(
            RoomQuery query = null, CancellationToken cancellationToken = default(CancellationToken)) =>
            RoomWatcher.Start(_context, (query ?? new RoomQuery()).ToJson(_context), cancellationToken);

        /// <summary>Describes one room. Fails with <see cref="ErrorCodes.NotFound"/> if it does not exist.</summary>
        public Task<RoomInfo> GetRoomInfoAsync(string roomId, CancellationToken cancellationToken = default(CancellationToken))
        {
            var call = new Call("GetRoomInfo", Input("roomId", roomId).With("reasons", true));
            return Query(async ask => new RoomInfo(await ask(call)), cancellationToken);
        }

        /// <summary>Calls Update of everything that this client has made.</summary>
        /// <exception cref="AggregateException">Handlers have thrown. All others have run.</exception>
        public void Update() => _context.Update();

        /// <summary>Tests the connections now and ends backoffs. Call it when the app resumes or the network changes.</summary>
        public void CheckConnections() => _context.Wake();

        /// <summary>Cancels all calls and leaves all rooms, without waiting.</summary>
        public void Dispose() => _context.Dispose();

        static JsonValue Input(string name, string value) =>
            JsonValue.EmptyObject.With(name, value ?? throw new ArgumentNullException(name));

        Task<Room> JoinByType(JsonValue target, JoinOptions options, CancellationToken cancellation)
        {
            var input = target
                .WithAll(_context.JoinData(options?.PlayerData, options?.Options))
                .With("metadata", _context.Attributes(options?.Metadata))
                .With("private", options?.Private == true ? JsonValue.True : null);
            return Room.Enter(_context, Call.Join(input), cancellation);
        }

        Task<Room> Join(JsonValue input, object playerData, string position, CancellationToken cancellation)
        {
            if (playerData is JoinOptions || playerData is CancellationToken)
                throw new ArgumentException($"the {position} argument is the player's data, not a {playerData.GetType().Name}");
            return Room.Enter(_context, Call.Join(input.WithAll(_context.JoinData(playerData))), cancellation);
        }

        /// <summary>Runs calls that need no lasting connection.</summary>
        Task<T> Query<T>(Func<Func<Call, Task<JsonValue>>, Task<T>> run, CancellationToken cancellation)
        {
            _context.ThrowIfDisposed();
            Search search = null;
            Func<Call, Task<JsonValue>> ask = async call =>
            {
                search = new Search(_context);
                var response = await search.Run(call, _context.Addresses.Ordered(), _context.TimeoutMs);
                search.Link.Close();
                return response;
            };
            return _context.Call(() => run(ask), () => search.Stop(), cancellation);
        }

        static async Task<IReadOnlyList<RoomInfo>> ListPages(
            Func<Call, Task<JsonValue>> ask, JsonValue query, int? limit, int? offset)
        {
            var rooms = new List<RoomInfo>();
            // A room can move to the next page between two requests.
            var ids = new HashSet<string>();
            do
            {
                var page = await ask(new Call("ListRooms", query.With("offset", offset).With("limit", limit - rooms.Count)));
                rooms.AddRange(page["rooms"].Values.Select(room => new RoomInfo(room)).Where(room => ids.Add(room.RoomId)));
                offset = page["nextOffset"].As<int?>();
            }
            while (offset != null && (limit == null || rooms.Count < limit));
            return rooms;
        }
    }
}
