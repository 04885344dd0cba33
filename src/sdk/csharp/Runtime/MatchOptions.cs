namespace Roomraft
{
    using System;
    using System.Collections.Generic;

    /// <summary>What a player tells a queue. The server may check or replace these values.</summary>
    public sealed class MatchOptions
    {
        /// <summary>The player's rating.</summary>
        public double? Skill { get; set; }

        /// <summary>Where the player wants to play, as in the servers' <c>--region</c>.</summary>
        public string Region { get; set; }

        /// <summary>Measured round trips in milliseconds, by server id or address.</summary>
        public IDictionary<string, int> RoundTrips { get; set; }

        /// <summary>Only players with the same attributes meet: an object or a dictionary.</summary>
        public object Attributes { get; set; }

        /// <summary>The players who must be in one team. Each of them passes the same party and attributes.</summary>
        public Party Party { get; set; }

        /// <summary>The player's data in the room.</summary>
        public object PlayerData { get; set; }

        /// <summary>Called in <see cref="Client.Update"/> with news of the wait, every few seconds and when the party changes.</summary>
        public Action<WaitInfo> OnWait { get; set; }
    }

    /// <summary>Players who are never split.</summary>
    public sealed class Party
    {
        /// <summary>The party waits until <paramref name="size"/> players have named the same <paramref name="code"/>.</summary>
        public Party(string code, int size)
        {
            Code = code ?? throw new ArgumentNullException(nameof(code));
            Size = size;
        }

        /// <summary>A secret text of 1 to 128 bytes that the members share.</summary>
        public string Code { get; }

        /// <summary>How many members it has.</summary>
        public int Size { get; }
    }

    /// <summary>News from a queue.</summary>
    public sealed class WaitInfo
    {
        internal WaitInfo(JsonValue json)
        {
            Waited = TimeSpan.FromMilliseconds(json["waitedMs"].Number);
            Expected = json["expectedMs"].IsNull ? (TimeSpan?)null : TimeSpan.FromMilliseconds(json["expectedMs"].Number);
            Players = json["players"].As<int?>();
            PartyWaiting = json["party"]["waiting"].As<int?>();
        }

        /// <summary>How long the player has waited.</summary>
        public TimeSpan Waited { get; }

        /// <summary>How long recently matched players have waited in all; null before the first match.</summary>
        public TimeSpan? Expected { get; }

        /// <summary>How many players are waiting; null if it is unknown.</summary>
        public int? Players { get; }

        /// <summary>How many members of the player's party are waiting; null without a party, or if it is unknown.</summary>
        public int? PartyWaiting { get; }
    }
}
