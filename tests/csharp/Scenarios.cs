// Plays the scenarios of every client. The argument is their folder, whose README.md describes them.
using System;
using System.Collections.Generic;
using System.IO;
using System.Linq;
using System.Text.RegularExpressions;
using System.Threading;
using System.Threading.Tasks;
using Roomraft;
using static Check;

static class Scenarios
{
    public static void ItPlaysEachScenario()
    {
        var all = Directory.GetFiles(Harness.Arguments[0], "*.json").SelectMany(file => JsonValue.Parse(File.ReadAllText(file)).Values);
        var played = all.Where(scenario => !scenario["options"].ContainsKey("keepSeat")).ToList();
        var failures = played.Select(Failure).Where(failure => failure != null).ToList();
        That(played.Count > 0 && failures.Count == 0, $"all pass:\n{string.Join("\n", failures)}");
    }

    static string Failure(JsonValue scenario)
    {
        var run = new Run(scenario);
        for (var at = 0; at < scenario["steps"].Count; at++)
        {
            JsonValue seen = run.Step(scenario["steps"][at]), expected = scenario["steps"][at]["expect"];
            var field = expected.Keys.FirstOrDefault(key => !Matches(expected[key], seen[key]));
            if (field != null) return $"{scenario["name"]}, step {at + 1} expects {field} {expected[field]}, found {seen[field]}";
        }
        return null;
    }

    static bool Matches(JsonValue pattern, JsonValue value)
    {
        if (pattern.IsNull || value.IsNull) return pattern.Equals(value);
        if (pattern.StringOrNull?.StartsWith("~") == true) return value.As<string>().Contains(pattern.Text.Substring(1));
        if (pattern.Kind == JsonKind.Array) return pattern.Count == value.Count && pattern.Values.Zip(value.Values, Matches).All(ok => ok);
        if (pattern.Kind != JsonKind.Object) return pattern.Equals(value) || pattern.Equals(value["name"]);
        if (pattern.ContainsKey("exactly")) return pattern["exactly"].Equals(value);
        if (!pattern.ContainsKey("min") && !pattern.ContainsKey("max")) return pattern.Keys.All(key => Matches(pattern[key], value[key]));
        var size = value.Kind == JsonKind.Number ? value.Number : value.Count;
        return size >= pattern["min"].OrDefault<double>() && size <= (pattern["max"].As<double?>() ?? size);
    }

    static JsonValue Of(object value) => JsonValue.From(value, JsonNaming.AsDeclared);

    static object Named(Message message) => new { name = message.Type, data = message.Data };

    static object Rooms(IEnumerable<RoomInfo> rooms) => rooms.Select(room => new { roomId = room.RoomId, playerCount = room.PlayerCount });

    static object Failed(Exception error) => error == null ? null : new
    {
        name = error is OperationCanceledException ? "CANCELLED" : (error as RoomraftException)?.Code,
        message = error.Message,
        reason = (error as RoomraftException)?.Reason,
    };

    sealed class Run
    {
        static readonly string[] Logs = { "sent", "heartbeats", "statuses", "messages", "uncertain", "unsent", "errors", "rollbacks" };

        readonly Network _network = new Network();
        readonly Dictionary<string, List<JsonValue>> _rules = new Dictionary<string, List<JsonValue>>();
        readonly Dictionary<string, Action> _cancels = new Dictionary<string, Action>();
        readonly Dictionary<string, object> _results = new Dictionary<string, object>();
        readonly Dictionary<string, List<object>> _logs = Logs.ToDictionary(name => name, _ => new List<object>());
        readonly string[] _addresses;
        Room _room;
        object _list, _waiting;
        string _requester, _lastOfScene;

        public Run(JsonValue scenario)
        {
            var options = scenario["options"];
            _addresses = scenario["addresses"].As<string[]>() ?? new[] { "a" };
            _network.Options.Token = options["token"].As<string>();
            _network.Options.SingleSearch = options["singleSearch"].As<bool?>() ?? true;
            _network.Options.Timeout = Timeout(options) ?? _network.Options.Timeout;
            _network.Unnamed = new Server { Respond = Respond };
        }

        Client Client => _network.Client ?? _network.Connect(_addresses);

        public JsonValue Step(JsonValue step)
        {
            var attempts = _network.Sockets.Count;
            foreach (var log in _logs.Values) log.Clear();
            for (var count = 0; count < (step["times"].As<int?>() ?? 1); count++)
            {
                foreach (var host in step["servers"].Keys) Replace(host, step["servers"][host]);
                var call = step["call"].As<string>();
                if (call != null) Begin(call, Filled(step["with"], JsonValue.Null), step["as"].As<string>() ?? call);
                _network.Advance(0);
                var number = step["socket"].As<int?>() ?? _network.Sockets.FindLastIndex(one => !one.IsClosed);
                foreach (var packet in step["receive"].Values) Deliver(packet, _network.Sockets[number], JsonValue.Null);
                _network.Advance(0);
                _network.Now += step["freeze"].OrDefault<int>();
                _network.Advance(step["wait"].OrDefault<int>());
            }
            var room = _room == null ? null : new
            {
                id = _room.Id, playerId = _room.PlayerId, token = _room.Token, team = _room.Team, status = Lower(_room.Status),
                address = _room.Address, state = _room.State, own = _room.Own, ping = _room.Ping?.TotalMilliseconds,
                turnMs = _room.TimeLeft("turn")?.TotalMilliseconds, serverTick = _room.Clock.Tick,
            };
            var connects = _network.Sockets.Skip(attempts).Select(socket => socket.Url.ToString());
            var seen = Of(new { open = _network.OpenCount, results = _results, room, list = _list, waiting = _waiting, connects });
            return Logs.Aggregate(seen, (all, name) => all.With(name, Of(_logs[name])));
        }

        static string Lower(RoomStatus status) => status.ToString().ToLowerInvariant();

        static TimeSpan? Timeout(JsonValue input) => input["timeoutMs"].IsNull ? (TimeSpan?)null : TimeSpan.FromMilliseconds(input["timeoutMs"].Number);

        async void Begin(string name, JsonValue input, string label)
        {
            _results.Remove(label);
            try
            {
                _results[label] = new { name = "OK", value = await Call(name, input, label) };
            }
            catch (Exception error)
            {
                _results[label] = Failed(error);
            }
        }

        async Task<object> Call(string name, JsonValue input, string label)
        {
            Func<string, string> text = key => input[key].As<string>();
            Func<string, object> optional = key => input[key].IsNull ? null : input[key];
            var cancellation = new CancellationTokenSource();
            _cancels[label] = cancellation.Cancel;
            switch (name)
            {
                case "joinOrCreate":
                    var options = new JoinOptions { Options = optional("options"), PlayerData = optional("playerData") };
                    options.Private = input["private"].OrDefault<bool>();
                    return Observe(await Client.JoinOrCreateAsync(text("roomType"), options, cancellation.Token));
                case "create": return Observe(await Client.CreateAsync(text("roomType"), null, cancellation.Token));
                case "join": return Observe(await Client.JoinAsync(text("roomId"), null, cancellation.Token));
                case "spectate": return Observe(await Client.SpectateAsync(text("roomId"), optional("playerData")));
                case "joinNamed": return Observe(await Client.JoinNamedAsync(text("roomType"), text("key"), null, cancellation.Token));
                case "reconnect": return Observe(await Client.ReconnectAsync(text("token")));
                case "findMatch":
                    var ticket = new MatchOptions { Skill = input["skill"].As<double?>(), PlayerData = optional("playerData") };
                    ticket.OnWait = news => _waiting = new { waitedMs = news.Waited.TotalMilliseconds, party = new { waiting = news.PartyWaiting } };
                    return Observe(await Client.FindMatchAsync(text("queue"), ticket, cancellation.Token));
                case "list": return Rooms(await Client.ListRoomsAsync(null, input["limit"].As<int?>(), input["offset"].OrDefault<int>()));
                case "request": return await _room.RequestAsync(text("type"), optional("data"), Timeout(input));
                case "send": return _room.Send(text("type"), optional("data")) ? (object)null : throw new RoomraftException("NOT_SENT", "");
                case "watchRooms":
                    var watcher = await Client.WatchRoomsAsync(new RoomQuery { RoomType = text("roomType") });
                    watcher.Changed += rooms => _list = Rooms(rooms);
                    _cancels[label] = watcher.Dispose;
                    return null;
                case "cancel": _cancels[text("of")](); return null;
                case "leave": await _room.LeaveAsync(); return null;
                case "leaveScene": _lastOfScene = text("on"); return null;
                case "enterScene": _room.MessageReceived += OnMessage; return null;
                case "wake": Client.CheckConnections(); return null;
                default: throw new ArgumentException($"there is no call {name}");
            }
        }

        object Observe(Room room)
        {
            // The end of a seat waits for a handler.
            var status = (_room = room).Status == RoomStatus.Left ? RoomStatus.Playing : room.Status;
            room.StatusChanged += change =>
            {
                if (change.Status != status) _logs["statuses"].Add(new { name = Lower(status = change.Status), error = Failed(change.Error) });
                _logs["uncertain"].AddRange(change.Uncertain.Select(Named));
                _logs["unsent"].AddRange(change.Unsent.Select(Named));
            };
            room.MessageReceived += OnMessage;
            room.ErrorReceived += error => _logs["errors"].Add(error.Message);
            room.RolledBack += () => _logs["rollbacks"].Add(true);
            return null;
        }

        void OnMessage(Message message)
        {
            if (message.Type[0] != '$' || message.Type == "$missed") _logs["messages"].Add(Named(message));
            if (message.Type == _lastOfScene) _room.MessageReceived -= OnMessage;
        }

        void Replace(string host, JsonValue server)
        {
            _network[host] = new Server { HandshakeMs = server["handshakeMs"].OrDefault<int>(), Respond = Respond };
            _network[host].IsDown = server["down"].OrDefault<bool>();
            _rules[host] = server["rules"].Values.ToList();
        }

        void Respond(JsonValue raw, FakeSocket socket)
        {
            var kind = raw[0].As<int>();
            var name = kind == 9 ? "heartbeat" : (kind == 0 ? raw[2] : raw[2]["type"]).As<string>();
            var number = kind == 3 ? raw[3] : JsonValue.Null;
            var packet = Of(new { name, data = kind == 0 ? raw[3] : raw[2]["data"], number, to = socket.Url.Authority });
            _logs[kind == 9 ? "heartbeats" : "sent"].Add(packet);
            if (name == "$request") _requester = _requester ?? packet["data"]["client"].As<string>();
            var rules = _rules.TryGetValue(socket.Url.Authority, out var known) ? known : new List<JsonValue>();
            var rule = rules.Find(one => Matches(one["on"], packet)) ?? Json("{'send': ['accept']}");
            if (rule["once"].OrDefault<bool>()) rules.Remove(rule);
            var seat = Json("[1, '<id>', {'success': true, 'roomId': 'room', 'playerId': 'ada', 'sessionToken': 'secret'}]");
            var answers = rule["send"].Values.Select(answer => answer.Kind != JsonKind.String ? answer : kind == 0 ? seat : kind == 9 ? raw : null);
            var packets = answers.Where(answer => answer != null).ToList();
            _network.After(rule["afterMs"].OrDefault<int>(), () => packets.ForEach(one => Deliver(one, socket, raw[1])));
        }

        void Deliver(JsonValue packet, FakeSocket socket, JsonValue id)
        {
            if (socket.IsClosed) return;
            if (packet.ContainsKey("close")) socket.End(packet["close"].As<int>());
            else if (packet.ContainsKey("bytes")) socket.Listener.OnBinary(packet["bytes"].Values.Select(one => one.As<byte>()).ToArray());
            else socket.Listener.OnText(packet["text"].As<string>() ?? Filled(packet, id).ToString());
        }

        JsonValue Filled(JsonValue value, JsonValue id)
        {
            var text = value.ToString().Replace("\"<id>\"", id.ToString()).Replace("<client>", _requester);
            return JsonValue.Parse(Regex.Replace(text, @"<(\d+) (.)>", many => new string(many.Groups[2].Value[0], int.Parse(many.Groups[1].Value))));
        }
    }
}
