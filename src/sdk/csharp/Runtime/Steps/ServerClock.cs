namespace Roomraft
{
    using System;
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

        /// <summary>The tick that an interpolation has shown last.</summary>
        internal double? Seen;
        internal bool HasPrediction;
        /// <summary>They outlast a prediction: those of one that has stopped may still be on their way.</summary>
        internal readonly StepInputs Inputs = new StepInputs();

        readonly Room _room;
        readonly Loop _loop;
        double _tick;
        /// <summary>When tick 0 would have arrived.</summary>
        double? _originMs;
        double? _roundTripMs;

        internal ServerClock(Room room, Loop loop)
        {
            _room = room;
            _loop = loop;
            room.Ticked += OnTick;
            room.Interrupted += () => _originMs = null;
            room.Interrupted += Inputs.Interrupt;
        }

        /// <summary>
        /// The tick that the room is at now, with a fraction; null until a state arrives, also after a reconnect.
        /// </summary>
        public double? Tick => Arriving(Now + (RoundTripMs ?? 0) / 2);

        /// <summary>
        /// The round trip to the room's server in milliseconds, measured with each step. Without a prediction, it is
        /// <see cref="Room.Ping"/>.
        /// </summary>
        public double? RoundTripMs => _roundTripMs ?? _room.Ping?.TotalMilliseconds;

        /// <summary>Ticks a second; 0 before the first tick.</summary>
        internal int Rate { get; private set; }

        /// <summary>Counts the times at which the room's ticks did not go on from the earlier ones.</summary>
        internal int Era { get; private set; }

        internal double TickMs => 1000.0 / Rate;

        internal double Now => _loop.Now;

        /// <summary>The tick whose state arrives at this time; null before the first of an era.</summary>
        internal double? Arriving(double time) => (time - _originMs) / TickMs;

        internal void OnRoundTrip(double ms) => _roundTripMs = _roundTripMs + (ms - _roundTripMs) * RoundTripWeight ?? ms;

        void OnTick(TickReport report)
        {
            var sample = report.ArrivedAt - report.Tick * 1000 / report.Rate;
            var error = sample - (_originMs ?? double.PositiveInfinity);
            if (Math.Abs(error) > StandstillMs || report.Tick < _tick || report.Rate != Rate)
            {
                _originMs = sample;
                Era++;
            }
            else if (report.Tick > _tick) _originMs = sample - error * (1 - (error < 0 ? EarlyWeight : LateWeight));
            _tick = report.Tick;
            Rate = report.Rate;
        }
    }
}
