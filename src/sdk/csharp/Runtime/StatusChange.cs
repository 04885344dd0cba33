namespace Roomraft
{
    using System.Collections.Generic;

    /// <summary>Whether a player has its seat and a connection.</summary>
    public enum RoomStatus
    {
        /// <summary>It has both.</summary>
        Playing,
        /// <summary>The connection was lost, or the room has moved. The client tries all addresses for a minute.</summary>
        Reconnecting,
        /// <summary>The player left, was removed, or could not reconnect. This is final.</summary>
        Left,
    }

    /// <summary>The argument of <see cref="Room.StatusChanged"/>.</summary>
    public sealed class StatusChange
    {
        internal StatusChange(RoomStatus status, RoomraftException error, Message[] uncertain, Message[] unsent)
        {
            Status = status;
            Error = error;
            Uncertain = uncertain;
            Unsent = unsent;
        }

        /// <summary>The status after the change.</summary>
        public RoomStatus Status { get; }

        /// <summary>The cause; null after a successful reconnect or <see cref="Room.LeaveAsync"/>.</summary>
        public RoomraftException Error { get; }

        /// <summary>
        /// Messages that the room may or may not have handled: its server has crashed, more than 600 were unacknowledged when
        /// the connection was lost, or the seat has ended. The client does not send them again.
        /// </summary>
        public IReadOnlyList<Message> Uncertain { get; }

        /// <summary>Queued messages that were never sent.</summary>
        public IReadOnlyList<Message> Unsent { get; }
    }

    /// <summary>A message to or from a room.</summary>
    public sealed class Message
    {
        internal static readonly Message Missed = new Message(ToJson("$missed", JsonValue.EmptyObject));

        internal Message(JsonValue json)
        {
            Type = json["type"].StringOrNull ?? "";
            Data = json["data"];
            IsLate = json["late"].IsTrue;
        }

        /// <summary>Its name.</summary>
        public string Type { get; }

        /// <summary>Its content.</summary>
        public JsonValue Data { get; }

        /// <summary>Whether the room has sent it while the player was away. A game can skip such effects as shots.</summary>
        public bool IsLate { get; }

        internal static JsonValue ToJson(string type, JsonValue data) =>
            JsonValue.Object(new[] { "type", "data" }, new[] { JsonValue.Of(type), data });
    }
}
