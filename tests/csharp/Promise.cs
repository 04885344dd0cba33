using System;
using System.Collections.Generic;
using System.Linq;
using System.Threading.Tasks;
using Roomraft;
using static Check;

/// <summary>Ada in tests/sdk/promise. The arguments are an address and the id of a room.</summary>
public static class Promise
{
    static readonly List<object[]> Heard = new List<object[]>();
    static readonly List<string> GivenBack = new List<string>();
    static Room _room;
    static string _reason;

    public static async Task ObeysOrders()
    {
        using (var client = new Client(Harness.Arguments[0], new ClientOptions { Timeout = TimeSpan.FromSeconds(30) }))
        {
            for (var line = Console.ReadLine(); line != null; line = Console.ReadLine())
            {
                Console.WriteLine($"reply {await Obey(client, JsonValue.Parse(line))}");
            }
        }
    }

    static async Task<JsonValue> Obey(Client client, JsonValue order)
    {
        switch (order["do"].As<string>())
        {
            case "join":
                _room = await (order["byType"].As<bool>()
                    ? client.JoinOrCreateAsync("game", new JoinOptions { Private = true, PlayerData = order["playerData"] })
                    : client.JoinAsync(Harness.Arguments[1], order["playerData"]));
                _room.MessageReceived += message => Heard.Add(new object[] { message.Type, message.Data });
                _room.ErrorReceived += error => Heard.Add(new object[] { "$error", error.Message });
                _room.StatusChanged += change =>
                {
                    GivenBack.AddRange(change.Uncertain.Concat(change.Unsent).Select(message => message.Type));
                    if (change.Status == RoomStatus.Left) _reason = change.Error?.Message;
                };
                return JsonValue.Null;
            case "leave":
                await _room.LeaveAsync();
                return JsonValue.Null;
            case "send":
                That(_room.Send(order["type"].As<string>(), order["data"]), "the send is accepted");
                return JsonValue.Null;
            case "ask":
                return await _room.RequestAsync(order["type"].As<string>(), order["data"]);
            default:
                client.Update();
                var view = JsonValue.From(new { Heard, GivenBack, _room.State, Reason = _reason }, JsonNaming.CamelCase);
                Heard.Clear();
                GivenBack.Clear();
                return view;
        }
    }
}
