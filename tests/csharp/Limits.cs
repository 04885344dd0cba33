using System.Collections.Generic;
using System.Linq;
using Roomraft;
using static Check;

static class Limits
{
    static readonly string Drawing = new string('x', 400000);

    public static void AMessageAboveTheSizeLimitIsRefusedByNameAndTheOthersAreSent()
    {
        var network = new Network();
        var room = network.Join();
        var errors = new List<string>();
        room.ErrorReceived += error => errors.Add(error.Message);
        var limit = "[3,'RoomMessage',{'type':'chat','data':''}]".Length + 300;
        network.Last.Receive($"[3, '$limits', {{'messageBytes': {limit}}}]");
        var euros = new string('\u20ac', 100);
        Items("True | False | True", new[] { euros, euros + "!", "next" }.Select(text => room.Send("chat", text)));
        room.Update();
        Items($"{euros} | next", network.Last.Messages.Select(message => message["data"].As<string>()));
        Items($"\"chat\" was not sent: it exceeds the server's message size limit of {limit} bytes", errors);
        Items("", network.Warnings);
    }

    public static void AnOversizeRequestIsNotRetried()
    {
        var network = new Network { ["a"] = Server.OnRequest((packet, socket) => socket.Listener.OnClose(1009, "oversize")) };
        Contains("message size limit", Fails("INVALID_REQUEST", () => network.Join()).Message);
        Equal(1, network.Sockets.Count);
    }

    public static void AFullReconnectQueueIsReportedOncePerOutage()
    {
        var network = new Network();
        var room = network.Join();
        for (var outages = 1; outages <= 2; outages++)
        {
            network.Last.Break();
            for (var count = 0; count < 300; count++) Equal(count < 200, room.Send("move"));
            network.Advance(1000);
            Items($"{outages} | 200", new[] { network.Warnings.Count, network.Last.Messages.Count() });
        }
        Contains("reconnect queue holds 200 messages", network.Warnings[0]);
    }

    public static void MessagesDroppedBeforeTheFirstHandlerAreReportedOnce()
    {
        var network = new Network();
        var room = network.Join();
        for (var tick = 0; tick < 1005; tick++) network.Last.FromRoom("tick", $"{tick}");
        room.Update();
        var ticks = new List<int>();
        room.OnMessage("other", _ => { });
        room.OnMessage<int>("tick", ticks.Add);
        network.Advance(10);
        Items("5 | 1000 | 1", new[] { ticks[0], ticks.Count, network.Warnings.Count });
        Contains("oldest 5 messages", network.Warnings[0]);
    }

    public static void WithoutUpdateOnlyTheLatestMessagesAndStatesAreKept()
    {
        var network = new Network();
        var room = network.Join();
        List<int> messages = new List<int>(), states = new List<int>();
        room.OnState<int>(states.Add);
        room.OnMessage<int>("tick", tick =>
        {
            That(room.State.As<int>() >= tick, "a message never comes before its state");
            messages.Add(tick);
        });
        for (var tick = 0; tick < 10007; tick++)
        {
            network.Last.ShowState($"{tick}");
            network.Last.FromRoom("tick", $"{tick}");
        }
        room.Update();
        Items("7 | 10000 | 32 | 10006", new[] { messages[0], messages.Count, states.Count, states.Last() });
        Contains("dropped the oldest 7 messages: only 10000 messages or 8 MiB", network.Warnings.Single());

        var received = 0;
        room.BinaryReceived += bytes => received += bytes.Length;
        for (var count = 0; count < 20; count++) network.Last.Listener.OnBinary(new byte[1 << 20]);
        room.Update();
        Equal(8 << 20, received);
    }

    public static void APauseOfTheWholeGameEndsNoConnection()
    {
        var network = new Network();
        var room = network.Join();
        network.Advance(2000);
        network.Now += 100000;
        network.Advance(10000);
        Items("Playing | 1", new object[] { room.Status, network.Sockets.Count });
    }

    public static void AServerThatIsDownDoesNotHideTheLimitThatAnotherOneNames()
    {
        var network = new Network { ["a"] = Server.Refusing("'UNAVAILABLE', 'too many rooms'"), ["b"] = Server.Down };
        Equal("too many rooms", Fails("UNAVAILABLE", () => network.Join("a", "b")).Message);
    }

    public static void ARateLimitedLeaveIsRetried()
    {
        var network = new Network();
        var room = network.Join();
        network.Last.Server.Respond = Server.Refusing("'RATE_LIMITED', 'too many packets'").Respond;
        network.After(100, () => network.Last.Server.Respond = Server.Accept);
        var leaving = room.LeaveAsync();
        network.Until(() => leaving.IsCompleted);
        Items("JoinRoom | LeaveRoom | LeaveRoom", network.Last.Calls);
    }

    public static void AListThatTheServerTruncatesIsFetchedInFull()
    {
        var network = new Network();
        network["a"] = Server.OnRequest((packet, socket) =>
        {
            var offset = packet[3]["offset"].As<int>();
            var wanted = "abcde".Skip(offset).Take(packet[3]["limit"].As<int?>() ?? 5).Select(roomId => new { roomId }).ToList();
            var page = new { rooms = wanted.Take(2), nextOffset = wanted.Count > 2 ? offset + 2 : (int?)null };
            socket.Receive($"[1, {packet[1]}, {JsonValue.From(page, JsonNaming.AsDeclared)}]");
        });
        Items("a | b | c | d | e", network.Run(network.Connect().ListRoomsAsync()).Select(room => room.RoomId));
        Items("b | c | d", network.Run(network.Client.ListRoomsAsync(offset: 1, limit: 3)).Select(room => room.RoomId));
        Equal(0, network.OpenCount);
    }

    public static void AnAnnouncedDownloadKeepsTheConnectionAndTheUsualTimeoutAppliesAfterIt()
    {
        var network = new Network();
        var room = Stalled(network);
        network.Last.Receive($"[3, '$busy', {{'bytes': {Drawing.Length}}}]");
        network.Advance(40000);
        That(room.Status == RoomStatus.Playing && network.Last.Sent.Count > 10, "the server keeps hearing from the client");
        network.Last.FromRoom("drawing", $"'{Drawing}'");
        network.Advance(7000);
        Equal(RoomStatus.Reconnecting, room.Status);
    }

    public static void ATransferGetsTimeInProportionToItsSize()
    {
        Equal(13000, LostAt((room, socket) => socket.Receive("[3, '$busy', {'bytes': 81920}]")));
        Equal(4000, LostAt((room, socket) => room.Send("drawing", "small")));
        Equal(16000, LostAt((room, socket) => room.Send("drawing", Drawing)));
    }

    public static void AnUploadLastsWhileTheServerReportsProgressAndItsHeartbeatConfirmsNoLaterMessage()
    {
        var network = new Network();
        var room = Stalled(network);
        for (var second = 1; second <= 42; second++)
            network.After(second * 1000, () => network.Last.Receive("[3, '$busy', {'receiving': true}]"));
        room.Send("drawing", Drawing);
        network.Advance(2000);
        room.Send("later");
        network.Advance(40000);
        network.Last.Receive("[9]");
        network.Last.Break();
        room.Update();
        Items("Reconnecting CONNECTION_CLOSED later", network.Told);
    }

    public static void ALargeFirstStateMayTakeLongerThanTheTimeout()
    {
        var network = new Network();
        network["a"] = Server.OnRequest((packet, socket) =>
        {
            socket.Server.Respond = Server.Ignore;
            socket.Receive($"[1, {packet[1]}, {{'roomId': 'room', 'state': true}}]");
            socket.Receive($"[3, '$busy', {{'bytes': {Drawing.Length}}}]");
            network.After(30000, () => socket.ShowState($"'{Drawing}'"));
        });
        Equal(Drawing, network.Join().State.As<string>());
    }

    /// <summary>A player whose heartbeats get no reply.</summary>
    static Room Stalled(Network network)
    {
        network["a"] = new Server();
        var room = network.Join();
        network["a"].Respond = Server.Ignore;
        return room;
    }

    static int LostAt(System.Action<Room, FakeSocket> start)
    {
        var network = new Network();
        var room = Stalled(network);
        start(room, network.Last);
        network.Until(() => room.Status == RoomStatus.Reconnecting);
        return network.Now;
    }
}
