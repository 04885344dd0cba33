namespace Roomraft.Internal
{
    /// <summary>Applies state messages as they arrive, and publishes each version for the game's next Update.</summary>
    sealed class RoomState
    {
        const double OwnWaitMs = 1000;

        public readonly Latest<JsonValue> Shared;
        public readonly Latest<JsonValue> Own;
        readonly Loop _loop;
        JsonValue _shared;
        JsonValue _own;

        public RoomState(Loop loop, Backlog backlog)
        {
            _loop = loop;
            Shared = new Latest<JsonValue>(backlog);
            Own = new Latest<JsonValue>(backlog);
        }

        public bool HasArrived => _shared != null;

        /// <summary>Whether the game has the room, so that its values may change only during Update.</summary>
        public bool IsHandedOut { get; set; }

        /// <summary>Returns false for a message that is not about the state.</summary>
        public bool Apply(Incoming message)
        {
            var bytes = message.Bytes;
            var type = message.Name == "RoomMessage" ? message.Data["type"].StringOrNull : null;
            var isCompact = bytes != null && CompactReader.IsState(bytes);
            if (!isCompact && type != "$state" && type != "$own") return false;
            var isOwn = isCompact ? CompactReader.IsOwn(bytes) : type == "$own";
            var previous = (isOwn ? _own : _shared) ?? JsonValue.Null;
            var next = isCompact ? CompactReader.Read(bytes, previous) : Patches.Apply(previous, message.Data);
            if (isOwn) Own.Publish(_own = next);
            else SetShared(next, isCompact ? CompactReader.IsWhole(bytes) : message.Data["whole"].IsTrue);
            return true;
        }

        void SetShared(JsonValue next, bool isWhole)
        {
            if (!HasArrived && !IsHandedOut) Shared.Initialize(next);
            else Shared.Publish(next);
            _shared = next;
            if (!isWhole || _own == null) return;
            _own = null;
            // The server sends it again right after the state, unless it is gone.
            _loop.After(OwnWaitMs, () =>
            {
                if (_own == null) Own.Publish(JsonValue.Null);
            });
        }
    }
}
