namespace Roomraft
{
    using System;
    using System.Collections.Generic;
    using Roomraft.Internal;

    /// <summary>
    /// In a room with steps, shows a part of the state a moment late, and moves its positions smoothly from one state to the
    /// next. Use it on the thread that calls <see cref="Room.Update"/>.
    /// </summary>
    public sealed class Interpolation<T> : IDisposable
    {
        /// <summary>A game that draws nothing keeps no more than the delay and this.</summary>
        const double SpareMs = 1000;
        /// <summary>With an adaptive delay, things keep moving for so long after the newest state.</summary>
        const double BridgeMs = 80;
        /// <summary>When the delay grows, time runs at this speed instead of standing still.</summary>
        const double SpeedMin = 0.75;

        readonly Room _room;
        readonly ServerClock _clock;
        readonly Func<Room, JsonValue> _read;
        /// <summary>Oldest first, and never empty.</summary>
        readonly List<Frame> _frames = new List<Frame>();
        readonly Queue<Waiting> _waiting = new Queue<Waiting>();
        readonly ServerClock.Shown _shown = new ServerClock.Shown();
        readonly Unsmoothed _unsmoothed = new Unsmoothed();
        readonly InPlace<T> _reused = new InPlace<T>();
        /// <summary>The tick to show. Time does not go back within an era.</summary>
        double _tick = double.NegativeInfinity;
        double _advancedAt;
        int _era = -1;
        bool _isDisposed;

        /// <summary>Starts to keep what <paramref name="read"/> returns at each tick.</summary>
        public Interpolation(Room room, Func<Room, JsonValue> read)
        {
            _room = room ?? throw new ArgumentNullException(nameof(room));
            _read = read ?? throw new ArgumentNullException(nameof(read));
            _clock = room.Clock;
            _frames.Add(new Frame { Tick = _tick, Value = Read() });
            _clock.Views.Add(_shown);
            room.Ticked += Add;
        }

        /// <summary>What is smoothed between states.</summary>
        public Smoothing Smoothing { get; } = new Smoothing();

        /// <summary>How long after its arrival a state is shown. Allow two patches and the jitter. Default: 100 ms.</summary>
        public TimeSpan Delay { get; set; } = TimeSpan.FromMilliseconds(100);

        /// <summary>
        /// Whether the delay follows the network between 100 and 200 ms, instead of <see cref="Delay"/>. Things then keep moving
        /// for 80 ms when states are later still, and the room buffers more of this player's inputs. Default: false.
        /// </summary>
        public bool AutoDelay { get { return _shown.IsAuto; } set { _shown.IsAuto = value; } }

        /// <summary>
        /// Whether the player aims at what this shows. Of several, one with <see cref="AutoDelay"/> gives <c>step.seen()</c>,
        /// or else the one that was drawn last. Default: true.
        /// </summary>
        public bool IsTarget { get { return _shown.IsTarget; } set { _shown.IsTarget = value; } }

        /// <summary>
        /// Whether <see cref="Value"/> returns the same objects each time, and changes only what has moved. Do not modify them,
        /// or keep one to compare it with a later frame. Default: false, so that each frame is made of new objects.
        /// </summary>
        public bool ReuseObjects { get; set; }

        /// <summary>
        /// What to draw now. The room gets the tick of that moment with the next step, as <c>step.seen()</c>.
        /// For a large value, see <see cref="ReuseObjects"/>.
        /// </summary>
        public T Value()
        {
            var now = _clock.Now;
            _clock.OnFrame(now);
            _clock.WarnWithoutTicks();
            if (_clock.Rate == 0 && !_isDisposed) _frames[0] = new Frame { Tick = _tick, Value = Read() };
            var due = _clock.Arriving(now - DelayMs);
            if (due != null)
            {
                var least = _tick + SpeedMin * (now - _advancedAt) / _clock.TickMs;
                _tick = Math.Min(Math.Max(due.Value, least), NewestTick + (AutoDelay ? BridgeMs / _clock.TickMs : 0));
            }
            _advancedAt = now;
            _clock.OnDrawn(_shown, _tick, now);
            Release(_tick);
            var value = ValueAt(_tick);
            return ReuseObjects && !value.IsNull ? _reused.Read(value) : value.OrDefault<T>();
        }

        /// <summary>
        /// Calls the handler once, when the newest state is shown. Use it in a message handler, for effects that belong to that
        /// state. If nothing is drawn, the handler is called a second later. <see cref="Value"/> does not catch its exceptions.
        /// </summary>
        public void WhenShown(Action handler)
        {
            if (handler == null) throw new ArgumentNullException(nameof(handler));
            if (_isDisposed) return;
            _waiting.Enqueue(new Waiting { Tick = NewestTick, Handler = handler });
            Release(_tick);
        }

        /// <summary>Takes no more states, and calls no more handlers.</summary>
        public void Dispose()
        {
            _isDisposed = true;
            _room.Ticked -= Add;
            _waiting.Clear();
            _clock.Views.Remove(_shown);
        }

        double DelayMs => AutoDelay ? _clock.AdaptiveDelayMs : Delay.TotalMilliseconds;

        double NewestTick => _frames[_frames.Count - 1].Tick;

        JsonValue Read() => _read(_room) ?? JsonValue.Null;

        void Release(double tick)
        {
            while (_waiting.Count > 0 && _waiting.Peek().Tick <= tick) _waiting.Dequeue().Handler();
        }

        JsonValue ValueAt(double tick)
        {
            while (_frames.Count > 2 && _frames[1].Tick <= tick) _frames.RemoveAt(0);
            var before = _frames[0];
            if (_frames.Count == 1 || tick <= before.Tick) return before.Value;
            var after = _frames[1];
            var part = (tick - before.Tick) / (after.Tick - before.Tick);
            if (part < 1) return Smoothing.Blend(before.Value, after.Value, part);
            return part > 1 && before.IsState ? Smoothing.Blend(after.Value, before.Value, 1 - part) : after.Value;
        }

        void Add(TickReport report)
        {
            var value = Read();
            _unsmoothed.Check(value, Smoothing, _room);
            if (_clock.Era != _era)
            {
                // What is on the screen glides to the first state of the new era.
                var shown = ValueAt(_tick);
                _tick = report.Tick - DelayMs / _clock.TickMs;
                _advancedAt = _clock.Now;
                _frames.Clear();
                _frames.Add(new Frame { Tick = _tick, Value = shown });
                _era = _clock.Era;
                foreach (var waiting in _waiting) waiting.Tick = double.NegativeInfinity;
            }
            var oldest = report.Tick - (DelayMs + SpareMs) / _clock.TickMs;
            _frames.RemoveAll(frame => frame.Tick < oldest || frame.Tick >= report.Tick);
            _frames.Add(new Frame { Tick = report.Tick, Value = value, IsState = true });
            Release(oldest);
        }

        struct Frame
        {
            public double Tick;
            public JsonValue Value;
            public bool IsState;
        }

        sealed class Waiting
        {
            public double Tick;
            public Action Handler;
        }
    }
}
