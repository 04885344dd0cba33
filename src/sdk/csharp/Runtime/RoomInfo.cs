namespace Roomraft
{
    using System.Collections.Generic;
    using System.Linq;
    using Roomraft.Internal;

    /// <summary>Which rooms to list. A property that is not set matches all.</summary>
    public sealed class RoomQuery
    {
        /// <summary>The name of the room type.</summary>
        public string RoomType { get; set; }

        /// <summary>True: rooms with a free seat. False: full ones.</summary>
        public bool? HasSpace { get; set; }

        /// <summary>True: unlocked rooms. False: locked ones.</summary>
        public bool? NotLocked { get; set; }

        /// <summary>Matches only rooms with all these attributes: an object or a dictionary.</summary>
        public object Metadata { get; set; }

        internal JsonValue ToJson(Context context) => JsonValue.EmptyObject.With("roomType", RoomType).With("hasSpace", HasSpace)
            .With("notLocked", NotLocked).With("metadata", context.Attributes(Metadata));
    }

    /// <summary>The description of a room.</summary>
    public sealed class RoomInfo
    {
        internal RoomInfo(JsonValue json)
        {
            RoomId = json["roomId"].StringOrNull ?? "";
            RoomType = json["roomType"].StringOrNull;
            PlayerCount = Count(json["playerCount"]);
            MaxPlayers = Count(json["maxPlayers"]);
            Locked = json["locked"].IsTrue;
            Metadata = json["metadata"];
            PlayerIds = json["players"].Values.Select(player => player["id"].StringOrNull).ToArray();
        }

        /// <summary>The id for <see cref="Client.JoinAsync"/>.</summary>
        public string RoomId { get; }

        /// <summary>The name of its type.</summary>
        public string RoomType { get; }

        /// <summary>How many seats are taken.</summary>
        public int PlayerCount { get; }

        /// <summary>How many seats it has.</summary>
        public int MaxPlayers { get; }

        /// <summary>Whether it refuses new players.</summary>
        public bool Locked { get; }

        /// <summary>Its attributes.</summary>
        public JsonValue Metadata { get; }

        /// <summary>
        /// Its players. Only from <see cref="Client.GetRoomInfoAsync"/>, and may be empty for a room on another server.
        /// </summary>
        public IReadOnlyList<string> PlayerIds { get; }

        static int Count(JsonValue number) => number.Number < int.MaxValue ? (int)number.Number : int.MaxValue;
    }
}
