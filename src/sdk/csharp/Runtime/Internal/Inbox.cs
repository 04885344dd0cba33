namespace Roomraft.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Threading;

    /// <summary>Delivers a room's messages to the game's handlers during Update.</summary>
    sealed class Inbox
    {
        const int WaitingMax = 10000;
        const int WaitingMibMax = 8;
        /// <summary>How many delivered messages are kept until the first handler is added.</summary>
        const int EarlyMax = 1000;

        public readonly Handlers<Action<RoomraftException>> ErrorHandlers = new Handlers<Action<RoomraftException>>();

        readonly Context _context;
        readonly Backlog _backlog;
        readonly Backlog.Lane _lane = new Backlog.Lane { CountMax = WaitingMax, BytesMax = WaitingMibMax << 20 };
        /// <summary>Each gets a <see cref="Message"/> or a byte array.</summary>
        readonly Handlers<Action<object>> _handlers = new Handlers<Action<object>>();
        Queue<KeyValuePair<object, int>> _early = new Queue<KeyValuePair<object, int>>();
        long _earlyBytes;
        int _earlyDroppedCount;

        public Inbox(Context context, Backlog backlog)
        {
            _context = context;
            _backlog = backlog;
            backlog.Delivering += CatchUp;
        }

        public IDisposable Add<T>(Delegate key, Action<T> handler) where T : class => _handlers.Add(key, received =>
        {
            if (received is T wanted) handler(wanted);
        });

        public void Remove(Delegate key) => _handlers.Remove(key);

        public void Receive(object message, int bytes) => _backlog.Add(_lane, () =>
        {
            if (Interlocked.Exchange(ref _lane.DroppedMessageCount, 0) > 0) Deliver(Message.Missed, 0);
            Deliver(message, bytes);
        }, bytes, isMessage: true);

        public void ReceiveError(RoomraftException error) => _backlog.Add(_lane, () => Report(error), error.Message.Length);

        void Deliver(object message, int bytes)
        {
            if (!_handlers.IsEmpty) DeliverEarly();
            else if (_early == null && _context.Options.KeepMessages) _early = new Queue<KeyValuePair<object, int>>();
            if (_early == null)
            {
                _handlers.ForEach(handler => _backlog.Call(() => handler(message)));
                return;
            }
            _early.Enqueue(new KeyValuePair<object, int>(message, bytes));
            for (_earlyBytes += bytes; _early.Count > EarlyMax || _earlyBytes > _lane.BytesMax; _earlyDroppedCount++)
                _earlyBytes -= _early.Dequeue().Value;
        }

        void CatchUp()
        {
            if (!_handlers.IsEmpty) DeliverEarly();
            var dropped = Interlocked.Exchange(ref _lane.DroppedCount, 0);
            if (dropped > 0)
                ReportDropped(dropped, $"{WaitingMax} messages or {WaitingMibMax} MiB are kept between two calls of Update");
        }

        void DeliverEarly()
        {
            var early = _early;
            if (early == null) return;
            _early = null;
            var hasMissed = _earlyDroppedCount > 0;
            if (hasMissed) ReportDropped(_earlyDroppedCount, $"{EarlyMax} are kept until a handler is added");
            _earlyBytes = _earlyDroppedCount = 0;
            if (hasMissed) Deliver(Message.Missed, 0);
            foreach (var message in early) Deliver(message.Key, message.Value);
        }

        void ReportDropped(int count, string limit) =>
            Report(new RoomraftException(ErrorCodes.RateLimited, $"dropped the oldest {count} messages: only {limit}"));

        void Report(RoomraftException error)
        {
            if (ErrorHandlers.IsEmpty) _context.Log(error.Message);
            ErrorHandlers.ForEach(handler => _backlog.Call(() => handler(error)));
        }
    }
}
