// Prediction and interpolation. The argument is a file of scenarios, whose lines tests/sdk/steps/player.mjs describes.
using System;
using System.Collections.Generic;
using System.IO;
using System.Linq;
using Roomraft;
using static Check;

static class Stepping
{
    public static void ItPlaysEachScenarioAsTheBrowserClientDoes()
    {
        var scenarios = JsonValue.Parse(File.ReadAllText(Harness.Arguments[0]));
        That(scenarios.Count > 0, "there are scenarios");
        foreach (var name in scenarios.Keys)
        {
            var player = new Player();
            for (var at = 0; at < scenarios[name].Count; at++) player.Play(scenarios[name][at], $"{name}, line {at + 1}");
        }
    }

    public static void ItWorksWithTypesAndSendsShortPacketsWhereTheServerReadsThem()
    {
        var network = new Network();
        var room = network.Join();
        network.Last.Receive("[3, '$limits', {'messageBytes': 1000, 'steps': true}]");
        network.Last.FromRoom("$own", "{'x': 1, 'hitPoints': 3}", ", 'whole': true");
        network.Advance(0);
        Func<Prediction<Body, Keys>> start = () => new Prediction<Body, Keys>(room, _ => room.Own, Walk, _ => new Keys { Dx = 4 });
        start().Dispose();
        var me = start();
        Throws<InvalidOperationException>(() => start());
        network.Last.Receive("[3, '$tick', [1, 10]]");
        network.Advance(50);
        var body = me.Value();
        Equal("3 3", $"{body.X} {body.HitPoints}");
        Equal(Json("[8, 1, {'dx': 4}]"), network.Last.Sent.Last());

        // An older gateway lists steps as uncertain.
        network.Last.Receive("[3, '$uncertain', {'messages': [{'type': '$step', 'data': [1]}]}]");
        network.Advance(0);
        Items("", network.Told);
    }

    public static void ARoomWithoutStepsIsNamedOnce()
    {
        var network = new Network();
        var me = new Prediction<Body, Keys>(network.Join(), room => room.Own, Walk, _ => new Keys());
        foreach (var count in new[] { 0, 1, 1 })
        {
            network.Advance(2000);
            me.Value();
            Equal(count, network.Warnings.Count);
        }
        Contains("STEPS", network.Warnings[0]);
    }

    public static void AnInterpolationWithoutStepsFollowsTheStateAndWarns()
    {
        var network = new Network();
        var view = new Interpolation<int>(network.Join(), room => room.Own);
        network.Last.FromRoom("$own", "7", ", 'whole': true");
        network.Advance(4000);
        Equal(7, view.Value());
        Contains("STEPS", network.Warnings.Single());
    }

    public static void AStepThatDiffersFromTheServersIsNamed()
    {
        var trace = Json("[{'own': {'x': 0}}, {'input': {'dx': 1}, 'own': {'x': 1}}, {'input': {'dx': 1}, 'own': {'x': 3}}]");
        var error = Throws<InvalidOperationException>(() => Prediction.Check<Body, Keys>(trace, seen => seen["own"], Walk));
        Contains("step 2", error.Message);
        Contains("value.x is 2 here, and 3 on the server", error.Message);
        Prediction.Check<Body, Keys>(trace, seen => seen["own"], Walk, 1);
    }

    static Body Walk(Body body, Keys keys)
    {
        body.X += keys.Dx;
        return body;
    }

    public sealed class Body
    {
        public float X;
        public int HitPoints { get; set; }
    }

    public struct Keys
    {
        public int Dx;
    }

    sealed class Player
    {
        const int FrameMs = 25;

        readonly Network _network = new Network();
        readonly Room _room;
        readonly ServerClock _clock;
        readonly Dictionary<string, JsonValue> _frame = new Dictionary<string, JsonValue>();
        readonly List<JsonValue> _effects = new List<JsonValue>();
        Prediction<JsonValue, Keys> _me;
        Interpolation<JsonValue> _others, _map;
        int _dx, _epoch, _checkedCount;

        public Player()
        {
            _room = _network.Join();
            _room.StatusChanged += change => Equal(0, change.Uncertain.Count + change.Unsent.Count);
            _clock = _room.Clock;
        }

        public void Play(JsonValue line, string place)
        {
            foreach (var key in line.Keys.Except(new[] { "predict", "interpolate" }))
            {
                var value = line[key];
                if (key == "own") _network.Last.FromRoom("$own", value.ToString(), ", 'whole': true");
                else if (key == "tick") Tick(line);
                else if (key == "hold") _dx = value.As<int>();
                else if (key == "wait") Wait(value.As<int>());
                else if (key == "skip") _network.Advance(value.As<int>());
                else if (key == "map" && value.IsNull) _map.Dispose();
                else if (key == "map") _map = Interpolate(value);
                else if (key == "effect") _others.WhenShown(() => _effects.Add(value));
                else if (key == "event" && value.As<string>() == "reconnect") _network.Last.Break();
                else if (key == "event") _network.Last.Receive($"[3, '$restored', {{'epoch': {++_epoch}}}]");
                else Equal(null, Prediction.Difference(Observe(key), value, 0.0051, $"{place}: {key}"));
                _network.Until(() => _room.Status == RoomStatus.Playing);
            }
        }

        JsonValue Observe(string key)
        {
            switch (key)
            {
                case "sent":
                    var steps = _network.Sockets.SelectMany(socket => socket.Sent).Where(packet => packet[0].As<int>() == 8).Skip(_checkedCount).ToList();
                    _checkedCount += steps.Count;
                    return JsonValue.From(steps.Select(packet => packet.Values.Skip(1).ToList()).ToList());
                case "effects": return JsonValue.From(_effects);
                case "unsmoothed": return JsonValue.From(_network.Warnings.Select(text => text.Split('"')[1]).ToList());
                case "stalled": return JsonValue.From(_me.IsStalled);
                case "corrected": return JsonValue.From(_me.CorrectedBy);
                case "roundTrip": return JsonValue.From(_clock.RoundTripMs);
                case "serverTick": return JsonValue.From(_clock.Tick);
                default: return _frame[key];
            }
        }

        void Tick(JsonValue line)
        {
            Func<JsonValue, Keys, JsonValue> step = (me, keys) => me.With("x", me["x"].As<double>() + keys.Dx);
            if (line.ContainsKey("predict"))
            {
                _me?.Dispose();
                _me = new Prediction<JsonValue, Keys>(_room, room => room.Own["me"], step, _ => new Keys { Dx = _dx });
                _me.Smoothing.JumpCounter = line["predict"]["jumpCounter"].As<string>();
                _me.Smoothing.Fields = line["predict"]["smooth"].As<string[]>() ?? _me.Smoothing.Fields;
            }
            if (line.ContainsKey("interpolate")) _others = Interpolate(line["interpolate"]);
            _network.Last.Receive($"[3, '$tick', {line["tick"]}]");
        }

        Interpolation<JsonValue> Interpolate(JsonValue options)
        {
            var view = new Interpolation<JsonValue>(_room, room => room.Own["others"]);
            view.IsTarget = options["isTarget"].As<bool?>() ?? true;
            view.Smoothing.JumpCounter = options["jumpCounter"].As<string>();
            view.AutoDelay = options["delayMs"].Kind == JsonKind.String;
            if (options["delayMs"].Kind == JsonKind.Number) view.Delay = TimeSpan.FromMilliseconds(options["delayMs"].Number);
            if (options.ContainsKey("smooth")) view.Smoothing.Fields = options["smooth"].As<string[]>();
            foreach (var name in options["angles"].Keys) view.Smoothing.Angles[name] = options["angles"][name].Number;
            return view;
        }

        void Wait(int ms)
        {
            for (; ms > 0; ms -= FrameMs)
            {
                _network.Advance(FrameMs);
                _frame["me"] = _me?.Value();
                _frame["others"] = _others?.Value();
                _map?.Value();
            }
        }
    }
}
