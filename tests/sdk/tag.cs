using System;
using System.Collections.Generic;
using System.Linq;
using System.Threading;
using Roomraft;

/// <summary>Three players, one at each server; then a member of the party, at the server that the test names.</summary>
static class Players
{
    sealed class Tag
    {
        public Dictionary<string, Runner> Runners = null;
        public List<string[]> Chat = null;
    }

    sealed class Runner
    {
        public string Name = null;
    }

    static void Main(string[] gateways)
    {
        var options = new ClientOptions { Timeout = TimeSpan.FromSeconds(30) };
        var clients = gateways.Select(gateway => new Client(gateway, options)).ToList();
        var counted = new HashSet<int>();
        var matches = clients.Select((client, number) => client.FindMatchAsync("tag", new MatchOptions
        {
            PlayerData = new { Name = $"C# {number}" },
            OnWait = wait => { if (wait.Players == 7) counted.Add(number); },
        })).ToList();
        Until(clients, () => counted.Count == 3);
        Console.WriteLine("seven wait");

        clients.Add(new Client(Console.ReadLine(), options));
        matches.Add(clients[3].FindMatchAsync("tag", new MatchOptions { PlayerData = new { Name = "Ben" }, Party = new Party("otter", 2) }));
        Until(clients, () => matches.All(match => match.IsCompleted));
        var ben = matches[3].Result;
        Until(clients, () => ben.State.As<Tag>().Runners.Count == 8);
        Console.WriteLine(matches.Select(match => match.Result.Id).Distinct().Single());
        Console.WriteLine(string.Join(",", ben.State.As<Tag>().Runners.Values.Select(runner => runner.Name).OrderBy(name => name, StringComparer.Ordinal)));

        Until(clients, () => ben.State.As<Tag>().Chat.Count == 1);
        ben.RequestAsync<JsonValue>("chat", $"<b>{ben.State.As<Tag>().Chat[0][1]}</b>").Wait();
    }

    static void Until(List<Client> clients, Func<bool> holds)
    {
        for (; !holds(); Thread.Sleep(10)) clients.ForEach(client => client.Update());
    }
}
