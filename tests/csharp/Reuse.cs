using System;
using System.Collections.Generic;
using System.Collections.ObjectModel;
using System.Linq;
using Roomraft;
using static Check;

/// <summary>Typed states with and without <see cref="ClientOptions.ReuseStateObjects"/>, and frames likewise.</summary>
public static class Reuse
{
    public struct Place { public float X, Y; }

    public sealed class Fighter
    {
        public Place At;
        public Place? Goal { get; set; }
        public int Score = -1;
    }

    public sealed class Gauge
    {
        int _level;
        public int Max;
        public int Level { get => _level; set => _level = Math.Min(value, Max); }
    }

    public sealed class Arena
    {
        public Dictionary<string, Fighter> Fighters;
        public SortedDictionary<int, Place> Doors;
        public List<Fighter> Ghosts;
        public Place[] Path;
        public ReadOnlyCollection<int> Scores;
        public Queue<int> Turns;
        public Tuple<int, Place> Last;
        public int[,] Board;
        public Gauge Fuel;
        public JsonValue Rest;
    }

    public sealed class Cave
    {
        public double Mass;
        public ulong[] Seeds;
    }

    public static void ARoundedIntegerIsNamedOnce()
    {
        foreach (var network in new[] { new Network(), Reusing() })
        {
            network.Join().OnState<Cave>(_ => { });
            Action<double, int> show = (seed, warningCount) =>
            {
                // The compact encoding of { mass: 1e18, seeds: [seed] }.
                var parts = new[] { Bytes("$rf\0\n\u0002\bmass\u0002"), BitConverter.GetBytes(1e18),
                    Bytes("\nseeds\t\u0001\u0002"), BitConverter.GetBytes(seed) };
                network.Last.Listener.OnBinary(parts.SelectMany(part => part).ToArray());
                network.Advance(0);
                Equal(warningCount, network.Warnings.Count);
            };
            show((1L << 53) - 1, 0);
            show(1L << 53, 1);
            show(1L << 60, 1);
            Contains("\"seeds.0\": integers of that size arrive rounded, so wrap them in `game::Exact`", network.Warnings[0]);
        }
    }

    public static void AReusedStateIsAlwaysWhatAFreshOneWouldBe()
    {
        var network = Reusing();
        var room = network.Join();
        var seen = new List<JsonValue>();
        room.OnState<Arena>(arena => seen.Add(JsonValue.From(arena)));
        var patches = new RandomPatches();
        for (var step = 0; step < 2000; step++)
        {
            network.Last.FromRoom("$state", patches.Arena(), ", 'patch': true");
            // After a reconnect, no part is shared with the state before.
            if (step % 20 == 0) network.Last.ShowState(room.State.IsNull ? "{}" : room.State.ToString());
            room.Update();
            Equal(JsonValue.From(room.State.As<Arena>()), seen.Last());
        }
    }

    public static void APatchThatMovesOneOfAHundredFightersAllocatesAtMostTwoKilobytes()
    {
        // .NET Standard 2.0 does not declare it.
        var allocated = (Func<long>)typeof(GC).GetMethod("GetAllocatedBytesForCurrentThread").CreateDelegate(typeof(Func<long>));
        var network = Reusing();
        var room = network.Join();
        var x = 0f;
        room.OnState<Arena>(arena => x = arena.Fighters["p7"].At.X);
        var fighters = Enumerable.Range(0, 100).Select(number => $"'p{number}': {{'at': {{'x': 1, 'y': 2}}, 'score': 3}}");
        network.Last.ShowState($"{{'fighters': {{{string.Join(",", fighters)}}}}}");
        var bytes = Enumerable.Range(0, 21).Select(step =>
        {
            network.Last.FromRoom("$state", $"{{'fighters': {{'p7': {{'at': {{'x': {step}}}}}}}}}", ", 'patch': true");
            var before = allocated();
            room.Update();
            return allocated() - before;
        }).OrderBy(each => each).ToList();
        That(x == 20 && bytes[10] <= 2048, $"the median of {bytes[10]} bytes is at most 2,048");
    }

    public static void AStateThatDoesNotFitNamesItsFieldAndLeavesNothingBehind()
    {
        var network = Reusing();
        var room = network.Join();
        var seen = new List<string>();
        room.OnState<Dictionary<string, Place>>(places => seen.Add(string.Join(",", places.Keys)));
        network.Last.ShowState("{'a': {'x': 1}}");
        network.Last.ShowState("{'b': {}, 'a': {'x': true}}");
        network.Last.ShowState("{'a': {'x': 1}}");
        Contains("a.x: expected Single", ((FormatException)Throws<AggregateException>(room.Update).InnerException).Message);
        Items("a | a", seen);
    }

    public static void WithoutTheOptionAStateThatTheGameKeepsNeverChanges()
    {
        foreach (var network in new[] { new Network(), Reusing() })
        {
            var room = network.Join();
            var kept = new List<Fighter>();
            room.OnOwn<Fighter>(kept.Add);
            network.Last.ShowState("{}");
            network.Last.FromRoom("$own", "{'score': 1}", ", 'whole': true");
            network.Last.FromRoom("$own", "{'score': 2}");
            room.Update();
            Items(network.Options.ReuseStateObjects ? "2 | 2" : "1 | 2", kept.Select(fighter => fighter.Score));
        }
    }

    public static void AReusedFrameIsAlwaysWhatAFreshOneWouldBe()
    {
        var network = new Network();
        var room = network.Join();
        var fresh = new Interpolation<Arena>(room, each => each.State);
        var reused = new Interpolation<Arena>(room, each => each.State) { ReuseObjects = true };
        That(reused.Value() == null, "there is nothing to draw before the first state");
        var patches = new RandomPatches();
        for (var tick = 1; tick <= 300; tick++)
        {
            network.Last.FromRoom("$state", patches.Arena(), ", 'patch': true");
            network.Last.Receive($"[3, '$tick', [{tick}, 20]]");
            foreach (var ms in new[] { 20, 30 })
            {
                network.Advance(ms);
                Equal(JsonValue.From(fresh.Value()), JsonValue.From(reused.Value()));
            }
        }
    }

    public static void OnlyAReusedFrameKeepsTheObjectsOfTheLastOne()
    {
        var network = new Network();
        var room = network.Join();
        var shown = new Interpolation<Arena>(room, each => each.State);
        network.Last.ShowState("{'fighters': {'ada': {'score': 1}}}");
        room.Update();
        foreach (var reuses in new[] { false, true })
        {
            shown.ReuseObjects = reuses;
            Equal(reuses, ReferenceEquals(shown.Value().Fighters["ada"], shown.Value().Fighters["ada"]));
        }
    }

    public static void OnlyAClientWithoutItAsksForListShifts()
    {
        foreach (var network in new[] { new Network(), Reusing() })
        {
            network.Join();
            var input = network.Last.Sent.First(packet => packet[2].ToString().Contains("JoinRoom"))[3];
            That(input["listShifts"].IsNull == network.Options.ReuseStateObjects, "reused objects stay at their index");
        }
    }

    static byte[] Bytes(string text) => System.Text.Encoding.ASCII.GetBytes(text);

    static Network Reusing() => new Network { Options = { ReuseStateObjects = true } };

    sealed class RandomPatches
    {
        readonly Random _random = new Random(1);

        public string Arena() => Some(
            ("fighters", Some(("a", Fighter()), ("b", Fighter()), ("c", Fighter()))),
            ("doors", Some(("1", Place()), ("2", Place()))),
            ("ghosts", List(() => $"{{'score': {Digit()}}}")),
            ("path", List(() => $"{{'x': {Digit()}}}")),
            ("scores", List(Digit)),
            ("turns", List(Digit)),
            ("last", $"[{Digit()}, [{Digit()}, {Digit()}]]"),
            ("board", List(() => $"[{Digit()}]")),
            ("fuel", Some(("max", Digit()), ("level", Digit()))),
            ("rest", Place()));

        string Fighter() => Some(("at", Place()), ("goal", Place()), ("score", Digit()), ("unknown", Digit()));

        string Place() => Some(("x", Digit()), ("y", Digit()));

        string Digit() => _random.Next(10).ToString();

        string List(Func<string> item) => $"[{string.Join(",", Enumerable.Range(0, _random.Next(4)).Select(_ => item()))}]";

        /// <summary>Each field is set, left out or removed.</summary>
        string Some(params (string, string)[] fields) => "{" + string.Join(",", fields.Where(_ => _random.Next(2) == 0)
            .Select(field => $"'{field.Item1}': {(_random.Next(8) == 0 ? "null" : field.Item2)}")) + "}";
    }
}
