using System;
using System.Collections.Generic;
using System.Linq;
using System.Threading;
using Roomraft;
using static Check;

/// <summary>What requests, live lists and queues have only in C#. The rest is in the shared scenarios.</summary>
static class Asking
{
    public static void DisposingOfARoomWaitsForNoRequest()
    {
        var network = new Network();
        var room = network.Join();
        var saving = room.RequestAsync("save");
        var leaving = room.LeaveAsync();
        room.Dispose();
        Contains("has left", Fails("TIMEOUT", () => network.Run(saving)).Message);
        network.Until(() => leaving.IsCompleted);
        Equal(0, network.Now);
        Items("JoinRoom | LeaveRoom", network.Last.Calls);
    }

    public static void ARequestHasTypesAndCanBeCancelled()
    {
        var network = new Network();
        var room = network.Join();
        var cancellation = new CancellationTokenSource();
        var oldest = room.RequestAsync("buy", cancellationToken: cancellation.Token);
        cancellation.Cancel();
        Throws<OperationCanceledException>(() => network.Run(oldest));
        var price = room.RequestAsync<int>("buy", new { ItemId = 7 });
        var sent = network.Last.Messages.Last()["data"];
        Items("2 | {\"item_id\":7}", new[] { sent["oldest"], sent["data"] });
        network.Last.FromRoom("$response", $"{{'client': {sent["client"]}, 'id': 2, 'data': 30}}");
        Equal(30, network.Run(price));
    }

    public static void AWatchThatIsRefusedLaterWarnsOnce()
    {
        var network = new Network();
        network.After(5, () => network.Last.Receive("[3, '$rooms', {'whole': true, 'rooms': []}]"));
        network.Run(network.Connect().WatchRoomsAsync());
        network["a"] = Server.Refusing("'NOT_FOUND', 'no such type'");
        network.Last.Break();
        network.Advance(9000);
        Contains("outdated: no such type", network.Warnings.Single());
    }

    public static void AnAttributeWithACapitalIsRefusedUnlessItsKeyIsGiven()
    {
        var client = new Network().Connect();
        var unclear = new { GameMode = "duel" };
        Contains("GameMode", Throws<ArgumentException>(() => client.CreateAsync("arena", new JoinOptions { Metadata = unclear })).Message);
        Contains("GameMode", Throws<ArgumentException>(() => client.ListRoomsAsync(new RoomQuery { Metadata = unclear })).Message);
        That(!client.CreateAsync("arena", new JoinOptions { Metadata = new Dictionary<string, int> { ["GameMode"] = 1 } }).IsFaulted, "a key");
    }

    public static void OnlyTheCallThatHasTakenASearchOverGetsItsNewsAndCanCancelIt()
    {
        var network = new Network();
        var client = network.Connect();
        var told = new List<int>();
        var cancellations = new[] { new CancellationTokenSource(), new CancellationTokenSource() };
        var calls = cancellations.Select((cancellation, number) =>
        {
            var call = client.FindMatchAsync("tag", new MatchOptions { OnWait = _ => told.Add(number) }, cancellation.Token);
            network.Advance(100);
            return call;
        }).ToArray();
        cancellations[0].Cancel();
        network.Last.Receive("[3, '$waiting', {'waitedMs': 0}]");
        network.Advance(100);
        client.Update();
        Items("1", told);
        cancellations[1].Cancel();
        Throws<OperationCanceledException>(() => network.Run(calls[1]));
        Items("FindMatch | LeaveQueue", network.Sockets.SelectMany(socket => socket.Calls));
    }
}
