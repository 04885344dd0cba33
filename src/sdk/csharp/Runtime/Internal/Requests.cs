namespace Roomraft.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Linq;
    using System.Threading.Tasks;

    /// <summary>
    /// A player's requests to its room. Each is repeated with the same id until it is answered; the room handles it once.
    /// </summary>
    sealed class Requests
    {
        public const string RequestType = "$request";
        const int PendingMax = 100;
        const double RepeatMs = 2000;

        readonly string _client = Guid.NewGuid().ToString("N").Substring(0, 16);
        readonly Loop _loop;
        readonly Func<Link> _link;
        /// <summary>Oldest first.</summary>
        readonly List<Request> _pending = new List<Request>();
        long _lastId;

        public Requests(Loop loop, Func<Link> link)
        {
            _loop = loop;
            _link = link;
        }

        public Request Start(JsonValue message, double timeoutMs, long after)
        {
            if (_pending.Count >= PendingMax)
                throw new RoomraftException(ErrorCodes.RateLimited, $"{PendingMax} requests are already waiting for an answer");
            var request = new Request { Id = ++_lastId, After = after, Message = message, Answer = new Promise<JsonValue>(_loop) };
            Action expire = () => GiveUp(request, RoomraftException.Timeout("the room did not answer", timeoutMs).Message);
            request.Timeout = _loop.Countdown(timeoutMs, expire, () => _link()?.IsTransferring == true);
            _pending.Add(request);
            Send(request);
            return request;
        }

        public void OnResponse(JsonValue response)
        {
            var request = response["client"].StringOrNull == _client
                ? _pending.Find(each => each.Id == response["id"].Number) : null;
            if (request == null) return;
            var error = response["error"];
            Remove(request);
            if (error.IsNull) request.Answer.Resolve(response["data"]);
            else request.Answer.Reject(new RoomraftException(error["code"].StringOrNull, error["message"].StringOrNull));
        }

        /// <summary>Waits until each request that is open now has an outcome.</summary>
        public async Task Settled()
        {
            foreach (var request in _pending.ToArray())
            {
                try
                {
                    await request.Answer.Task;
                }
                catch (RoomraftException)
                {
                    // Whoever has made the request gets the error.
                }
            }
        }

        /// <summary>Returns what repeats, once each, those that the game has made before the send with a number.</summary>
        public Action<long> Repeater()
        {
            var due = new Queue<Request>(_pending);
            return number =>
            {
                while (due.Count > 0 && due.Peek().After < number) Send(due.Dequeue());
            };
        }

        public void GiveUpAll(string cause)
        {
            foreach (var request in _pending.ToArray()) GiveUp(request, cause);
        }

        public void GiveUp(Request request, string cause)
        {
            Remove(request);
            request.Answer.Reject(request.WasSent
                ? new RoomraftException(ErrorCodes.Timeout, $"\"{request.Type}\" may or may not have been handled: {cause}")
                : new RoomraftException(ErrorCodes.Unavailable, $"\"{request.Type}\" was not sent: {cause}"));
        }

        void Send(Request request)
        {
            var link = _link();
            if (link == null || link.Error != null) return;
            var data = request.Message.With("client", _client).With("id", request.Id).With("oldest", _pending.First().Id);
            var error = link.Send(Link.RoomMessage(Message.ToJson(RequestType, data)), request.Type);
            if (error != null && !request.WasSent)
            {
                Remove(request);
                request.Answer.Reject(error);
                return;
            }
            request.WasSent = true;
            ScheduleRepeat(request);
        }

        void ScheduleRepeat(Request request)
        {
            request.Repeat?.Dispose();
            request.Repeat = _loop.After(RepeatMs, () =>
            {
                if (_link()?.IsTransferring == true) ScheduleRepeat(request);
                else Send(request);
            });
        }

        void Remove(Request request)
        {
            _pending.Remove(request);
            request.Timeout.Dispose();
            request.Repeat?.Dispose();
        }

        public sealed class Request
        {
            public long Id;
            /// <summary>The number of the send that the game has made before it.</summary>
            public long After;
            public JsonValue Message;
            public Promise<JsonValue> Answer;
            public Alarm Timeout;
            public Alarm Repeat;
            public bool WasSent;

            public string Type => Message["type"].StringOrNull;
        }
    }
}
