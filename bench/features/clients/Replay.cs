// Times the C# client on the recordings in the file that is the argument, and prints each figure as a line of JSON.
using System;
using System.Collections.Generic;
using System.IO;
using System.Linq;
using System.Runtime.InteropServices;
using Roomraft;

sealed class Thing
{
    public float X { get; set; }
    public float Y { get; set; }
    public int Hp { get; set; }
    public string Kind { get; set; }
    public int? Target { get; set; }
    public List<string> Bag { get; set; }
}

sealed class World<TThings>
{
    public TThings Things { get; set; }
}

/// <summary>A room on virtual time, whose server is a recording.</summary>
sealed class Replay : ITransport
{
    const int ProcessClock = 2;
    const double MeasureMs = 100;

    readonly byte[][] _patches;
    readonly Room _room;
    ITransportListener _listener;
    double _now;

    Replay(byte[][] messages, bool reusesObjects = false)
    {
        var options = new ClientOptions { UseThreads = false, Clock = () => _now, Transport = () => this };
        options.ReuseStateObjects = reusesObjects;
        var client = new Client(new[] { "unused" }, options);
        var joining = client.JoinOrCreateAsync("world");
        while (!joining.IsCompleted) client.Update();
        _room = joining.Result;
        _patches = messages.Skip(1).ToArray();
        Give(messages[0]);
    }

    public void Connect(Uri url, ITransportListener listener) => (_listener = listener).OnOpen();

    public void Send(string text)
    {
        var packet = JsonValue.Parse(text);
        if (packet[0].As<int>() != 0) return;
        _listener.OnText($"[1,{packet[1]},{JsonValue.From(new { roomId = "r", playerId = "p", sessionToken = "t" }, JsonNaming.AsDeclared)}]");
    }

    public void Close()
    {
    }

    static void Main(string[] arguments)
    {
        foreach (var recording in JsonValue.Parse(File.ReadAllText(arguments[0])).Values)
        {
            if (recording["shape"].As<string>() == "list") Measure<List<Thing>>(recording);
            else Measure<Dictionary<string, Thing>>(recording);
        }
    }

    static void Measure<TThings>(JsonValue recording)
    {
        string shape = recording["shape"].As<string>(), change = recording["change"].As<string>();
        var messages = recording["messages"].As<string[]>().Select(Convert.FromBase64String).ToArray();
        Action<string, string, Func<double>> print = (feature, via, turn) =>
            Console.WriteLine(JsonValue.From(new { feature, via, size = recording["size"], cost = Settled(turn) }));
        Func<bool, double> typed = reusesObjects => new Replay(messages, reusesObjects)
            .PatchCost(room => room.OnState<World<TThings>>(_ => { }));

        if (change == "all move") print($"whole state, {shape}", "C#", () => new Replay(new[] { messages[0], messages[0] }).PatchCost(_ => { }));
        var patch = $"patch, {shape}, {change}";
        print(patch, "C#, StateChanged", () => new Replay(messages).PatchCost(room => room.StateChanged += (state, changes) => { }));
        print(patch, "C#, new objects", () => typed(false));
        print(patch, "C#, reused objects", () => typed(true));
        if (!change.EndsWith("move")) return;
        var frame = $"frame, {shape}, {change}";
        print(frame, "C#, new objects", () => new Replay(messages).FrameCost<TThings>(false));
        print(frame, "C#, reused objects", () => new Replay(messages).FrameCost<TThings>(true));
    }

    /// <summary>The median of some turns. Mono compiles a method once, so the first turn is enough to warm up.</summary>
    static double Settled(Func<double> turn)
    {
        var costs = new List<double>();
        for (var end = CpuMs() + MeasureMs; CpuMs() < end;) costs.Add(turn());
        return costs.OrderBy(cost => cost).ElementAt((costs.Count - 1) / 2);
    }

    double PatchCost(Action<Room> listen)
    {
        listen(_room);
        _room.Update();
        var began = CpuMs();
        foreach (var patch in _patches) Give(patch);
        return (CpuMs() - began) / _patches.Length;
    }

    /// <summary>With 30 ticks and 60 frames a second. The patches are not counted.</summary>
    double FrameCost<T>(bool reusesObjects)
    {
        var shown = new Interpolation<T>(_room, room => room.State["things"]) { Delay = TimeSpan.FromMilliseconds(25) };
        shown.ReuseObjects = reusesObjects;
        shown.Value();
        var ms = 0.0;
        for (var tick = 0; tick < _patches.Length; tick++)
        {
            Give(_patches[tick]);
            var began = CpuMs();
            _listener.OnText($"[3,\"$tick\",[{tick + 1},30]]");
            _room.Update();
            for (var frame = 0; frame < 2; frame++, _now += 1000.0 / 60) shown.Value();
            ms += CpuMs() - began;
        }
        return ms / _patches.Length / 2;
    }

    void Give(byte[] message)
    {
        _listener.OnBinary(message);
        _room.Update();
    }

    /// <summary><c>Process.TotalProcessorTime</c> has only hundredths of a second.</summary>
    static double CpuMs()
    {
        var time = new long[2];
        ReadClock(ProcessClock, time);
        return time[0] * 1e3 + time[1] / 1e6;
    }

    [DllImport("libc", EntryPoint = "clock_gettime")]
    static extern int ReadClock(int clock, [Out] long[] time);
}
