namespace Roomraft.Internal
{
    using System;

    /// <summary>
    /// Sizes the player's input buffer at the room. Late inputs fill it, and slower steps empty it. No timers or I/O.
    /// </summary>
    sealed class StepPace
    {
        /// <summary>A room always lets so many inputs wait.</summary>
        const long BufferMin = 2;
        const double BufferMaxMs = 200;
        /// <summary>A buffer that was not needed for this long shrinks, and is gone after as long again.</summary>
        const double HoldMs = 8000;
        /// <summary>How much longer a step takes for each input too many that waits at the room.</summary>
        const double Slowdown = 0.05;

        bool _hasRunLow;
        /// <summary>When late inputs last refilled a buffer that had run low.</summary>
        double _neededAt = double.NegativeInfinity;

        /// <summary>How many inputs the room may keep waiting.</summary>
        public long BufferMax { get; private set; } = BufferMin;

        /// <summary>The limit while the game is slow: its late inputs must not fill more than the network has needed.</summary>
        public long NeededCount { get; private set; } = BufferMin;

        /// <summary>How many wait within that limit, if it is above the minimum.</summary>
        public long BufferedCount { get; private set; }

        /// <summary>The length of a step, in ticks.</summary>
        public double StepTicks { get; private set; } = 1;

        /// <summary>The game allows a round trip that is <paramref name="spareMs"/> longer. Its rewind covers no more.</summary>
        public void OnReport(long waiting, double tickMs, double now, double spareMs, bool isGameSlow)
        {
            BufferMax = Math.Max((long)(Math.Min(BufferMin + spareMs / tickMs, BufferMaxMs / tickMs) + 0.5), BufferMin);
            var mayGrow = BufferMax > BufferMin;
            BufferedCount = mayGrow ? Math.Min(waiting, BufferMax) : 0;
            _hasRunLow = !isGameSlow && (_hasRunLow || waiting < BufferMin);
            // Jitter fills only the minimum.
            if (waiting > BufferMin && _hasRunLow)
            {
                _neededAt = now;
                _hasRunLow = false;
            }
            var wanted = mayGrow ? Math.Max(BufferMax * Math.Min(2 - (now - _neededAt) / HoldMs, 1), 1) : 1;
            NeededCount = Math.Max((long)Math.Ceiling(wanted), BufferMin);
            StepTicks = 1 + Slowdown * Math.Max(waiting - wanted, 0);
        }
    }
}
