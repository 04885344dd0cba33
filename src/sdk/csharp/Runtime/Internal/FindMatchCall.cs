namespace Roomraft.Internal
{
    using System;
    using System.Threading.Tasks;

    /// <summary>One call of <see cref="Client.FindMatchAsync"/>. Its <see cref="Ticket"/> may outlive it.</summary>
    sealed class FindMatchCall
    {
        public readonly Action<WaitInfo> OnWait;
        public readonly Promise<Room> Result;

        Ticket _ticket;

        public FindMatchCall(Context context, JsonValue queue, MatchOptions options)
        {
            OnWait = options.OnWait;
            Result = new Promise<Room>(context.Loop);
            _ticket = new Ticket(context, queue, options);
        }

        /// <summary>Takes over an equal search if one is running, because its seat may be held or taken already.</summary>
        public Task<Room> Start()
        {
            _ticket = _ticket.RunningEqual ?? _ticket;
            _ticket.Attach(this);
            return Result.Task;
        }

        public void Cancel() => _ticket.Cancel(this);
    }
}
