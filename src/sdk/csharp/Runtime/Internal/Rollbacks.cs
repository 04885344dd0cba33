namespace Roomraft.Internal
{
    /// <summary>Notices when a room has gone back to an earlier state than the one that this client has seen.</summary>
    sealed class Rollbacks
    {
        /// <summary>Whether the room has sent anything that it may not have saved.</summary>
        bool _hasUnsaved;
        /// <summary>Spectators can be told of one restore several times.</summary>
        JsonValue _epoch;

        /// <summary>Takes each message from the server, and returns whether it announces a rollback.</summary>
        public bool Observe(Incoming message)
        {
            if (message.Bytes != null || (message.Name == "RoomMessage" && message.Data["type"].StringOrNull != "$left"))
                _hasUnsaved = true;
            if (message.Name == "$saved") _hasUnsaved = false;
            if (message.Name != "$restored" || message.Data["epoch"].Equals(_epoch)) return false;
            _epoch = message.Data["epoch"];
            return _hasUnsaved;
        }
    }
}
