namespace Roomraft.Internal
{
    using System;
    using System.Linq;

    /// <summary>A list of handlers that any thread may change, also while they are being called.</summary>
    sealed class Handlers<T> where T : class
    {
        readonly object _lock = new object();
        volatile Subscription[] _all = new Subscription[0];

        public bool IsEmpty => _all.Length == 0;

        /// <summary><paramref name="key"/> is the game's delegate.</summary>
        public IDisposable Add(Delegate key, T handler)
        {
            if (key == null) throw new ArgumentNullException(nameof(handler));
            var subscription = new Subscription { List = this, Key = key, Handler = handler };
            lock (_lock) _all = _all.Concat(new[] { subscription }).ToArray();
            return subscription;
        }

        public void Remove(Delegate key) => _all.LastOrDefault(subscription => subscription.Key.Equals(key))?.Dispose();

        public void ForEach(Action<T> call)
        {
            foreach (var subscription in _all)
            {
                if (!subscription.IsRemoved) call(subscription.Handler);
            }
        }

        sealed class Subscription : IDisposable
        {
            public Handlers<T> List;
            public Delegate Key;
            public T Handler;
            public volatile bool IsRemoved;

            public void Dispose()
            {
                IsRemoved = true;
                lock (List._lock) List._all = List._all.Where(other => other != this).ToArray();
            }
        }
    }

    /// <summary>A value that changes only during Update. A new handler gets the current value in the next one.</summary>
    sealed class Latest<T> where T : class
    {
        readonly Backlog _backlog;
        readonly Backlog.Lane _lane = Backlog.Lane.OfVersions();
        readonly Handlers<Reader> _readers = new Handlers<Reader>();
        readonly Action<Reader> _notify;
        volatile T _value;

        public Latest(Backlog backlog)
        {
            _backlog = backlog;
            _notify = Notify;
            backlog.Delivering += Notify;
        }

        /// <summary>Null before the first version.</summary>
        public T Value => _value;

        /// <summary>Sets the value during Update, or before the game has the object.</summary>
        public void Set(T value) => _value = value;

        /// <summary>Calls the handlers that have not got the value yet. Only during Update.</summary>
        public void Notify() => _readers.ForEach(_notify);

        public void Publish(T value) => _backlog.Add(_lane, () =>
        {
            Set(value);
            Notify();
        });

        /// <summary>The handler gets the value, and the one that it got before or null.</summary>
        public IDisposable Add(Delegate key, Action<T, T> handler) => _readers.Add(key, new Reader { Handler = handler });

        public void Remove(Delegate key) => _readers.Remove(key);

        void Notify(Reader reader)
        {
            if (!ReferenceEquals(reader.Seen, _value)) Call(reader, reader.Seen);
        }

        void Call(Reader reader, T previous)
        {
            reader.Seen = _value;
            _backlog.Call(() => reader.Handler(reader.Seen, previous));
        }

        sealed class Reader
        {
            public Action<T, T> Handler;
            public T Seen;
        }
    }
}
