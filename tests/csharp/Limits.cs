using System.Collections.Generic;
using System.Linq;
using Roomraft;
using static Check;

static class Limits
{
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

    public static void AMessageDroppedBetweenTwoUpdatesIsReportedFirst()
    {
        var network = new Network();
        var room = network.Join();
        var types = new List<string>();
        room.MessageReceived += message => types.Add(message.Type);
        network.Last.FromRoom("won", "0");
        for (var tick = 0; tick < 10000; tick++) network.Last.FromRoom("tick", "0");
        network.Advance(10);
        Items("$missed | tick | 10001", new object[] { types[0], types[1], types.Count });
    }

    public static void WithoutKeepMessagesALaterHandlerGetsNothingFromTheTimeWithoutOne()
    {
        var network = new Network();
        network.Options.KeepMessages = false;
        var room = network.Join();
        using (room.OnMessage("turn", _ => { })) network.Advance(10);
        network.Last.FromRoom("turn", "1");
        network.Advance(10);
        var turns = new List<int>();
        room.OnMessage<int>("turn", turns.Add);
        network.Last.FromRoom("turn", "2");
        network.Advance(10);
        Items("2", turns);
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
}
