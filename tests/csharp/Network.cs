// Scripted servers on virtual time. The client runs as in a web build: without threads or timers, on the test's transport.
using System;
using System.Collections.Generic;
using System.Linq;
using System.Threading;
using System.Threading.Tasks;
using Roomraft;
using static Check;

sealed class Server
{
    public int HandshakeMs;
    public bool IsDown;
    public bool IsBlocked;
    public Action<JsonValue, FakeSocket> Respond = Accept;

    public static Server Down => new Server { IsDown = true };
    public static Server Hanging => new Server { HandshakeMs = 1000000 };

    public static void Accept(JsonValue packet, FakeSocket socket)
    {
        if (packet[0].As<int>() == 9) socket.Receive(packet.ToString());
        if (packet[0].As<int>() == 0)
            socket.Receive($"[1, {packet[1]}, {{'roomId': 'room', 'playerId': 'ada', 'sessionToken': 'secret'}}]");
    }

    public static void Ignore(JsonValue packet, FakeSocket socket)
    {
    }

    public static Server OnRequest(Action<JsonValue, FakeSocket> handler) =>
        new Server { Respond = (packet, socket) => (packet[0].As<int>() == 0 ? handler : Accept)(packet, socket) };

    public static Server Answering(string output) => OnRequest((packet, socket) => socket.Receive($"[1, {packet[1]}, {output}]"));

    public static Server Refusing(string error) => OnRequest((packet, socket) => socket.Receive($"[2, {packet[1]}, {error}]"));
}

sealed class FakeSocket : ITransport
{
    public readonly List<JsonValue> Sent = new List<JsonValue>();
    public Network Network;
    public Uri Url;
    public Server Server;
    public ITransportListener Listener;
    public bool IsClosed;

    public IEnumerable<JsonValue> Messages => Sent.Where(packet => packet[0].As<int>() == 3).Select(packet => packet[2]);
    public IEnumerable<string> Calls => Sent.Where(packet => packet[0].As<int>() == 0).Select(packet => packet[2].As<string>());

    public void Connect(Uri url, ITransportListener listener)
    {
        Server = Network.Servers.TryGetValue(url.Authority, out var known) ? known : Network.Unnamed ?? new Server();
        if (Server.IsBlocked) throw new InvalidOperationException($"{url} is insecure");
        Url = url;
        Listener = listener;
        Network.Sockets.Add(this);
        Network.After(Server.HandshakeMs, () => (Server.IsDown ? (Action)Break : listener.OnOpen)());
    }

    public void Send(string text)
    {
        var packet = JsonValue.Parse(text);
        Sent.Add(packet);
        Network.After(0, () => Server.Respond(packet, this));
    }

    public void Close() => IsClosed = true;

    /// <summary>The server or the network ends the connection.</summary>
    public void End(int code)
    {
        IsClosed = true;
        Listener.OnClose(code, "");
    }

    public void Break() => Listener.OnClose(0, null);

    public void Receive(string packet) => Listener.OnText(packet.Replace('\'', '"'));

    public void FromRoom(string type, string data, string flags = "") =>
        Receive($"[3, 'RoomMessage', {{'type': '{type}', 'data': {data}{flags}}}]");

    public void ShowState(string state) => FromRoom("$state", state, ", 'whole': true");
}

sealed class Network
{
    public readonly Dictionary<string, Server> Servers = new Dictionary<string, Server>();
    public readonly List<FakeSocket> Sockets = new List<FakeSocket>();
    public readonly List<string> Warnings = new List<string>();
    /// <summary>The status changes of the last room that was joined.</summary>
    public readonly List<string> Told = new List<string>();
    public readonly ClientOptions Options;
    /// <summary>Serves the hosts that are not in <see cref="Servers"/>.</summary>
    public Server Unnamed;
    public Client Client;
    public int Now;

    readonly List<Tuple<int, Action>> _timers = new List<Tuple<int, Action>>();
    readonly Thread _thread = Thread.CurrentThread;

    public Network()
    {
        Options = new ClientOptions { UseThreads = false, Clock = Clock, Random = new InOrder(), Log = Warnings.Add };
        Options.Transport = () => new FakeSocket { Network = this };
    }

    public Server this[string host]
    {
        get => Servers[host];
        set => Servers[host] = value;
    }

    public FakeSocket Last => Sockets.Last();
    public int OpenCount => Sockets.Count(socket => !socket.IsClosed);

    public Client Connect(params string[] addresses) =>
        Client = new Client(addresses.Length > 0 ? addresses : new[] { "a" }, Options);

    public Room Join(params string[] addresses)
    {
        var room = Run(Connect(addresses).JoinOrCreateAsync("arena"));
        room.StatusChanged += change =>
        {
            var unsent = change.Unsent.Count > 0 ? $"unsent {Types(change.Unsent)}" : "";
            Told.Add($"{change.Status} {change.Error?.Code} {Types(change.Uncertain)}{unsent}".Trim());
        };
        return room;
    }

    public void After(int ms, Action action) => _timers.Add(Tuple.Create(Now + ms, action));

    public void Advance(int ms)
    {
        var end = Now + ms;
        Until(() => Now == end);
    }

    public T Run<T>(Task<T> task)
    {
        Until(() => task.IsCompleted);
        return task.GetAwaiter().GetResult();
    }

    public void Until(Func<bool> holds)
    {
        for (Settle(); !holds(); Settle())
        {
            Now += 5;
            That(Now < 300000, "the condition comes true");
        }
    }

    /// <summary>Runs all that is due now.</summary>
    void Settle()
    {
        Tuple<int, Action> due;
        do
        {
            Client?.Update();
            due = _timers.Find(timer => timer.Item1 <= Now);
            _timers.Remove(due);
            due?.Item2();
        }
        while (due != null);
        foreach (var warning in Warnings) That(!warning.Contains("internal error"), $"there is no {warning}");
    }

    double Clock()
    {
        That(Thread.CurrentThread == _thread, "the client uses no other thread");
        return Now;
    }

    static string Types(IEnumerable<Message> messages) => string.Join(",", messages.Select(message => message.Type));

    /// <summary>The client then tries addresses in the given order.</summary>
    sealed class InOrder : Random
    {
        public override double NextDouble() => 0.5;
    }
}
