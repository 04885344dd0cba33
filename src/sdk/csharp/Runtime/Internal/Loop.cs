namespace Roomraft.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Diagnostics;
    using System.Linq;
    using System.Threading;
    using System.Threading.Tasks;

    /// <summary>
    /// Runs the protocol of one client, one step at a time. It has no thread: whoever posts a step runs it, under a lock.
    /// It is the synchronization context of those steps, so their awaits never need the thread pool, which web builds lack.
    /// </summary>
    sealed class Loop : SynchronizationContext
    {
        const double CountdownStepMs = 1000;

        readonly object _lock = new object();
        readonly Queue<Action> _steps = new Queue<Action>();
        readonly Queue<Action> _forUpdate = new Queue<Action>();
        readonly List<Alarm> _alarms = new List<Alarm>();
        readonly Func<double> _clock;
        readonly Action<string> _log;
        /// <summary>Null without threads: then only <see cref="Poll"/> rings alarms.</summary>
        readonly Timer _timer;
        double _timerAt = double.PositiveInfinity;
        SynchronizationContext _callersContext;
        bool _isRunning;

        public Loop(bool useThreads, Func<double> clock, Action<string> log)
        {
            var stopwatch = Stopwatch.StartNew();
            _clock = clock ?? (() => stopwatch.Elapsed.TotalMilliseconds);
            _log = log;
            if (useThreads) _timer = new Timer(_ => Post(OnTimer), null, Timeout.Infinite, Timeout.Infinite);
        }

        /// <summary>Milliseconds from an arbitrary start.</summary>
        public double Now => _clock();

        public override void Post(SendOrPostCallback callback, object state) => Post(() => callback(state));

        public override SynchronizationContext CreateCopy() => this;

        /// <summary>From outside, runs the step before it returns. From a step, runs it afterwards.</summary>
        public void Post(Action step)
        {
            lock (_lock)
            {
                _steps.Enqueue(step);
                if (!_isRunning) RunSteps();
            }
        }

        /// <summary>Runs a step for the game, and returns its result.</summary>
        public T Run<T>(Func<T> step)
        {
            var result = default(T);
            Post(() => result = step());
            return result;
        }

        /// <summary>Runs the game's code without the lock: on the thread pool, or else in the next <see cref="Poll"/>.</summary>
        public void Outside(Action action)
        {
            if (_timer != null) ThreadPool.QueueUserWorkItem(_ => action());
            else _forUpdate.Enqueue(action);
        }

        /// <summary>Calls a transport, whose own awaits must not come back to this loop.</summary>
        public void InCallersContext(Action action)
        {
            SetSynchronizationContext(_callersContext);
            try
            {
                action();
            }
            finally
            {
                SetSynchronizationContext(this);
            }
        }

        /// <summary>Does the work of the timer and the thread pool where there are none.</summary>
        public void Poll()
        {
            if (_timer != null) return;
            Post(RingAlarms);
            Action action;
            while ((action = Run(() => _forUpdate.Count > 0 ? _forUpdate.Dequeue() : null)) != null) action();
        }

        public Alarm After(double delayMs, Action ring)
        {
            var alarm = new Alarm(_alarms) { At = Now + delayMs, Ring = ring };
            _alarms.Add(alarm);
            return alarm;
        }

        public Task Delay(double delayMs)
        {
            var pause = new Promise<bool>(this);
            After(delayMs, () => pause.Resolve(true));
            return pause.Task;
        }

        /// <summary>A timeout that counts in steps, so that a suspended device or a paused game does not use it up.</summary>
        public Alarm Countdown(double remainingMs, Action expire, Func<bool> isPaused = null)
        {
            var alarm = After(Math.Min(remainingMs, CountdownStepMs), null);
            alarm.Ring = () =>
            {
                if (isPaused == null || !isPaused()) remainingMs -= CountdownStepMs;
                if (remainingMs <= 0)
                {
                    expire();
                    return;
                }
                alarm.At = Now + Math.Min(remainingMs, CountdownStepMs);
                _alarms.Add(alarm);
            };
            return alarm;
        }

        void RunSteps()
        {
            _isRunning = true;
            _callersContext = Current;
            SetSynchronizationContext(this);
            while (_steps.Count > 0)
            {
                try
                {
                    _steps.Dequeue()();
                }
                catch (Exception error)
                {
                    // On a thread of the pool, it would end the game.
                    Outside(() => _log($"internal error: {error}"));
                }
            }
            SetSynchronizationContext(_callersContext);
            _isRunning = false;
            if (_timer != null) SetTimer();
        }

        void SetTimer()
        {
            var next = _timerAt;
            foreach (var alarm in _alarms) next = Math.Min(next, alarm.At);
            if (next == _timerAt) return;
            _timerAt = next;
            _timer.Change((int)Math.Max(Math.Ceiling(next - Now), 1), Timeout.Infinite);
        }

        void OnTimer()
        {
            _timerAt = double.PositiveInfinity;
            RingAlarms();
        }

        void RingAlarms()
        {
            var now = Now;
            if (!_alarms.Exists(alarm => alarm.At <= now)) return;
            foreach (var alarm in _alarms.Where(each => each.At <= now).OrderBy(each => each.At))
            {
                Post(() =>
                {
                    if (_alarms.Remove(alarm)) alarm.Ring();
                });
            }
        }
    }

    /// <summary>A step that is due later. Disposing of it cancels it.</summary>
    sealed class Alarm : IDisposable
    {
        public double At;
        public Action Ring;
        readonly List<Alarm> _pending;

        public Alarm(List<Alarm> pending)
        {
            _pending = pending;
        }

        public void Dispose() => _pending.Remove(this);
    }

    /// <summary>
    /// A result inside the loop. Whoever awaits it continues after the step that settles it, not in the middle.
    /// </summary>
    sealed class Promise<T>
    {
        readonly Loop _loop;
        readonly TaskCompletionSource<T> _source = new TaskCompletionSource<T>();

        public Promise(Loop loop)
        {
            _loop = loop;
        }

        public Task<T> Task => _source.Task;

        public void Resolve(T value) => _loop.Post(() => _source.TrySetResult(value));

        // Reading the exception marks it as observed: nobody may be waiting any more.
        public void Reject(Exception error) =>
            _loop.Post(() => GC.KeepAlive(_source.TrySetException(error) ? Task.Exception : null));
    }
}
