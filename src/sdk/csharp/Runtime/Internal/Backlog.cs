namespace Roomraft.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Threading;

    /// <summary>
    /// Events on their way from the loop to the game's Update, in order. Each is in a lane, which bounds its kind.
    /// </summary>
    sealed class Backlog
    {
        public readonly IDisposable Owner;
        /// <summary>Whether no more events will be added.</summary>
        public volatile bool HasEnded;
        /// <summary>Raised at the start of each Update.</summary>
        public event Action Delivering;

        readonly LinkedList<Entry> _entries = new LinkedList<Entry>();
        List<Exception> _errors;
        int _isDelivering;
        volatile bool _isMuted;

        public Backlog(IDisposable owner)
        {
            Owner = owner;
        }

        public bool IsEmpty => Count == 0;

        int Count
        {
            get
            {
                lock (_entries) return _entries.Count;
            }
        }

        public void Add(Lane lane, Action deliver, long bytes = 0, bool isMessage = false)
        {
            lock (_entries)
            {
                if (_isMuted) return;
                var entry = new Entry { Lane = lane, Deliver = deliver, Bytes = bytes, IsMessage = isMessage };
                lane.Entries.Enqueue(_entries.AddLast(entry));
                lane.Bytes += bytes;
                while (lane.Entries.Count > 1 && (lane.Entries.Count > lane.CountMax || lane.Bytes > lane.BytesMax))
                    DropOldest(lane);
            }
        }

        /// <summary>Drops all events, now and later.</summary>
        public void Mute()
        {
            _isMuted = HasEnded = true;
            lock (_entries)
            {
                while (_entries.Count > 0) Remove(_entries.First.Value.Lane);
            }
        }

        /// <summary>Delivers the events that are waiting now, and collects what handlers throw.</summary>
        public void Deliver(ref List<Exception> errors)
        {
            if (Interlocked.Exchange(ref _isDelivering, 1) == 1) return;
            _errors = errors;
            Call(Delivering);
            for (var count = Count; count > 0; count--) Call(TakeFirst());
            errors = _errors;
            _errors = null;
            Volatile.Write(ref _isDelivering, 0);
        }

        /// <summary>Calls a handler. An exception does not keep the others from running.</summary>
        public void Call(Action handler)
        {
            try
            {
                if (!_isMuted) handler?.Invoke();
            }
            catch (Exception error)
            {
                (_errors = _errors ?? new List<Exception>()).Add(error);
            }
        }

        public void Raise<T>(Action<T> handlers, T value)
        {
            if (handlers == null) return;
            foreach (Action<T> handler in handlers.GetInvocationList()) Call(() => handler(value));
        }

        Action TakeFirst()
        {
            lock (_entries) return _entries.Count > 0 ? Remove(_entries.First.Value.Lane).Deliver : null;
        }

        void DropOldest(Lane lane)
        {
            if (lane.IsVersions)
            {
                // A message may refer to the state before it, so the next state takes the place of the dropped one.
                var oldest = lane.Entries.Dequeue();
                var next = lane.Entries.Peek();
                _entries.Remove(next);
                _entries.AddAfter(oldest, next);
                _entries.Remove(oldest);
                return;
            }
            if (Remove(lane).IsMessage) Interlocked.Increment(ref lane.DroppedMessageCount);
            Interlocked.Increment(ref lane.DroppedCount);
        }

        Entry Remove(Lane lane)
        {
            var oldest = lane.Entries.Dequeue();
            _entries.Remove(oldest);
            lane.Bytes -= oldest.Value.Bytes;
            return oldest.Value;
        }

        public sealed class Entry
        {
            public Lane Lane;
            public Action Deliver;
            public long Bytes;
            public bool IsMessage;
        }

        public sealed class Lane
        {
            public readonly Queue<LinkedListNode<Entry>> Entries = new Queue<LinkedListNode<Entry>>();
            public int CountMax;
            public long BytesMax = long.MaxValue;
            /// <summary>Whether each event replaces the one before.</summary>
            public bool IsVersions;
            public long Bytes;
            public int DroppedCount;
            public int DroppedMessageCount;

            /// <summary>At most 32 versions wait for Update. Beyond that, the oldest are skipped.</summary>
            public static Lane OfVersions() => new Lane { CountMax = 32, IsVersions = true };
        }
    }
}
