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

        readonly Room _room;
        readonly ServerClock _clock;
        readonly Func<Room, JsonValue> _read;
        /// <summary>Oldest first, and never empty.</summary>
        readonly List<Frame> _frames = new List<Frame>();
        /// <summary>The tick that was shown last. Time does not go back within an era.</summary>
        double _shownTick = double.NegativeInfinity;
        int _era = -1;

        /// <summary>Starts to keep what <paramref name="read"/> returns at each tick.</summary>
        public Interpolation(Room room, Func<Room, JsonValue> read)
        {
            _room = room ?? throw new ArgumentNullException(nameof(room));
            _read = read ?? throw new ArgumentNullException(nameof(read));
            _clock = room.Clock;
            _frames.Add(new Frame { Tick = _shownTick, Value = read(room) ?? JsonValue.Null });
            room.Ticked += Add;
        }

        /// <summary>What is smoothed between states.</summary>
        public Smoothing Smoothing { get; } = new Smoothing();

        /// <summary>How long after its arrival a state is shown. Allow two patches and the jitter. Default: 100 ms.</summary>
        public TimeSpan Delay { get; set; } = TimeSpan.FromMilliseconds(100);

        /// <summary>
        /// What to draw now, as a new object. The room gets the tick of that moment with the next step, as <c>step.seen()</c>.
        /// </summary>
        public T Value()
        {
            var due = _clock.Arriving(_clock.Now - Delay.TotalMilliseconds);
            // It never guesses what comes after the newest state.
            if (due != null) _shownTick = Math.Max(_shownTick, Math.Min(due.Value, _frames[_frames.Count - 1].Tick));
            if (!double.IsInfinity(_shownTick)) _clock.Seen = _shownTick;
            return ValueAt(_shownTick).OrDefault<T>();
        }

        /// <summary>Takes no more states.</summary>
        public void Dispose()
        {
            _room.Ticked -= Add;
            _clock.Seen = null;
        }

        JsonValue ValueAt(double tick)
        {
            while (_frames.Count > 1 && _frames[1].Tick <= tick) _frames.RemoveAt(0);
            var before = _frames[0];
            if (_frames.Count == 1 || tick <= before.Tick) return before.Value;
            return Smoothing.Blend(before.Value, _frames[1].Value, (tick - before.Tick) / (_frames[1].Tick - before.Tick));
        }

        void Add(TickReport report)
        {
            var value = _read(_room) ?? JsonValue.Null;
            if (_clock.Era != _era)
            {
                // What is on the screen glides to the first state of the new era.
                var shown = ValueAt(_shownTick);
                _shownTick = report.Tick - Delay.TotalMilliseconds / _clock.TickMs;
                _frames.Clear();
                _frames.Add(new Frame { Tick = _shownTick, Value = shown });
                _era = _clock.Era;
            }
            var oldest = report.Tick - (Delay.TotalMilliseconds + SpareMs) / _clock.TickMs;
            _frames.RemoveAll(frame => frame.Tick < oldest || frame.Tick >= report.Tick);
            _frames.Add(new Frame { Tick = report.Tick, Value = value });
        }

        struct Frame
        {
            public double Tick;
            public JsonValue Value;
        }
    }
}
