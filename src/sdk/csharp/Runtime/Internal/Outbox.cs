namespace Roomraft.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Linq;

    /// <summary>Sends a room's messages, and queues them while there is no connection.</summary>
    sealed class Outbox
    {
        /// <summary>The queue is sent at once, so it must fit into a burst of the server's rate limit.</summary>
        const int QueuedMax = 200;
        const int QueuedKibMax = 64;

        readonly List<string> _queue = new List<string>();
        readonly Action<RoomraftException> _report;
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
            var error = link.Send(packet, type);
            if (error != null) _report(error);
            return error == null;
        }

        public void Flush(Link link)
        {
            foreach (var packet in Drain()) Send(packet, ToMessage(packet).Type, link);
        }

        public string[] Drain()
        {
            var packets = _queue.ToArray();
            _queue.Clear();
            _hasReportedOverflow = false;
            return packets;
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
