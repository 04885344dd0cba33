namespace Roomraft.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Linq;
    using System.Text;
    using System.Threading.Tasks;

    /// <summary>A message from the server: a name and its data, or bytes.</summary>
    sealed class Incoming
    {
        public string Name;
        public JsonValue Data = JsonValue.Null;
        public byte[] Bytes;
        public int Size;
    }

    /// <summary>One WebSocket and its pending requests. It closes once, whatever the reason.</summary>
    sealed class Link : ITransportListener
    {
        const int RequestPacket = 0, ResponsePacket = 1, ErrorPacket = 2, MessagePacket = 3, StepPacket = 8, HeartbeatPacket = 9;
        /// <summary>The handshake is tracked like a request with this id.</summary>
        const int HandshakeId = 0;
        const int CloseTooLarge = 1009;

        public readonly string Url;
        public readonly Task Opened;
        public readonly Heartbeat Heartbeat = new Heartbeat();
        /// <summary>Messages that the server may not have read yet.</summary>
        public readonly Queue<string> Unconfirmed = new Queue<string>();
        /// <summary>Gets the number of the last handled send and the range of uncertain ones, if the echo has them.</summary>
        public Action<JsonValue, JsonValue> OnEcho;

        readonly Context _context;
        readonly Loop _loop;
        readonly ITransport _transport;
        readonly string _label;
        readonly Dictionary<double, Pending> _requests = new Dictionary<double, Pending>();
        /// <summary>Messages since the last response, until there is a listener.</summary>
        readonly Queue<Incoming> _unheard = new Queue<Incoming>();
        long _messageBytesMax = long.MaxValue;
        long _sentCount;
        int _lastId = HandshakeId;
        Alarm _ticker;
        Action<Incoming> _onMessage;
        Action<RoomraftException> _onClose;

        /// <exception cref="BlockedAddressException">The transport refuses the address.</exception>
        public Link(Context context, string url)
        {
            Url = url;
            _context = context;
            _loop = context.Loop;
            _label = Urls.WithoutQuery(url);
            try
            {
                ITransport transport = null;
                _loop.InCallersContext(() => (transport = context.Options.Transport()).Connect(new Uri(url), this));
                _transport = transport;
            }
            catch (Exception error)
            {
                Error = new BlockedAddressException($"cannot connect to {_label}: {WithoutLogin(error.Message)}");
                throw Error;
            }
            Opened = Expect(HandshakeId, context.AttemptMs, "accept the connection");
        }

        public bool HasOpened { get; private set; }

        /// <summary>Whether it closed because the server stopped responding.</summary>
        public bool IsSilent { get; private set; }

        /// <summary>Whether it was closed because of a packet that it has sent.</summary>
        public bool HasRejectedPacket { get; private set; }

        /// <summary>Whether <c>LeaveRoom</c> has succeeded.</summary>
        public bool HasLeft { get; private set; }

        /// <summary>Why it closed.</summary>
        public RoomraftException Error { get; private set; }

        public bool IsTransferring => Error == null && Heartbeat.IsTransferring;

        public static string RoomMessage(JsonValue message) => $"[{MessagePacket},\"RoomMessage\",{message}]";

        public Task<JsonValue> Request(string name, JsonValue input, double? timeoutMs = null)
        {
            var response = Expect(++_lastId, timeoutMs ?? _context.AttemptMs, $"answer {name}", name);
            Transmit($"[{RequestPacket},{_lastId},\"{name}\",{input}]");
            return response;
        }

        /// <summary>
        /// Sends a message, unless the server would close the connection for its size: then it returns the error.
        /// </summary>
        public RoomraftException Send(string packet, string type)
        {
            // A UTF-16 unit takes at most three bytes.
            if (packet.Length * 3L > _messageBytesMax && Encoding.UTF8.GetByteCount(packet) > _messageBytesMax)
            {
                var message = $"\"{type}\" was not sent: it exceeds the server's message size limit of {_messageBytesMax} bytes";
                return new RoomraftException(ErrorCodes.InvalidRequest, message);
            }
            _sentCount++;
            Unconfirmed.Enqueue(packet);
            Transmit(packet);
            return null;
        }

        /// <summary>A prediction sends it again if it has to, so it is never unconfirmed.</summary>
        public void SendStep(JsonValue data) => Transmit($"[{StepPacket},{data.ToString().Substring(1)}");

        /// <summary>Starts with the messages that arrived since the last response.</summary>
        public void Listen(Action<Incoming> onMessage, Action<RoomraftException> onClose)
        {
            _onMessage = onMessage;
            while (_unheard.Count > 0) Pass(_unheard.Dequeue());
            _onClose = onClose;
            if (Error != null) onClose(Error);
        }

        /// <summary>Sends a heartbeat now.</summary>
        public void Check()
        {
            if (Error != null) return;
            ScheduleTick();
            SendHeartbeat(isCheck: true);
        }

        public void Close(string reason = "the client closed the connection")
        {
            if (Error != null) return;
            Error = new RoomraftException(ErrorCodes.ConnectionClosed, reason);
            _ticker?.Dispose();
            RejectAll(Error);
            UseTransport(_transport.Close);
            _onClose?.Invoke(Error);
        }

        void ITransportListener.OnOpen() => WhileOpen(() =>
        {
            HasOpened = true;
            Take(HandshakeId)?.Response.Resolve(JsonValue.Null);
            ScheduleTick();
        });

        void ITransportListener.OnText(string text)
        {
            try
            {
                // Outside the loop, so that a large message does not hold up the game's calls.
                var packet = JsonValue.Parse(text);
                WhileOpen(() => Read(packet, text.Length));
            }
            catch (FormatException error)
            {
                WhileOpen(() => CloseAsUnreadable(error));
            }
        }

        void ITransportListener.OnBinary(byte[] bytes) => WhileOpen(() =>
        {
            Heartbeat.OnPacket();
            var tick = CompactReader.Tick(bytes);
            if (tick != null) Pass(new Incoming { Name = "$tick", Data = tick, Size = bytes.Length });
            else Pass(new Incoming { Bytes = bytes, Size = bytes.Length });
        });

        void ITransportListener.OnClose(int code, string reason) => WhileOpen(() =>
        {
            var detail = WithoutLogin(reason ?? "");
            var message = code == 0 || code == 1006 ? $"the connection to {_label} failed: {detail}".TrimEnd(':', ' ')
                : $"{_label} closed the connection ({(code + " " + detail).Trim()})";
            HasRejectedPacket = code == CloseTooLarge || reason == "malformed";
            if (code == CloseTooLarge)
            {
                message += ": a packet exceeds its message size limit";
                // A retry would be just as large.
                RejectAll(new RoomraftException(ErrorCodes.InvalidRequest, message));
            }
            Close(message);
        });

        void WhileOpen(Action step) => _loop.Post(() =>
        {
            if (Error == null) step();
        });

        string WithoutLogin(string text) => text.Replace(Url, _label);

        void CloseAsUnreadable(FormatException error) => Close($"{_label} sent an unreadable packet: {error.Message}");

        void Transmit(string packet)
        {
            if (Error == null) UseTransport(() => _transport.Send(packet));
        }

        void UseTransport(Action use)
        {
            try
            {
                _loop.InCallersContext(use);
            }
            catch (Exception error)
            {
                ((ITransportListener)this).OnClose(0, error.Message);
            }
        }

        Task<JsonValue> Expect(int id, double timeoutMs, string action, string name = null)
        {
            if (Error != null) return Task.FromException<JsonValue>(Error);
            var response = new Promise<JsonValue>(_loop);
            Action expire = () => Take(id).Response.Reject(RoomraftException.Timeout($"{_label} did not {action}", timeoutMs));
            var timeout = _loop.Countdown(timeoutMs, expire, () => IsTransferring);
            _requests[id] = new Pending { Name = name, Response = response, SentCount = _sentCount, Timeout = timeout };
            return response.Task;
        }

        Pending Take(double id)
        {
            if (!_requests.TryGetValue(id, out var pending)) return null;
            _requests.Remove(id);
            pending.Timeout.Dispose();
            return pending;
        }

        void RejectAll(RoomraftException error)
        {
            foreach (var id in _requests.Keys.ToArray()) Take(id).Response.Reject(error);
        }

        void Read(JsonValue packet, int size)
        {
            var kind = packet[0].Number;
            if (kind == HeartbeatPacket)
            {
                Confirm(Heartbeat.OnReply(_loop.Now, packet[1].Number));
                OnEcho?.Invoke(packet[2], packet[3]);
                return;
            }
            Heartbeat.OnPacket();
            if (kind == MessagePacket) Pass(new Incoming { Name = packet[1].StringOrNull, Data = packet[2], Size = size });
            var request = kind == ResponsePacket || kind == ErrorPacket ? Take(packet[1].Number) : null;
            if (request == null) return;
            _unheard.Clear();
            Confirm(request.SentCount);
            if (kind == ResponsePacket)
            {
                HasLeft |= request.Name == "LeaveRoom";
                request.Response.Resolve(packet[2]);
                return;
            }
            var message = packet[3].StringOrNull ?? "";
            request.Response.Reject(new RoomraftException(packet[2].StringOrNull, message, packet[4]["reason"].StringOrNull));
        }

        void Pass(Incoming message)
        {
            try
            {
                if (message.Name == "$busy") Heartbeat.OnBusy(message.Data);
                else if (message.Name == "$limits") _messageBytesMax = message.Data["messageBytes"].As<long?>() ?? _messageBytesMax;
                else if (message.Name == "$addresses") _context.Addresses.Learn(message.Data["addresses"], Url);
                else if (_onMessage != null) _onMessage(message);
                else _unheard.Enqueue(message);
            }
            catch (FormatException error)
            {
                CloseAsUnreadable(error);
            }
        }

        /// <summary>The server reads in order, so a reply confirms every message sent before its request.</summary>
        void Confirm(long count)
        {
            while (Unconfirmed.Count > _sentCount - count) Unconfirmed.Dequeue();
        }

        void ScheduleTick()
        {
            _ticker?.Dispose();
            _ticker = _loop.After(1000, Tick);
        }

        void Tick()
        {
            ScheduleTick();
            var verdict = Heartbeat.Tick(Unconfirmed.Count > 0 ? _sentCount : 0);
            if (verdict == Heartbeat.Verdict.Check) SendHeartbeat(isCheck: true);
            if (verdict == Heartbeat.Verdict.Periodic) SendHeartbeat(isCheck: false);
            if (verdict != Heartbeat.Verdict.Silent) return;
            IsSilent = true;
            Close($"{_label} has been silent for {Heartbeat.Age} s");
        }

        void SendHeartbeat(bool isCheck)
        {
            var number = Heartbeat.OnSent(_loop.Now, _sentCount, Unconfirmed.Sum(packet => (long)packet.Length), isCheck);
            Transmit($"[{HeartbeatPacket},{number}]");
        }

        sealed class Pending
        {
            public string Name;
            public Promise<JsonValue> Response;
            public long SentCount;
            public Alarm Timeout;
        }
    }
}
