namespace Roomraft
{
    using System;
    using System.Collections.Generic;
    using Roomraft.Internal;

    /// <summary>
    /// The time of a room with steps, from when its ticks arrive. Use it on the thread that calls <see cref="Room.Update"/>.
    /// </summary>
    public sealed class ServerClock
    {
        /// <summary>A state that is early shows the true delay of the network, and one that is late may be an exception.</summary>
        const double EarlyWeight = 0.2, LateWeight = 0.05, RoundTripWeight = 0.1;
        /// <summary>Beyond this, the room has stood still.</summary>
        const double StandstillMs = 1000;
        /// <summary>A state that is later than this was held up, or follows a pause of the room.</summary>
        const double JitterMs = 25;
        /// <summary>States that were held up arrive together. After a pause, at least so many are equally late, for so long.</summary>
        const int ShiftCount = 3, ShiftMs = 60;
        /// <summary>The adaptive delay covers the longest wait for a state with a margin, and then falls by 5 ms a second.</summary>
        const double DelayMinMs = 100, DelayMaxMs = 200, DelayMarginMs = 10, DelayFall = 0.005;
        /// <summary>A longer frame makes states and inputs late on any network, until the reports of those inputs are back.</summary>
        const double SlowFrameMs = 75, AfterSlowFrameMs = 500;
        /// <summary>A room with steps has reported a tick by then.</summary>
        const double FirstTickMs = 3000;
        /// <summary>An interpolation that was last drawn so long before another one is no longer on the screen.</summary>
        const double UndrawnMs = 250;

        /// <summary>One for each interpolation, in the order in which they were drawn.</summary>
        internal readonly List<Shown> Views = new List<Shown>();
        internal bool HasPrediction;
        /// <summary>They outlast a prediction: those of one that has stopped may still be on their way.</summary>
        internal readonly StepInputs Inputs = new StepInputs();

        readonly Room _room;
        readonly Loop _loop;
        double _tick;
        /// <summary>When tick 0 would have arrived.</summary>
        double? _originMs;
        double? _roundTripMs;
        /// <summary>How many of the latest states are equally late.</summary>
        int _shiftCount;
        double _shiftSample, _shiftSince;
        /// <summary>When the last frame was drawn, or else when the first tick came.</summary>
        double? _frameAt;
        double _slowFrameAt = double.NegativeInfinity;
        double _warnsAt;

        internal ServerClock(Room room, Loop loop)
        {
            _room = room;
            _loop = loop;
            _warnsAt = Now + FirstTickMs;
            room.Ticked += OnTick;
            room.Interrupted += _ => _originMs = null;
            room.Interrupted += Inputs.Interrupt;
        }

        /// <summary>
        /// The tick that the room is at now, with a fraction; null until a state arrives, also after a reconnect.
        /// </summary>
        public double? Tick => Arriving(Now + ClockRoundTripMs / 2);

        /// <summary>
        /// The round trip to the room's server in milliseconds, measured with each step. Without a prediction, it is
        /// <see cref="Room.Ping"/>.
        /// </summary>
        public double? RoundTripMs => _roundTripMs ?? _room.Ping?.TotalMilliseconds;

        /// <summary>The round trip that the clock counts with.</summary>
        internal double ClockRoundTripMs => _roundTripMs ?? _room.ClockPingMs ?? 0;

        /// <summary>Ticks a second; 0 before the first tick.</summary>
        internal int Rate { get; private set; }

        /// <summary>Counts the times at which the room's ticks did not go on from the earlier ones.</summary>
        internal int Era { get; private set; }

        internal double TickMs => 1000.0 / Rate;

        internal double Now => _loop.Now;

        internal double AdaptiveDelayMs { get; private set; } = DelayMinMs;

        /// <summary>
        /// Whether the game has chosen the adaptive delay. Only then is its rewind sized for a longer input buffer.
        /// </summary>
        internal bool IsAdaptive => Views.Exists(view => view.IsTarget && view.IsAuto);

        /// <summary>Whether what is late now says nothing about the network.</summary>
        internal bool IsGameSlow => Now - _frameAt > SlowFrameMs || Now - _slowFrameAt < AfterSlowFrameMs;

        /// <summary>
        /// The tick that the player aims at: that of an adaptive target on the screen, or else of the target that was drawn last.
        /// </summary>
        internal double? Seen()
        {
            var drawn = Views.FindAll(view => view.IsTarget && !double.IsInfinity(view.Tick));
            if (drawn.Count == 0) return null;
            var last = drawn[drawn.Count - 1];
            return (drawn.FindLast(view => view.IsAuto && last.At - view.At <= UndrawnMs) ?? last).Tick;
        }

        internal void OnFrame(double now, double? previousAt = null)
        {
            if (now - (previousAt ?? _frameAt) > SlowFrameMs) _slowFrameAt = now;
            _frameAt = now;
        }

        internal void OnDrawn(Shown view, double tick, double now)
        {
            view.Tick = tick;
            view.At = now;
            if (Views.Remove(view)) Views.Add(view);
        }

        internal void WarnWithoutTicks()
        {
            if (Rate > 0 || _room.Status != RoomStatus.Playing || Now <= _warnsAt) return;
            _warnsAt = double.PositiveInfinity;
            _room.Log("the room reports no ticks: prediction and interpolation need `const STEPS: bool = true` in the room");
        }

        /// <summary>The tick whose state arrives at this time; null before the first of an era.</summary>
        internal double? Arriving(double time) => (time - _originMs) / TickMs;

        internal void OnRoundTrip(double ms) => _roundTripMs = _roundTripMs + (ms - _roundTripMs) * RoundTripWeight ?? ms;

        void OnTick(TickReport report)
        {
            _frameAt = _frameAt ?? Now;
            var sample = report.ArrivedAt - report.Tick * 1000 / report.Rate;
            var error = sample - (_originMs ?? double.PositiveInfinity);
            if (Math.Abs(error) > StandstillMs || report.Tick < _tick || report.Rate != Rate)
            {
                _originMs = sample;
                _shiftCount = 0;
                Era++;
            }
            else if (report.Tick > _tick)
            {
                AdaptDelay((report.Tick - _tick) * TickMs, IsGameSlow ? 0 : error);
                var correction = error < 0 ? error * EarlyWeight : Math.Min(error, JitterMs) * LateWeight;
                _originMs = HasShifted(sample, error, report.ArrivedAt) ? sample : sample - error + correction;
            }
            _tick = report.Tick;
            Rate = report.Rate;
        }

        void AdaptDelay(double intervalMs, double lateMs)
        {
            var neededMs = Math.Min(intervalMs + lateMs + DelayMarginMs, DelayMaxMs);
            AdaptiveDelayMs = Math.Max(AdaptiveDelayMs - intervalMs * DelayFall, Math.Max(neededMs, DelayMinMs));
        }

        bool HasShifted(double sample, double lateMs, double now)
        {
            if (lateMs > JitterMs && _shiftCount > 0 && Math.Abs(sample - _shiftSample) < lateMs / 3)
                return ++_shiftCount >= ShiftCount && now - _shiftSince >= ShiftMs;
            _shiftCount = lateMs > JitterMs ? 1 : 0;
            _shiftSample = sample;
            _shiftSince = now;
            return false;
        }

        /// <summary>The tick that an interpolation has shown last.</summary>
        internal sealed class Shown
        {
            public bool IsTarget = true, IsAuto;
            public double Tick = double.NegativeInfinity, At;
        }
    }
}
