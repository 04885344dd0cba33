using System.Collections.Generic;
using System.Linq;
using Roomraft;
using static Check;

static class Failover
{
    public static void OneAddressIsEnoughAndServersThatHaveDiedAreTriedLast()
    {
        var network = new Network { ["a"] = Announcing("b", "c"), ["b"] = Announcing("a", "c"), ["c"] = Announcing("a", "b") };
        var room = network.Join();
        Equal("ws://b/ in 0 ms", Lose(network, room, Server.Down));
        network.Advance(3000);
        Equal("ws://c/ in 0 ms", Lose(network, room, Server.Down));
        network.Advance(3000);
        network["b"] = new Server();
        Equal("ws://a/ ws://b/ in 0 ms", Lose(network, room, Server.Down));
    }

    public static void ALearnedAddressGetsTheSchemeAndTheLoginAndIsNeverLessSecure()
    {
        var network = new Network { ["a"] = Announcing("ws://plain", "not valid", "b:3000") };
        Equal("wss://b:3000/?token=secret in 0 ms", Lose(network, network.Join("wss://a/game?token=secret"), Server.Down));
    }

    public static void OutdatedAddressesDoNotKeepTheClientFromItsLoadBalancerForLong()
    {
        var gone = Enumerable.Range(0, 100).Select(number => $"gone{number}").ToArray();
        var network = new Network { ["a"] = Announcing(gone) };
        foreach (var host in gone) network[host] = Server.Hanging;
        Contains("ws://a/ in 1250 ms", Lose(network, network.Join(), new Server()));
    }

    public static void AServerThatRedirectsToADeadOneIsToldSoWithoutABackoff()
    {
        foreach (var fate in new[] { Server.Down, Server.Hanging })
        {
            var network = new Network { ["a"] = Announcing("b"), ["b"] = Redirecting("a") };
            var room = network.Join();
            Equal($"ws://b/ ws://a/ in {(fate.IsDown ? 0 : 250)} ms", Lose(network, room, fate));
            Equal("ws://b/", room.Address);
        }
    }

    public static void AfterAnOutageOfItsOwnNetworkTheClientDoesNotReportALiveServerAsUnreachable()
    {
        var network = new Network { ["a"] = Announcing("b"), ["b"] = Server.Down };
        var room = network.Join();
        network.After(10, () => network["a"] = new Server());
        network.After(10, () => network["b"] = Redirecting("a"));
        Lose(network, room, Server.Down);
        Equal("ws://a/", room.Address);
    }

    public static void WhileNoServerTakesTheRoomOverTheClientBacksOffAndGivesUpAfterAMinute()
    {
        var network = new Network { ["a"] = Announcing("b"), ["b"] = Server.Answering("{'redirect': 'a'}") };
        var room = network.Join();
        network["a"] = Server.Down;
        network.Last.Break();
        network.Advance(30000);
        That(network.Sockets.Sum(socket => socket.Sent.Count) < 150, "there are few requests");
        network.Until(() => room.Status == RoomStatus.Left);
        Items("60000 | 0", new[] { network.Now, network.OpenCount });
    }

    public static void ARollbackIsReportedOnceBeforeTheOlderStateAndOnlyIfSomethingIsUndone()
    {
        Items("9 | 7", TicksAtRollbacks("9", "epoch 2", "7", "epoch 2", "7", "epoch 3"));
        Items("", TicksAtRollbacks("9", "9"));
        Items("", TicksAtRollbacks("epoch 2", "9", "epoch 2"));
        Items("7", TicksAtRollbacks("9", "saved", "epoch 2", "7", "epoch 3"));
    }

    public static void OnlyWhatTheServerMayNotHaveReadIsUncertain()
    {
        var network = new Network();
        var room = network.Join();
        room.Send("read");
        network.Advance(1000);
        room.Send("perhaps");
        network.Last.Break();
        network.Advance(0);
        network.Last.Receive("[3, '$uncertain', {'messages': [{'type': 'buy', 'data': 7}, {'type': 'wave'}]}]");
        network.Advance(0);
        Items("Reconnecting CONNECTION_CLOSED perhaps | Playing | Playing UNAVAILABLE buy,wave", network.Told);
    }

    public static void MessagesWaitForTheNextConnectionInOrder()
    {
        var network = new Network();
        var room = network.Join();
        room.Send("one");
        network.Last.Break();
        That(room.Send("two") && room.Send("three"), "they are queued");
        network.Advance(0);
        Items("two | three", network.Last.Messages.Select(message => message["type"].As<string>()));
    }

    public static void ASilentServerIsLeftForTheNextOne()
    {
        var network = new Network();
        var room = network.Join("a", "b");
        network.Last.Server.Respond = Server.Ignore;
        room.Send("void");
        network.Until(() => network.Told.Count == 2);
        Items("Reconnecting CONNECTION_CLOSED void | Playing", network.Told);
        Items("4000 | 1 | ws://b/", new object[] { network.Now, network.OpenCount, room.Address });
    }

    public static void ASlowStateIsWaitedForLongerEachTime()
    {
        var network = new Network { ["a"] = new Server() };
        network["a"].Respond = (packet, socket) =>
            network.After(packet[0].As<int>() == 9 ? 4500 : 0, () => Server.Accept(packet, socket));
        var room = network.Join();
        network.Until(() => room.Ping != null);
        Items("2 | 4500", new[] { network.Sockets.Count, room.Ping.Value.TotalMilliseconds });
    }

    public static void AnAppThatResumesDoesNotWaitForTheEndOfABackoff()
    {
        var network = new Network();
        var room = network.Join();
        network["a"] = Server.Down;
        network.Last.Break();
        network.Advance(20000);
        network["a"] = new Server();
        network.Client.CheckConnections();
        network.Advance(0);
        Equal(RoomStatus.Playing, room.Status);
    }

    public static void ALeaveDuringAReconnectEndsIt()
    {
        foreach (var server in new[] { Server.Down, new Server() })
        {
            var network = new Network();
            var room = network.Join();
            network["a"] = server;
            network.Last.Break();
            room.Send("never");
            var leaves = new[] { room.LeaveAsync(), room.LeaveAsync() };
            network.Advance(5000);
            Items("Reconnecting CONNECTION_CLOSED | Left  unsent never", network.Told);
            Items("2 | 0 | 2", new[] { network.Sockets.Count, network.OpenCount, leaves.Count(leave => leave.IsCompleted) });
        }
    }

    public static void AConnectionThatEndsWhileThePlayerLeavesIsNotReplaced()
    {
        var network = new Network();
        var room = network.Join();
        network.Last.Server.Respond = (packet, socket) => socket.Break();
        room.LeaveAsync();
        network.Advance(5000);
        Items("Left", network.Told);
        Equal(1, network.Sockets.Count);
    }

    public static void ARoomThatMovesTwiceAtOnceIsFollowedToTheEnd()
    {
        var network = new Network();
        network["b"] = Server.OnRequest((packet, socket) =>
        {
            Server.Accept(packet, socket);
            socket.Receive("[3, '$redirect', {'address': 'c'}]");
        });
        var room = network.Join();
        network.Sockets[0].Receive("[3, '$redirect', {'address': 'b'}]");
        network.Sockets[0].Receive("[3, '$redirect', {'address': 'd'}]");
        network.Advance(0);
        Items("ws://c/ | 4 | 1", new object[] { room.Address, network.Told.Count, network.OpenCount });
    }

    public static void ARemovedPlayerIsToldWhyAndStaysAway()
    {
        var network = new Network();
        var room = network.Join();
        network.Last.FromRoom("$left", "{'reason': 'moved', 'canReconnect': true}");
        network.Advance(0);
        network.Last.FromRoom("$left", "{'reason': 'idle', 'canReconnect': false}");
        network.Advance(0);
        Items("Reconnecting REMOVED | Playing | Left REMOVED", network.Told);
        Items("False | 0", new object[] { room.Send("late"), network.OpenCount });
    }

    static Server Announcing(params string[] addresses) => Server.OnRequest((packet, socket) =>
    {
        socket.Receive($"[3, '$addresses', {JsonValue.From(new { addresses })}]");
        Server.Accept(packet, socket);
    });

    /// <summary>It takes the room over if the player cannot reach the owner.</summary>
    static Server Redirecting(string owner) => Server.OnRequest((packet, socket) =>
    {
        if (packet[3]["unreachable"].As<string>() == owner) Server.Accept(packet, socket);
        else socket.Receive($"[1, {packet[1]}, {{'redirect': '{owner}'}}]");
    });

    /// <summary>Ends the connection, and returns the URLs that were tried until the player was back, and the time.</summary>
    static string Lose(Network network, Room room, Server fate)
    {
        int count = network.Sockets.Count, lostAt = network.Now;
        var lost = network.Sockets.Last(socket => !socket.IsClosed);
        network[lost.Url.Authority] = fate;
        lost.Break();
        network.Until(() => room.Status != RoomStatus.Reconnecting);
        Items("Playing | 1", new object[] { room.Status, network.OpenCount });
        return $"{string.Join(" ", network.Sockets.Skip(count).Select(socket => socket.Url))} in {network.Now - lostAt} ms";
    }

    static List<int> TicksAtRollbacks(params string[] events)
    {
        var network = new Network();
        var room = network.Join();
        var ticks = new List<int>();
        room.RolledBack += () => ticks.Add(room.State["tick"].As<int>());
        foreach (var words in events.Select(text => text.Split(' ')))
        {
            if (words[0] == "epoch") network.Last.Receive($"[3, '$restored', {{'epoch': {words[1]}}}]");
            else if (words[0] == "saved") network.Last.Receive("[3, '$saved', {}]");
            else network.Last.ShowState($"{{'tick': {words[0]}}}");
        }
        room.Update();
        return ticks;
    }
}
