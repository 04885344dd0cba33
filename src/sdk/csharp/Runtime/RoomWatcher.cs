namespace Roomraft
{
    using System;
    using System.Collections.Generic;
    using System.Linq;
    using System.Threading;
    using System.Threading.Tasks;
    using Roomraft.Internal;

    /// <summary>A list of rooms that stays current, through any server, until it is disposed of.</summary>
    public sealed class RoomWatcher : IDisposable
    {
        const double RefusalPauseMs = 2000;

        readonly Context _context;
        readonly Call _call;
        readonly Line _line;
        readonly Backlog _backlog;
        readonly Latest<IReadOnlyList<RoomInfo>> _published;
        readonly Promise<RoomWatcher> _firstList;
        RoomInfo[] _rooms;

        RoomWatcher(Context context, Call call)
        {
            _context = context;
            _call = call;
            _line = new Line(context, Receive, _ => Reconnect());
            _backlog = new Backlog(this);
            _published = new Latest<IReadOnlyList<RoomInfo>>(_backlog);
            _firstList = new Promise<RoomWatcher>(context.Loop);
        }

        /// <summary>Raised in <see cref="Update"/> with the current list, then with each new one.</summary>
        public event Action<IReadOnlyList<RoomInfo>> Changed
        {
            add => _published.Add(value, (rooms, _) => value(rooms));
            remove => _published.Remove(value);
        }

        /// <summary>The oldest 1,000 matching rooms, as of the last <see cref="Update"/>.</summary>
        public IReadOnlyList<RoomInfo> Rooms => _published.Value;

        /// <summary>Applies what has arrived and calls the handlers. <see cref="Client.Update"/> does that too.</summary>
        public void Update() => _context.Update(_backlog);

        /// <summary>Stops watching.</summary>
        public void Dispose()
        {
            _backlog.Mute();
            _context.Loop.Post(() => End(new RoomraftException(ErrorCodes.ConnectionClosed, "the watcher was disposed of")));
        }

        internal static Task<RoomWatcher> Start(Context context, JsonValue query, CancellationToken cancellation)
        {
            context.ThrowIfDisposed();
            var watcher = new RoomWatcher(context, new Call("WatchRooms", query.With("addresses", true)));
            return context.Call(watcher.AwaitFirstList, watcher.Dispose, cancellation);
        }

        async Task<RoomWatcher> AwaitFirstList()
        {
            await _line.Connect(_call, _context.TimeoutMs);
            _line.Listen();
            Action expire = () => End(RoomraftException.Timeout("the server did not send the list", _context.TimeoutMs));
            using (_context.Loop.Countdown(_context.TimeoutMs, expire, () => _line.Link?.IsTransferring == true))
                await _firstList.Task;
            _context.Register(_backlog);
            return this;
        }

        async void Reconnect()
        {
            _line.Disconnect();
            for (var isReported = false; !_line.IsClosed; isReported = true)
            {
                try
                {
                    await _line.Connect(_call, double.PositiveInfinity);
                    _line.Listen();
                    return;
                }
                catch (RoomraftException error)
                {
                    if (_line.IsClosed) return;
                    if (!isReported) _context.Loop.Outside(() => _context.Log($"the list of rooms is outdated: {error.Message}"));
                }
                // A refusal may pass too: while a cluster restarts, no server serves the room type.
                await _context.Loop.Delay(RefusalPauseMs);
            }
        }

        void Receive(Incoming message)
        {
            if (message.Name != "$rooms") return;
            if (message.Data["stale"].IsTrue)
            {
                _line.Link.Close("the server has stopped updating the list");
                return;
            }
            var isFirst = _rooms == null;
            _rooms = Updated(isFirst || message.Data["whole"].IsTrue ? new RoomInfo[0] : _rooms, message.Data);
            if (!isFirst)
            {
                _published.Publish(_rooms);
                return;
            }
            _published.Set(_rooms);
            _firstList.Resolve(this);
        }

        /// <summary>Changed rooms keep their place, and new ones are appended, unless the server gives their positions.</summary>
        static RoomInfo[] Updated(RoomInfo[] rooms, JsonValue changes)
        {
            var removed = new HashSet<string>(changes["removed"].Values.Select(id => id.StringOrNull));
            var changed = changes["rooms"].Values.Select(room => new RoomInfo(room)).ToArray();
            var all = rooms.Where(room => !removed.Contains(room.RoomId)).Concat(changed);
            var updated = all.GroupBy(room => room.RoomId).Select(versions => versions.Last());
            var positions = changes["positions"];
            if (positions.Count == 0) return updated.ToArray();
            var ordered = updated.Except(changed).ToList();
            for (var index = 0; index < changed.Length; index++) ordered.Insert((int)positions[index].Number, changed[index]);
            return ordered.ToArray();
        }

        void End(RoomraftException error)
        {
            _line.Close();
            _firstList.Reject(error);
        }
    }
}
