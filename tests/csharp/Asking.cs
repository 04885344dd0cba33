using System;
using System.Collections.Generic;
using System.Linq;
using System.Threading;
using Roomraft;
using static Check;

/// <summary>Requests, live lists and queues at bad moments.</summary>
static class Asking
{
    public static void ARequestIsRepeatedWithItsIdUntilItIsAnsweredAndIsNeverUncertain()
    {
        var network = new Network();
        var room = network.Join();
        var price = room.RequestAsync<int>("buy", new { ItemId = 7 });
        var first = network.Last.Messages.Single();
        Equal(Json("{'item_id': 7}"), first["data"]["data"]);
        network.Last.Break();
        network.Advance(2000);
        network.Last.Receive("[3, '$restored', {'epoch': 2}]");
        network.Last.Receive($"[3, '$uncertain', {{'messages': [{first}]}}]");
        Items($"{first} | {first} | {first}", network.Last.Messages);
        network.Last.FromRoom("$response", "{'client': 'other', 'id': 1, 'data': 1}");
        network.Last.FromRoom("$response", $"{{'client': {first["data"]["client"]}, 'id': 1, 'data': 30}}");
        Equal(30, network.Run(price));
        network.Advance(5000);
        Equal(3, network.Last.Messages.Count());
        Items("Reconnecting CONNECTION_CLOSED | Playing", network.Told);
    }

    public static void AnUnansweredRequestSaysWhetherItMayHaveBeenHandled()
    {
        var network = new Network();
        var room = network.Join();
        var sent = room.RequestAsync("buy", null, TimeSpan.FromSeconds(3));
        network["a"] = Server.Down;
        network.Last.Break();
        var queued = room.RequestAsync("buy");
        Contains("may or may not", Fails("TIMEOUT", () => network.Run(sent)).Message);
        Equal(3000, network.Now);
        room.LeaveAsync();
        Contains("was not sent", Fails("UNAVAILABLE", () => network.Run(queued)).Message);
        Fails("UNAVAILABLE", () => network.Run(room.RequestAsync("buy")));
    }

    public static void ALeaveWaitsForEarlierRequestsAlsoAcrossAReconnectAndRefusesLaterOnes()
    {
        var network = new Network();
        var room = network.Join();
        var answered = room.RequestAsync<int>("save");
        var unanswered = room.RequestAsync("save", null, TimeSpan.FromSeconds(5));
        var leaving = room.LeaveAsync();
        Contains("is leaving", Fails("UNAVAILABLE", () => network.Run(room.RequestAsync("buy"))).Message);
        network.Last.Break();
        network.Advance(1000);
        var client = network.Last.Messages.First()["data"]["client"];
        network.Last.FromRoom("$response", $"{{'client': {client}, 'id': 1, 'data': 7}}");
        Equal(7, network.Run(answered));
        network.Until(() => network.Last.Calls.Contains("LeaveRoom"));
        Equal(5000, network.Now);
        Contains("did not answer", Fails("TIMEOUT", () => network.Run(unanswered)).Message);
        That(leaving.IsCompleted && network.OpenCount == 0, "the player has left");
    }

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

    public static void RequestsAreLimitedInNumberAndSizeAndCanBeCancelled()
    {
        var network = new Network();
        var room = network.Join();
        network.Last.Receive("[3, '$limits', {'messageBytes': 500}]");
        Contains("size limit",
            Fails("INVALID_REQUEST", () => network.Run(room.RequestAsync("draw", new string('x', 500)))).Message);
        var cancellation = new CancellationTokenSource();
        var oldest = room.RequestAsync("buy", cancellationToken: cancellation.Token);
        for (var count = 1; count < 100; count++) room.RequestAsync("buy");
        Fails("RATE_LIMITED", () => network.Run(room.RequestAsync("buy")));
        cancellation.Cancel();
        Throws<OperationCanceledException>(() => network.Run(oldest));
        room.RequestAsync("buy");
        Items("2 | 3", network.Last.Messages.Skip(99).Select(message => message["data"]["oldest"]));
    }

    public static void AWatchedListFollowsItsChangesAcrossALongOutage()
    {
        var network = new Network { ["a"] = Listing("{'roomId': 'x'}, {'roomId': 'y'}, {'roomId': 'z'}") };
        var watcher = network.Run(network.Connect().WatchRoomsAsync());
        var lists = new List<string>();
        watcher.Changed += rooms => lists.Add(string.Concat(rooms.Select(room => room.RoomId + room.PlayerCount)));
        network.Last.Receive("[3, '$rooms', {'rooms': [{'roomId': 'n'}, {'roomId': 'x', 'playerCount': 2}], 'removed': ['y']}]");
        network["a"] = Server.Down;
        network.Last.Break();
        network.Advance(100000);
        network["a"] = Listing("{'roomId': 'q'}");
        network.Advance(3000);
        Items("x0y0z0 | x2z0n0 | q0", lists);
        watcher.Dispose();
        Equal(0, network.OpenCount);
    }

    public static void AWatchedListInsertsRoomsAtTheirPositions()
    {
        var network = new Network { ["a"] = Listing("{'roomId': 'b'}, {'roomId': 'x'}, {'roomId': 'c'}, {'roomId': 'e'}") };
        var watcher = network.Run(network.Connect().WatchRoomsAsync());
        var lists = new List<string>();
        watcher.Changed += rooms => lists.Add(string.Concat(rooms.Select(room => room.RoomId)));
        network.Last.Receive("[3, '$rooms', {'rooms': [{'roomId': 'a'}, {'roomId': 'c'}, {'roomId': 'd'}], 'removed': ['x'], 'positions': [0, 2, 3]}]");
        network.Advance(100);
        Items("bxce | abcde", lists);
    }

    public static void AWatchLeavesAStaleServerAndOutlastsRefusals()
    {
        var network = new Network { ["a"] = Listing("") };
        var watcher = network.Run(network.Connect().WatchRoomsAsync());
        network["a"] = Server.Refusing("'NOT_FOUND', 'no such type'");
        network.Last.Receive("[3, '$rooms', {'stale': true}]");
        network.Advance(9000);
        Equal(6, network.Sockets.Count);
        Contains("outdated: no such type", network.Warnings.Single());
        Fails("NOT_FOUND", () => network.Run(network.Client.WatchRoomsAsync()));
        network["a"] = Listing("{'roomId': 'q'}");
        network.Until(() => watcher.Rooms.Count == 1);
        Equal(1, network.OpenCount);
    }

    public static void ATicketKeepsItsWaitingTimeAcrossALostServerAndAnExpiredSeat()
    {
        var network = new Network();
        var waits = new List<double>();
        var options = new MatchOptions { PlayerData = "Ada", OnWait = wait => waits.Add(wait.Waited.TotalSeconds) };
        var finding = network.Connect().FindMatchAsync("tag", options);
        network.Advance(100000);
        network.Last.Receive("[3, '$waiting', {'waitedMs': 100000, 'resume': 'signed'}]");
        network.Last.Break();
        foreach (var seatServer in new[] { Server.Refusing("'NOT_FOUND', 'expired'"), new Server() })
        {
            network["a"] = new Server();
            network.Advance(3000);
            Equal(Json("{'queue': 'tag', 'addresses': true, 'reasons': true, 'resume': 'signed'}"), network.Last.Sent[0][3]);
            network["a"] = seatServer;
            network.Last.Receive("[3, '$match', {'roomId': 'room', 'reservation': 'seat', 'team': 1}]");
            network.Advance(0);
        }
        Equal(1, network.Run(finding).Team);
        Items("\"seat\" | \"Ada\" | 1",
            new object[] { network.Last.Sent[0][3]["reservation"], network.Last.Sent[0][3]["playerData"], network.OpenCount });
        Items("100", waits);
    }

    public static void ATicketEndsWhenItIsRefusedOrCancelled()
    {
        var network = new Network();
        network.After(100,
            () => network.Last.Receive("[3, '$unmatched', {'code': 'NOT_FOUND', 'message': 'no', 'reason': 'full'}]"));
        Equal(RefusalReasons.Full, Fails("NOT_FOUND", () => network.Run(network.Connect().FindMatchAsync("tag"))).Reason);
        foreach (var isMatched in new[] { false, true })
        {
            var cancellation = new CancellationTokenSource();
            var finding = network.Client.FindMatchAsync("tag", null, cancellation.Token);
            network.Advance(100);
            network.Last.Server.Respond = Server.Ignore;
            if (isMatched) network["a"] = Server.OnRequest(Server.Ignore);
            if (isMatched) network.Last.Receive("[3, '$match', {'roomId': 'room', 'reservation': 'seat', 'team': 0}]");
            network.After(100, cancellation.Cancel);
            Throws<OperationCanceledException>(() => network.Run(finding));
            Items(isMatched ? "JoinRoom | LeaveRoom" : "FindMatch | LeaveQueue", network.Last.Calls);
            Items("FindMatch | LeaveQueue", network.Sockets.Last(socket => socket.Calls.First() == "FindMatch").Calls);
            Equal(0, network.OpenCount);
        }
    }

    public static void ASearchNamesTheMatchThatHasNotFilledAndKeepsItsWaitingTime()
    {
        var network = new Network();
        var waits = new List<int?>();
        var finding = network.Connect().FindMatchAsync("tag", new MatchOptions { OnWait = wait => waits.Add(wait.PartyWaiting) });
        network.Advance(100);
        network.Last.Receive("[3, '$waiting', {'waitedMs': 0, 'resume': 'signed', 'party': {'waiting': 2, 'size': 3}}]");
        network.Advance(100);
        network.Client.Update();
        network.Last.Receive(Match);
        var room = network.Run(finding);
        room.StatusChanged += change => Equal(RefusalReasons.Unfilled, change.Error.Reason);
        network.Last.FromRoom("$left", "{'reason': 'the match has not filled'}");
        foreach (var resume in new[] { "signed", null })
        {
            network.Client.FindMatchAsync("tag");
            network.Advance(100);
            Equal(resume, network.Last.Sent[0][3]["resume"].StringOrNull);
            Equal(Json("['room']"), network.Last.Sent[0][3]["formerRooms"]);
        }
        Items("2", waits);
    }

    public static void ASingleSearchReplacesTheOneInItsQueueAndItsSeatEndsTheOthers()
    {
        var network = new Network();
        network.Options.SingleSearch = true;
        var client = network.Connect();
        var searches = new[] { "tag", "tag", "duel", "race" }.Select((queue, skill) =>
        {
            var finding = client.FindMatchAsync(queue, new MatchOptions { Skill = skill });
            network.Advance(100);
            return finding;
        }).ToArray();
        Equal(3, network.OpenCount);
        foreach (var socket in network.Sockets.Skip(1).Take(2).ToArray()) socket.Receive(Match);
        network.Run(searches[1]);
        foreach (var ended in new[] { 0, 2, 3 })
        {
            Equal(RefusalReasons.Replaced, Fails("INVALID_REQUEST", () => network.Run(searches[ended])).Reason);
            Items("FindMatch | LeaveQueue", network.Sockets[ended].Calls);
        }
        Items("5 | 1", new[] { network.Sockets.Count, network.OpenCount });
    }

    public static void TheSameSingleSearchTakesOverTheJoinOfTheFirst()
    {
        var network = new Network();
        network.Options.SingleSearch = true;
        var first = network.Connect().FindMatchAsync("tag");
        network.Advance(100);
        network["a"] = Server.OnRequest((packet, socket) => network.After(500, () => Server.Accept(packet, socket)));
        network.Last.Receive(Match);
        network.Advance(100);
        Equal(RoomStatus.Playing, network.Run(network.Client.FindMatchAsync("tag")).Status);
        Equal(RefusalReasons.Replaced, Fails("INVALID_REQUEST", () => network.Run(first)).Reason);
        Items("FindMatch | JoinRoom", network.Sockets.SelectMany(socket => socket.Calls));
    }

    public static void OnlyTheCallThatHasTakenASearchOverGetsItsNewsAndCanCancelIt()
    {
        var network = new Network();
        network.Options.SingleSearch = true;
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

    public static void ASearchNamesAMatchThatTheClientHasReconnectedToAndIsLeaving()
    {
        var network = new Network();
        var room = network.Run(network.Connect().ReconnectAsync("secret"));
        room.LeaveAsync();
        network.Client.FindMatchAsync("tag");
        network.Advance(100);
        Equal(Json($"['{room.Id}']"), network.Last.Sent[0][3]["formerRooms"]);
    }

    const string Match = "[3, '$match', {'roomId': 'room', 'reservation': 'seat', 'team': 0}]";

    static Server Listing(string rooms) => Server.OnRequest((packet, socket) =>
    {
        Server.Accept(packet, socket);
        socket.Receive($"[3, '$rooms', {{'whole': true, 'rooms': [{rooms}]}}]");
    });
}
