namespace Roomraft.Internal
{
    using System.Collections.Generic;

    /// <summary>
    /// Applies state messages as they arrive, and publishes each version for the game's next Update. The shared state and the
    /// player's own state of one moment are one version.
    /// </summary>
    sealed class RoomState
    {
        const double OwnWaitMs = 1000;

        public readonly Latest<JsonValue> Shared;
        public readonly Latest<JsonValue> Own;
        readonly Loop _loop;
        readonly Backlog _backlog;
        readonly Backlog.Lane _versions = Backlog.Lane.OfVersions();
        readonly List<Motion> _sharedMotion = new List<Motion>(), _ownMotion = new List<Motion>();
        JsonValue _shared;
        JsonValue _own;
        /// <summary>What the game is shown of <see cref="_own"/>: after a whole state, the last one for a moment.</summary>
        JsonValue _shownOwn;
        /// <summary>Whether the next shared state is followed by the player's own.</summary>
        bool _isPairAnnounced;

        public RoomState(Loop loop, Backlog backlog)
        {
            _loop = loop;
            _backlog = backlog;
            Shared = new Latest<JsonValue>(backlog);
            Own = new Latest<JsonValue>(backlog);
        }

        /// <summary>Whether a first version is complete.</summary>
        public bool HasArrived { get; private set; }

        /// <summary>Whether the game has the room, so that its values may change only during Update.</summary>
        public bool IsHandedOut { get; set; }

        /// <summary>The rest of a pair will not come. A whole state follows instead.</summary>
        public void ForgetPair() => _isPairAnnounced = false;

        /// <summary>Returns false for a message that is not about the state.</summary>
        public bool Apply(Incoming message)
        {
            if (message.Name == "$both") return _isPairAnnounced = true;
            var bytes = message.Bytes;
            var type = message.Name == "RoomMessage" ? message.Data["type"].StringOrNull : null;
            var isCompact = bytes != null && CompactReader.IsState(bytes);
            if (!isCompact && type != "$state" && type != "$own") return false;
            var isOwn = isCompact ? CompactReader.IsOwn(bytes) : type == "$own";
            var previous = (isOwn ? _own : _shared) ?? JsonValue.Null;
            var motion = isOwn ? _ownMotion : _sharedMotion;
            var next = isCompact ? CompactReader.Read(bytes, previous, motion) : Patches.Apply(previous, message.Data);
            if (isOwn) _shownOwn = _own = next;
            else SetShared(next, isCompact ? CompactReader.IsWhole(bytes) : message.Data["whole"].IsTrue);
            if (isOwn || !_isPairAnnounced) Publish();
            ForgetPair();
            return true;
        }

        void SetShared(JsonValue next, bool isWhole)
        {
            _shared = next;
            if (!isWhole || _own == null) return;
            _own = null;
            // The server sends it again right after the state, unless it is gone.
            _loop.After(OwnWaitMs, () =>
            {
                if (_own != null) return;
                _shownOwn = JsonValue.Null;
                Publish();
            });
        }

        void Publish()
        {
            JsonValue shared = _shared, own = _shownOwn;
            if (!HasArrived && !IsHandedOut) Set(shared, own);
            else _backlog.Add(_versions, () =>
            {
                Set(shared, own);
                Shared.Notify();
                Own.Notify();
            });
            HasArrived = shared != null;
        }

        void Set(JsonValue shared, JsonValue own)
        {
            Shared.Set(shared);
            Own.Set(own);
        }
    }
}
