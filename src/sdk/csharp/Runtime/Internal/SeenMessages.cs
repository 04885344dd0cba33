namespace Roomraft.Internal
{
    using System.Collections.Generic;

    /// <summary>Knows which reliable messages a seat has had: the room repeats all that it keeps after each return.</summary>
    sealed class SeenMessages
    {
        /// <summary>The highest number of each run. Each start of the room is another run.</summary>
        readonly Dictionary<string, long> _highest = new Dictionary<string, long>();

        /// <summary>Returns whether the game has yet to get the message with these fields.</summary>
        public bool Add(JsonValue message)
        {
            var run = message["run"].StringOrNull;
            if (run == null) return true;
            var number = message["n"].As<long>();
            if (_highest.TryGetValue(run, out var highest) && number <= highest) return false;
            _highest[run] = number;
            return true;
        }
    }
}
