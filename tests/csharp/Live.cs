using System;
using System.Collections.Concurrent;
using System.Collections.Generic;
using System.Diagnostics;
using System.Linq;
using System.Threading;
using System.Threading.Tasks;
using Roomraft;
using static Check;

/// <summary>Players at real servers, whose addresses are the arguments.</summary>
public static class Live
{
    public sealed class Wave
    {
        public string From;
        public string Data;
    }

    public sealed class Arena
    {
        public Dictionary<string, Fighter> Fighters;
        public List<Mapping.Vector> Coins;
    }

    public sealed class Fighter
    {
        public Mapping.Vector At { get; set; }
        public float Dx { get; set; }
    }

    static readonly ClientOptions Patient = new ClientOptions { Timeout = TimeSpan.FromSeconds(30) };

    public static async Task PlayersMeetThroughRedirectsAndHearEachOtherInUpdate()
    {
        var clients = Harness.Arguments.Select(address => new Client(address, Patient)).ToList();
        var table = new { tableColor = "gr\u00fcn" };
        var rooms = new List<Room>();
        foreach (var client in clients) rooms.Add(await client.JoinOrCreateAsync("arena", new JoinOptions { Metadata = table }));
        Equal(1, rooms.Select(room => room.Id + room.Address).Distinct().Count());
        Room ada = rooms[0], ben = rooms[1];

        var waves = new List<Wave>();
        var thread = Thread.CurrentThread;
        ada.OnMessage<Wave>("wave", wave => waves.Add(Thread.CurrentThread == thread ? wave : null));
        var text = string.Concat(Enumerable.Repeat("\u20ac\ud83d\ude00", 20000));
        ben.Send("wave", text);
        Until(ada.Update, () => waves.Count > 0 && ada.Ping != null);
        That(waves[0].From == ben.PlayerId && waves[0].Data == text, "the large message arrives whole");

        var errors = new List<string>();
        ben.ErrorReceived += error => errors.Add(error.Message);
        That(!ben.Send("wave", new string('x', 1 << 20)) && ben.Send("$mine"), "only the oversize message is held back");
        Until(ben.Update, () => errors.Count == 2);

        var listed = (await clients[2].ListRoomsAsync(new RoomQuery { RoomType = "arena", Metadata = table,
            HasSpace = true })).Single();
        Items($"{ada.Id} | gr\u00fcn", new[] { listed.RoomId, listed.Metadata["tableColor"].As<string>() });
        await ben.LeaveAsync();
        var owner = new Client(ada.Address, Patient);
        Equal(2, (await owner.GetRoomInfoAsync(ada.Id)).PlayerIds.Count);

        var told = Record(ada);
        var again = await clients[1].ReconnectAsync(ada.Token);
        Until(ada.Update, () => told.Count > 0);
        Items($"Left | another connection has taken this seat | {ada.PlayerId}",
            new object[] { ada.Status, told[0].Error.Message, again.PlayerId });

        var hidden = await owner.JoinOrCreateAsync("arena", new JoinOptions { Private = true });
        Equal(hidden.Id, (await owner.JoinAsync(hidden.Id.Substring(hidden.Id.Length - 8).ToLowerInvariant())).Id);
        Fails("NOT_FOUND", () => Wait(owner.JoinAsync("unheard-of")));
    }

    /// <summary>The servers' public addresses are wrong.</summary>
    public static async Task PlayersAreRelayedIfTheyCannotFollowRedirects()
    {
        var rooms = new List<Room>();
        foreach (var address in Harness.Arguments) rooms.Add(await new Client(address, Patient).JoinOrCreateAsync("relay"));
        Equal(1, rooms.Select(room => room.Id).Distinct().Count());
        for (var round = 0; round < rooms.Count; round++) Plays(rooms[round], round);
    }

    public static async Task AScriptGetsNamesInCamelCase()
    {
        Func<ClientOptions, Task<string>> names = async options =>
        {
            var data = new JoinOptions { Options = new { MapName = 1 }, PlayerData = new { TeamName = 1 } };
            var room = await new Client(Harness.Arguments[0], options).CreateAsync("game", data);
            return await room.RequestAsync<string>("names", new { TargetId = 1 });
        };
        Equal("mapName,teamName,targetId", await names(new ClientOptions()));
        Equal("map_name,team_name,target_id", await names(new ClientOptions { Naming = JsonNaming.SnakeCase }));
    }

    /// <summary>The second argument is a token for "ada". A guest's token and its id follow.</summary>
    public static async Task APlayerLogsIn()
    {
        string address = Harness.Arguments[0], token = Harness.Arguments[1];
        Fails("UNAUTHORIZED", () => Wait(new Client(address).JoinOrCreateAsync("relay")));
        Fails("UNAUTHORIZED", () => Wait(new Client(address, new ClientOptions { Token = "forged" }).JoinOrCreateAsync("relay")));
        var clients = new[]
        {
            new Client(address, new ClientOptions { Token = token }),
            new Client(address, new ClientOptions { TokenProvider = () => Task.Run(() => token) }),
            new Client($"ws://{address}/play?token={token}"),
        };
        foreach (var client in clients) Equal("ada", (await client.JoinOrCreateAsync("relay")).PlayerId);
        var guest = new Client(address, new ClientOptions { Token = Harness.Arguments[2] });
        Equal(Harness.Arguments[3], (await guest.JoinOrCreateAsync("relay")).PlayerId);
    }

    public static async Task AGameThatDoesNotUpdateKeepsItsSeatWhenItsServerIsKilled()
    {
        var room = await new Client(Harness.Arguments[0], Patient).JoinOrCreateAsync("arena");
        string playerId = room.PlayerId, victim = room.Address;
        var told = Record(room);
        Plays(room, 1);
        Order("await-snapshot", room.Address);
        Order("kill", victim);
        Until(() => { }, () => room.Status == RoomStatus.Playing && room.Address != victim);
        Equal(0, told.Count);
        Plays(room, 2);
        Items($"Reconnecting | Playing | {playerId}", new object[] { told[0].Status, told.Last().Status, room.PlayerId });
    }

    public static async Task WhatASilentServerWasSentIsUncertain()
    {
        var room = await new Client(Harness.Arguments, Patient).JoinOrCreateAsync("arena");
        var told = Record(room);
        Plays(room, 1);
        Order("await-snapshot", room.Address);
        Order("pause", room.Address);
        room.Send("buy", new { Id = 7 });
        Until(room.Update, () => told.LastOrDefault()?.Status == RoomStatus.Playing);
        Contains("silent for 3 s", told[0].Error.Message);
        Items("buy | {\"id\":7}", new object[] { told.Last().Uncertain.Last().Type, told.Last().Uncertain.Last().Data });
        Plays(room, 2);
    }

    public static async Task APlayerFollowsItsRoomFromAServerThatStops()
    {
        var room = await new Client(Harness.Arguments, Patient).JoinOrCreateAsync("arena");
        var rollbacks = 0;
        room.RolledBack += () => rollbacks++;
        Plays(room, 1);
        var victim = room.Address;
        Order("stop", victim);
        Until(room.Update, () => room.Status == RoomStatus.Playing && room.Address != victim);
        Plays(room, 2);
        Equal(0, rollbacks);
    }

    /// <summary>The servers run the example `arena`.</summary>
    public static async Task APlayerAndASpectatorSeeATypedStateAndItsRollback()
    {
        var client = new Client(Harness.Arguments[0], Patient);
        var room = await client.JoinOrCreateAsync("arena");
        Equal(20, room.State.As<Arena>().Coins.Count);
        var spectator = await client.SpectateAsync(room.Id);
        Arena watched = null;
        spectator.OnState<Arena>(arena => watched = arena);
        var rolledBack = new HashSet<Room>();
        room.RolledBack += () => rolledBack.Add(room);
        spectator.RolledBack += () => rolledBack.Add(spectator);
        room.Send("steer", new { Dx = -0.5f, Dy = 0 });
        Until(client.Update, () => watched?.Fighters[room.PlayerId].Dx == -0.5f);
        Order("await-snapshot", room.Address);
        Order("kill", room.Address);
        Until(client.Update, () => rolledBack.Count == 2);
        room.Send("steer", new { Dx = 1, Dy = 0 });
        Until(client.Update, () => watched.Fighters[room.PlayerId].Dx == 1);
    }

    /// <summary>The servers run the shop of `tests/support/shop.rs`.</summary>
    public static async Task EachRequestIsHandledOnceWhileTheServerIsKilled()
    {
        var room = await new Client(Harness.Arguments[0], Patient).JoinOrCreateAsync("shop");
        var told = Record(room);
        Equal("not for sale", Fails("REFUSED", () => Wait(room.RequestAsync("refuse"))).Message);
        Fails("TIMEOUT", () => Wait(room.RequestAsync("never", timeout: TimeSpan.FromMilliseconds(50))));
        var receipts = new ConcurrentDictionary<int, string>();
        var done = new CancellationTokenSource();
        var buyers = Enumerable.Range(0, 3).Select(async buyer =>
        {
            for (var count = 0; !done.IsCancellationRequested; count++)
            {
                var id = $"{buyer}-{count}";
                That(receipts.TryAdd(await room.RequestAsync<int>("buy", new { id }), id), "each receipt is new");
            }
        }).ToArray();
        Until(room.Update, () => receipts.Count > 10);
        Order("kill", room.Address);
        Until(room.Update, () => told.LastOrDefault()?.Status == RoomStatus.Playing);
        done.Cancel();
        await Task.WhenAll(buyers);
        room.Update();
        Items(string.Join(" | ", room.State["bought"].As<string[]>()),
            receipts.OrderBy(pair => pair.Key).Select(pair => pair.Value));
        Items("", told.SelectMany(change => change.Uncertain));
    }

    public static async Task AScriptCountsAClick()
    {
        var room = await new Client(Harness.Arguments[0], Patient).JoinOrCreateAsync("counter");
        await room.RequestAsync("click");
        room.Update();
        Equal(1, room.State["clicks"].As<int>());
    }

    /// <summary>Rooms of the type `duel` have two seats.</summary>
    public static async Task AListStaysCurrentWhenItsServerIsKilledAndRefusalsHaveReasons()
    {
        var lobby = new Client(Harness.Arguments[0], Patient);
        var watcher = await lobby.WatchRoomsAsync(new RoomQuery { RoomType = "duel", Metadata = new { map = "ice" } });
        Equal(0, watcher.Rooms.Count);
        var players = new Client(Harness.Arguments.Skip(1), Patient);
        var room = await players.JoinOrCreateAsync("duel", new JoinOptions { Metadata = new { map = "ice" } });
        Until(lobby.Update, () => watcher.Rooms.SingleOrDefault()?.RoomId == room.Id);
        Order("await-snapshot", room.Address);
        Order("kill", $"ws://{Harness.Arguments[0]}");
        await players.JoinAsync(room.Id);
        Until(lobby.Update, () => watcher.Rooms.SingleOrDefault()?.PlayerCount == 2);
        Equal(RefusalReasons.Full, Fails("NOT_FOUND", () => Wait(players.JoinAsync(room.Id))).Reason);
        Equal(RefusalReasons.Unknown, Fails("NOT_FOUND", () => Wait(players.GetRoomInfoAsync("gone"))).Reason);
        players.Dispose();
        Until(lobby.Update, () => watcher.Rooms.All(listed => listed.PlayerCount == 0));
    }

    public static async Task APartyMeetsThroughAQueueWhileAGatewayIsKilled()
    {
        var clients = Harness.Arguments.Select(address => new Client(address, Patient)).ToList();
        Equal(RefusalReasons.Unknown, Fails("NOT_FOUND", () => Wait(clients[0].FindMatchAsync("unheard-of"))).Reason);
        var waits = new List<WaitInfo>();
        var options = new MatchOptions { Skill = 1500.5, Attributes = new { map = "ice" }, OnWait = waits.Add };

        var cancellation = new CancellationTokenSource();
        var impatient = clients[1].FindMatchAsync("relay", options, cancellation.Token);
        Until(clients[1].Update, () => waits.Count > 0);
        cancellation.Cancel();
        Throws<OperationCanceledException>(() => Wait(impatient));

        waits.Clear();
        options.Party = new Party("friends", 2);
        var first = clients[0].FindMatchAsync("relay", options);
        Until(clients[0].Update, () => waits.Count > 0);
        Order("kill", $"ws://{Harness.Arguments[0]}");
        var rooms = await Task.WhenAll(first, clients[2].FindMatchAsync("relay", options));
        That(rooms[0].Id == rooms[1].Id && rooms[0].Team != null && rooms[0].Team == rooms[1].Team, "they are in one team");
        Plays(rooms[0], 1);
        Plays(rooms[1], 2);
    }

    /// <summary>Has the Rust test do something to the server at this URL.</summary>
    static void Order(string action, string url)
    {
        Console.WriteLine($"{action} {new Uri(url).Authority}");
        Equal("done", Console.ReadLine());
    }

    /// <summary>Runs a game loop.</summary>
    static void Until(Action update, Func<bool> holds)
    {
        var waited = Stopwatch.StartNew();
        for (update(); !holds(); update())
        {
            That(waited.Elapsed.TotalSeconds < 30, "the condition comes true");
            Thread.Sleep(5);
        }
    }

    static void Plays(Room room, int round)
    {
        room.Send("$set", new { Key = "round", Value = round });
        Until(room.Update, () => room.State["round"].As<int?>() == round);
    }

    static List<StatusChange> Record(Room room)
    {
        var told = new List<StatusChange>();
        room.StatusChanged += told.Add;
        return told;
    }

    static void Wait(Task task) => task.GetAwaiter().GetResult();
}
