using System;
using System.Threading;
using System.Threading.Tasks;
using Roomraft;
using static Check;

static class Connecting
{
    static Server RedirectingTo(string target) =>
        Server.Answering($"{{'redirect': '{target}', 'roomId': 'room', 'reservation': 'seat'}}");

    public static void AddressesAreResolved()
    {
        Equal("ws://host:3000/", new Network().Join("host:3000").Address);
        Equal("wss://host/game", new Network().Join(" HTTPS://host/game#lobby").Address);
        Equal("ws://host/game?next=http://x", new Network().Join("host/game?next=http://x").Address);
        Equal("ws://[::1]:3000/", new Network().Join("[::1]:3000").Address);
    }

    public static void AnInvalidAddressOrOptionIsNamed()
    {
        foreach (var address in new[] { "/game", "./game", "", "host:port", "ftp://host" })
            Contains($"invalid address \"{address}\"", Throws<ArgumentException>(() => new Client(address)).Message);
        Contains("needs the address", Throws<ArgumentException>(() => new Client(new string[0])).Message);
        Contains("Timeout",
            Throws<ArgumentException>(() => new Client("a", new ClientOptions { Timeout = TimeSpan.Zero })).Message);
        Contains("Transport", Throws<ArgumentException>(() => new Client("a", new ClientOptions { Transport = null })).Message);
        Contains("player's data",
            Throws<ArgumentException>(() => new Network().Connect().JoinAsync("id", CancellationToken.None)).Message);
        Throws<ArgumentNullException>(() => new Network().Connect().JoinNamedAsync("guild", null));
    }

    public static void ABlockedAddressIsSkippedOrFailsAtOnce()
    {
        var network = new Network { ["a"] = new Server { IsBlocked = true }, ["c"] = RedirectingTo("a") };
        Equal("ws://b/", network.Join("a", "b").Address);
        foreach (var address in new[] { "a", "c" })
            Contains("ws://a/ is insecure", Fails("INVALID_REQUEST", () => network.Join(address)).Message);
        Equal(0, network.Now);
    }

    public static void ErrorsDoNotShowTheQuery()
    {
        foreach (var server in new[] { Server.Down, Server.Hanging, new Server { IsBlocked = true } })
        {
            var error = Throws<RoomraftException>(() => new Network { ["a"] = server }.Join("a?token=secret"));
            That(!error.ToString().Contains("secret"), $"{error} hides the login");
        }
    }

    public static void ARedirectIsNeverLessSecure()
    {
        Contains("not encrypted", Fails("INVALID_REQUEST", () => new Network { ["a"] = RedirectingTo("ws://b") }.Join("wss://a")).Message);
    }

    public static void ATokenProviderThatHangsEndsAJoinAfterTenSeconds()
    {
        var network = new Network { Options = { TokenProvider = () => new TaskCompletionSource<string>().Task } };
        Fails("TIMEOUT", () => network.Join());
        Items("10000 | 0", new[] { network.Now, network.OpenCount });
    }

    public static void AFailingTokenProviderIsNamed()
    {
        var network = new Network { Options = { TokenProvider = () => throw new InvalidOperationException("offline") } };
        Contains("TokenProvider failed: offline", Fails("UNAUTHORIZED", () => network.Join()).Message);
    }

    public static void ACancelledJoinGivesItsSeatBackAndLeavesNoConnection()
    {
        foreach (var server in new[] { Server.Hanging, Server.Down, Server.OnRequest(Server.Ignore) })
        {
            var network = new Network { ["a"] = server };
            var cancellation = new CancellationTokenSource();
            network.After(500, cancellation.Cancel);
            Throws<OperationCanceledException>(() => network.Run(network.Connect().JoinOrCreateAsync("arena", null,
                cancellation.Token)));
            Items("500 | 0", new[] { network.Now, network.OpenCount });
            if (network.Last.Sent.Count > 0) Items("JoinRoom | LeaveRoom", network.Last.Calls);
        }
    }

    public static void DisposingOfTheClientLeavesItsRoomsAndCancelsItsCalls()
    {
        var network = new Network();
        network.Join();
        network["a"] = Server.Hanging;
        var listing = network.Client.ListRoomsAsync();
        network.Client.Dispose();
        Throws<OperationCanceledException>(() => network.Run(listing));
        Items("JoinRoom | LeaveRoom", network.Sockets[0].Calls);
        Items("0 | 0", new[] { network.OpenCount, network.Told.Count });
        Throws<ObjectDisposedException>(() => network.Client.JoinAsync("room"));
    }
}
