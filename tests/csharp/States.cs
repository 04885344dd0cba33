using System;
using System.Collections.Generic;
using System.IO;
using System.Linq;
using Roomraft;
using static Check;

static class States
{
    /// <summary>The argument is a file of compact messages, each with the state that it leads to.</summary>
    public static void ItHasTheStateThatTheServerHas()
    {
        Replay("message");
        Replay("shifted");
    }

    static void Replay(string field)
    {
        var updates = JsonValue.Parse(File.ReadAllText(Harness.Arguments[0]))["states"].Values;
        var network = new Network();
        var room = network.Join();
        var states = updates.Select(update =>
        {
            network.Last.Listener.OnBinary(Convert.FromBase64String(update[field].As<string>()));
            room.Update();
            return room.State;
        }).ToList();
        for (var at = 0; at < updates.Count; at++)
        {
            Equal(updates[at]["state"], states[at]);
            Equal(states[at], JsonValue.Parse(states[at].ToString()));
        }
        That(ReferenceEquals(states.Last()["board"], states[states.Count - 2]["board"]), "unchanged parts are shared");
    }

    public static void PredictedNumbersHaveTheBitsOfTheServers()
    {
        Network moving = new Network(), whole = new Network();
        Room movingRoom = moving.Join(), wholeRoom = whole.Join();
        foreach (var update in JsonValue.Parse(File.ReadAllText(Harness.Arguments[0]))["motions"].Values)
        {
            moving.Last.Listener.OnBinary(Convert.FromBase64String(update["message"].As<string>()));
            whole.Last.Listener.OnBinary(Convert.FromBase64String(update["whole"].As<string>()));
            movingRoom.Update();
            wholeRoom.Update();
            Equal(wholeRoom.State, movingRoom.State);
            That(Bits(wholeRoom.State).SequenceEqual(Bits(movingRoom.State)), "zeros have the same sign");
        }
    }

    static IEnumerable<long> Bits(JsonValue value) => value.Kind == JsonKind.Number
        ? new[] { BitConverter.DoubleToInt64Bits(value.As<double>()) } : value.Values.SelectMany(Bits);

    public static void JsonPatchesAreAppliedAndChangesAreReported()
    {
        var network = new Network();
        var room = network.Join();
        var changes = new List<string>();
        room.StateChanged += (state, changed) => changes.Add(changed.ToString().Replace("\"", ""));
        network.Last.ShowState("{'ada': {'target': 1, 'shield': 2, 'x': 3}, 'door': {'open': true}}");
        network.Last.FromRoom("$state", "{'ada': {'target': null, 'shield': null}}",
            ", 'patch': true, 'nulls': [['ada', 'target']]");
        network.Last.FromRoom("$state", "{'door': {'locked': true}}");
        That(room.State.IsNull, "the state changes only in Update");
        room.Update();
        Equal(Json("{'ada': {'target': null, 'x': 3}, 'door': {'locked': true}}"), room.State);
        Items("{ada:{target:null,shield:null}} | {door:{locked:true,open:null}}", changes.Skip(1));
    }

    public static void ALateHandlerGetsTheCurrentStateUntilItIsRemoved()
    {
        var network = new Network();
        var room = network.Join();
        network.Last.ShowState("1");
        room.Update();
        var seen = new List<int>();
        using (room.OnState<int>(seen.Add)) network.Advance(100);
        network.Last.ShowState("2");
        room.Update();
        Items("1", seen);
    }

    public static void ThePrivateStateIsGoneOnlyIfItDoesNotFollowAWholeState()
    {
        var network = new Network();
        var room = network.Join();
        var hands = new List<string>();
        room.OnOwn<int[]>(hand => hands.Add(hand == null ? "gone" : string.Join(",", hand)));
        foreach (var own in new[] { "[1, 2]", "[2]", null })
        {
            network.Last.ShowState("{}");
            if (own != null) network.Last.FromRoom("$own", own, ", 'whole': true");
            network.Advance(2000);
        }
        Items("1,2 | 2 | gone", hands);
    }

    public static void BothStatesOfOneMomentAreAppliedTogether()
    {
        var network = new Network();
        var room = network.Join();
        var seen = new List<string>();
        room.OnState<int>(state => seen.Add($"{state}/{room.Own}"));
        room.OnOwn<int>(own => seen.Add($"{room.State}/{own}"));
        Action<int, bool> show = (tick, updates) =>
        {
            network.Last.Receive("[3, '$both', {}]");
            network.Last.ShowState($"{tick}");
            if (updates) room.Update();
            network.Last.FromRoom("$own", $"{tick}", ", 'whole': true");
        };
        show(1, true);
        show(2, true);
        room.Update();
        Items("1/1 | 1/1 | 2/2 | 2/2", seen);
        // Versions that wait too long for Update are skipped in pairs.
        for (var tick = 3; tick <= 100; tick++) show(tick, false);
        room.Update();
        That(seen.Last() == "100/100" && seen.All(pair => pair.Split('/').Distinct().Count() == 1), "all are of one moment");
    }

    public static void ARollbackComesBetweenTheTwoStatesOfOneUpdate()
    {
        var network = new Network();
        var room = network.Join();
        var seen = new List<JsonValue>();
        room.RolledBack += () => seen.Add(room.State);
        network.Last.ShowState("9");
        network.Last.Receive("[3, '$restored', {'epoch': 2}]");
        network.Last.ShowState("7");
        room.Update();
        Items("9 | 7", seen.Concat(new[] { room.State }));
    }

    public static void AHandlerForAStarGetsEveryMessageOnce()
    {
        var network = new Network();
        var room = network.Join();
        var seen = new List<int>();
        room.OnMessage<int>("*", seen.Add);
        network.Last.FromRoom("hit", "1");
        network.Last.ShowState("9");
        network.Last.FromRoom("*", "2");
        room.Update();
        Items("1 | 2", seen);
    }

    public static void AHandlerThatThrowsDoesNotStopTheOthers()
    {
        var network = new Network();
        var room = network.Join();
        var seen = new List<string>();
        room.OnMessage<int>("hit", _ => { });
        room.MessageReceived += message => seen.Add(message.Type);
        network.Last.FromRoom("hit", "'hard'");
        network.Last.FromRoom("miss", "null");
        Contains("expected Int32, found \"hard\"", Throws<AggregateException>(room.Update).InnerException.Message);
        Items("hit | miss", seen);
    }
}
