namespace Roomraft
{
    using System;
    using System.Linq;
    using Roomraft.Internal;

    /// <summary>
    /// In a room with steps, sends the player's inputs, one for each tick, and shows their effect before the room confirms it.
    /// After a reconnect or a failover it repeats the inputs that the room lacks. Use it on the thread that calls
    /// <see cref="Room.Update"/>.
    /// </summary>
    public sealed class Prediction<TValue, TInput> : IDisposable
    {
        /// <summary>Well within what is kept, and what the room lets wait.</summary>
        const double AheadMaxMs = 1000;
        /// <summary>After a longer pause of the game, the steps before it are left out.</summary>
        const double CatchUpMs = 250;
        /// <summary>The time in which a correction fades to a third.</summary>
        const double FadeMs = 80;
        /// <summary><see cref="Ahead"/> exceeds the longest round trip that a game allows by this.</summary>
        const double AheadMarginMs = 100;

        readonly Room _room;
        readonly ServerClock _clock;
        readonly Func<Room, JsonValue> _read;
        readonly Func<TValue, TInput, TValue> _step;
        readonly Func<TValue, TInput> _input;
        readonly StepInputs _inputs;
        readonly StepPace _pace = new StepPace();
        readonly Unsmoothed _unsmoothed = new Unsmoothed();
        JsonValue _predicted;
        /// <summary>What is drawn at the start and at the end of this step: it follows the prediction smoothly.</summary>
        JsonValue _shownBefore, _shown;
        /// <summary>How much of this step has passed. The first one is due at once.</summary>
        double _phase = 1;
        /// <summary>Null before the first tick, and after <see cref="Dispose"/>.</summary>
        double? _advancedAt;
        bool _isDisposed;

        /// <summary>Starts to predict.</summary>
        /// <param name="room">A room with <c>STEPS</c>.</param>
        /// <param name="read">What the player's inputs change. While it is null, nothing is predicted.</param>
        /// <param name="step">
        /// The value after one input, as <c>on_step</c> computes it. It is called many times for each input, so it must do
        /// nothing else. It may change and return its argument.
        /// </param>
        /// <param name="input">
        /// The input of the next step: up to 256 bytes of JSON, or null for none. It is called once for each step, with the
        /// predicted value, so start sounds and other effects here. Include the keys that were pressed since the last call.
        /// </param>
        /// <exception cref="InvalidOperationException">The room has a prediction already.</exception>
        public Prediction(Room room, Func<Room, JsonValue> read, Func<TValue, TInput, TValue> step, Func<TValue, TInput> input)
        {
            _room = room ?? throw new ArgumentNullException(nameof(room));
            _read = read ?? throw new ArgumentNullException(nameof(read));
            _step = step ?? throw new ArgumentNullException(nameof(step));
            _input = input ?? throw new ArgumentNullException(nameof(input));
            _clock = room.Clock;
            _inputs = _clock.Inputs;
            if (_clock.HasPrediction) throw new InvalidOperationException("this room has a prediction already: dispose of it first");
            _predicted = _shown = _shownBefore = Read();
            _clock.HasPrediction = true;
            room.Ticked += Reconcile;
        }

        /// <summary>What is smoothed between steps, and after a correction.</summary>
        public Smoothing Smoothing { get; } = new Smoothing();

        /// <summary>
        /// How much input may be unanswered, at most 1 s. It must exceed the round trip by 100 ms. Default: 400 ms.
        /// </summary>
        public TimeSpan Ahead { get; set; } = TimeSpan.FromMilliseconds(400);

        /// <summary>Whether that much is unanswered. It then makes no steps until the room answers.</summary>
        public bool IsStalled => _inputs.UnansweredCount - _pace.BufferedCount >= Math.Max(AheadMs * _clock.Rate / 1000, 1);

        /// <summary>
        /// The sum of the distances by which states have corrected the prediction, except where the jump counter has changed.
        /// It stays the same while both sides agree.
        /// </summary>
        public double CorrectedBy { get; private set; }

        /// <summary>
        /// Makes the steps that are due, and returns what to draw: the default value while nothing is predicted. Call it in
        /// every frame, after <see cref="Room.Update"/>.
        /// </summary>
        public TValue Value()
        {
            if (_advancedAt != null)
            {
                var now = _clock.Now;
                var stepMs = _clock.TickMs * _pace.StepTicks;
                _clock.OnFrame(now, _advancedAt);
                var bufferMax = _clock.IsGameSlow ? _pace.NeededCount : _pace.BufferMax;
                _phase += Math.Min(now - _advancedAt.Value, Math.Max(CatchUpMs, stepMs)) / stepMs;
                _advancedAt = now;
                while (_phase >= 1)
                {
                    _phase--;
                    Step(now, bufferMax);
                }
            }
            _clock.WarnWithoutTicks();
            return Smoothing.Blend(_shown, _shownBefore, 1 - _phase).OrDefault<TValue>();
        }

        /// <summary>Makes no more steps.</summary>
        public void Dispose()
        {
            if (_isDisposed) return;
            _isDisposed = true;
            _room.Ticked -= Reconcile;
            _clock.HasPrediction = false;
            _advancedAt = null;
        }

        double AheadMs => Math.Min(Ahead.TotalMilliseconds, AheadMaxMs);

        void Step(double now, long bufferMax)
        {
            _shownBefore = _shown;
            if (!IsStalled)
            {
                var input = _room.ToJson(_input(_predicted.OrDefault<TValue>()));
                _room.SendStep(_inputs.Add(input, _clock.Seen(), _clock.Rate, now, bufferMax));
                _predicted = Apply(_predicted, input);
                _shown = Apply(_shown, input);
            }
            _shown = Smoothing.Blend(_predicted, _shown, Math.Exp(-_clock.TickMs / FadeMs));
        }

        void Reconcile(TickReport report)
        {
            var roundTripMs = report.ArrivedAt - _inputs.SentAt(report.Applied) - report.HeldMs;
            if (roundTripMs != null) _clock.OnRoundTrip(Math.Max(roundTripMs.Value, 0));
            var repeats = _inputs.OnReport(report, _clock.Now);
            foreach (var data in repeats ?? Array.Empty<JsonValue>()) _room.SendStep(data);
            var state = Read();
            _unsmoothed.Check(state, Smoothing, _room);
            var predicted = _inputs.Unanswered.Aggregate(state, Apply);
            CorrectedBy += Smoothing.Gap(predicted, _predicted);
            _predicted = predicted;
            if (repeats == null || _advancedAt == null) _shown = _shownBefore = predicted;
            var spareMs = _clock.IsAdaptive ? AheadMs - AheadMarginMs - _clock.ClockRoundTripMs : 0;
            _pace.OnReport(report.Waiting, _clock.TickMs, _clock.Now, spareMs, _clock.IsGameSlow);
            _advancedAt = _advancedAt ?? _clock.Now;
        }

        /// <summary>With the names and the precision that a step gives it.</summary>
        JsonValue Read()
        {
            var value = _read(_room) ?? JsonValue.Null;
            return value.IsNull ? value : _room.ToJson(value.As<TValue>());
        }

        JsonValue Apply(JsonValue value, JsonValue input) =>
            value.IsNull || input.IsNull ? value : _room.ToJson(_step(value.As<TValue>(), input.As<TInput>()));
    }

    /// <summary>Tests the step of a <see cref="Prediction{TValue, TInput}"/>.</summary>
    public static class Prediction
    {
        /// <summary>
        /// Checks a step against what the server's did, as <c>TestRoom::trace</c> has recorded it. <paramref name="read"/> gets
        /// an object with <c>state</c>, <c>own</c> and <c>playerId</c>. Numbers may differ by the tolerance.
        /// </summary>
        /// <exception cref="InvalidOperationException">It names the first step and field that differ.</exception>
        public static void Check<TValue, TInput>(
            JsonValue trace, Func<JsonValue, JsonValue> read, Func<TValue, TInput, TValue> step, double tolerance = 1e-9)
        {
            if (trace.Count < 2) throw new InvalidOperationException("the trace has no steps");
            for (var number = 1; number < trace.Count; number++)
            {
                JsonValue before = read(trace[number - 1]), input = trace[number]["input"];
                var here = JsonValue.From(step(before.As<TValue>(), input.As<TInput>()));
                var found = Difference(here, JsonValue.From(read(trace[number]).As<TValue>()), tolerance, "value");
                if (found != null) throw new InvalidOperationException($"step {number}, with {input} from {before}: {found}");
            }
        }

        internal static string Difference(JsonValue here, JsonValue there, double tolerance, string path)
        {
            if (here.Kind == there.Kind && (here.Kind == JsonKind.Object || here.Kind == JsonKind.Array))
            {
                var found = here.Kind == JsonKind.Object
                    ? here.Keys.Union(there.Keys).Select(key => Difference(here[key], there[key], tolerance, $"{path}.{key}"))
                    : Enumerable.Range(0, Math.Max(here.Count, there.Count))
                        .Select(at => Difference(here[at], there[at], tolerance, $"{path}.{at}"));
                return found.FirstOrDefault(difference => difference != null);
            }
            var isClose = here.Kind == JsonKind.Number && there.Kind == JsonKind.Number
                && Math.Abs(here.Number - there.Number) <= tolerance;
            return isClose || here.Equals(there) ? null : $"{path} is {here} here, and {there} on the server";
        }
    }
}
