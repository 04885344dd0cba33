namespace Roomraft.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Linq;

    /// <summary>
    /// Sends a room's messages, queues them while there is no connection, and repeats those that the room has not handled.
    /// </summary>
    sealed class Outbox
    {
        /// <summary>The queue is sent at once, so it must fit into a burst of the server's rate limit.</summary>
        const int QueuedMax = 200;
        const int QueuedKibMax = 64;

        readonly List<string> _queue = new List<string>();
        readonly NumberedSends _numbered = new NumberedSends();
        readonly Action<RoomraftException> _report;
        /// <summary>Whether the room counts the messages of the current connection.</summary>
        bool _isCounted;
        bool _hasReportedOverflow;

        public Outbox(Action<RoomraftException> report)
        {
            _report = report;
        }

        public static Message ToMessage(string packet) => new Message(JsonValue.Parse(packet)[2]);

        /// <summary>Returns whether the packet was accepted.</summary>
        public bool Send(string packet, string type, Link link)
        {
            if (link == null) return Enqueue(packet);
            if (!_isCounted || type == Requests.RequestType || type == StepInputs.StepType) return Transmit(packet, type, link);
            var numbered = _numbered.WithNumber(packet);
            var isSent = Transmit(numbered, type, link);
            if (isSent) _numbered.Keep(numbered);
            return isSent;
        }

        /// <summary>
        /// Sends what the room lacks, unless the seat has ended and there is no link. First calls <paramref name="before"/>
        /// with the number of each. Returns what is uncertain.
        /// </summary>
        public string[] Resume(JsonValue response, Link link, Action<long> before)
        {
            var uncertain = _numbered.OnSeated(response);
            if (link == null) return uncertain;
            _isCounted = response.ContainsKey("handled");
            _numbered.Repeat((packet, number) =>
            {
                before(number);
                return Transmit(packet, ToMessage(packet).Type, link);
            });
            var position = LastNumber;
            foreach (var packet in Drain())
            {
                before(++position);
                Send(packet, ToMessage(packet).Type, link);
            }
            return uncertain;
        }

        /// <summary>Returns the packets that are uncertain.</summary>
        public string[] Acknowledge(JsonValue handled, JsonValue range, Link link) =>
            _numbered.Acknowledge(handled, range, link.Unconfirmed.Count);

        /// <summary>Returns the packets that are uncertain.</summary>
        public string[] OnClosed(Link link)
        {
            if (link == null) return new string[0];
            var wasCounted = _isCounted;
            _isCounted = false;
            if (!wasCounted) return link.Unconfirmed.ToArray();
            // A rejected packet would end the next connection too.
            var givenUp = _numbered.GiveUp(link.HasLeft || link.HasRejectedPacket ? 0 : NumberedSends.RepeatedMax);
            return link.HasLeft ? link.Unconfirmed.ToArray() : givenUp;
        }

        /// <summary>Returns the packets that were sent and not acknowledged.</summary>
        public string[] GiveUp() => _numbered.GiveUp();

        public long LastNumber => _numbered.LastNumber;

        /// <summary>The number that the latest message has, or will get.</summary>
        public long Position => LastNumber + _queue.Count;

        public string[] Drain()
        {
            var packets = _queue.ToArray();
            _queue.Clear();
            _hasReportedOverflow = false;
            return packets;
        }

        bool Transmit(string packet, string type, Link link)
        {
            var error = link.Send(packet, type);
            if (error != null) _report(error);
            return error == null;
        }

        bool Enqueue(string packet)
        {
            if (_queue.Count < QueuedMax && _queue.Sum(queued => queued.Length) + packet.Length <= QueuedKibMax * 1024)
            {
                _queue.Add(packet);
                return true;
            }
            var message = $"a message was not sent: the reconnect queue holds {QueuedMax} messages and {QueuedKibMax} KiB";
            if (!_hasReportedOverflow) _report(new RoomraftException(ErrorCodes.RateLimited, message));
            _hasReportedOverflow = true;
            return false;
        }
    }
}
