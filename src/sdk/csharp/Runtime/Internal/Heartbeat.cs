namespace Roomraft.Internal
{
    using System.Collections.Generic;

    /// <summary>
    /// Decides when to send a heartbeat, and tells a dead connection from a slow one. A heartbeat queues behind a large
    /// message, so the server announces those that it sends, and reports progress while it receives one.
    /// A check is a heartbeat with a deadline. A periodic heartbeat has none, and keeps the ping current.
    /// </summary>
    sealed class Heartbeat
    {
        const int SilentSeconds = 3;
        /// <summary>Within the promised 5 s, also if ticks are late.</summary>
        const int PeriodSeconds = 4;
        /// <summary>The slowest supported download.</summary>
        const int DownloadBytesPerSecond = 8 * 1024;
        /// <summary>The slowest supported upload without progress reports, as through a proxy that buffers.</summary>
        const int UploadBytesPerSecond = 32 * 1024;

        /// <summary>Multiplies the timeout.</summary>
        public int Tolerance = 1;
        /// <summary>The checks whose deadline runs.</summary>
        readonly Queue<Sent> _pending = new Queue<Sent>();
        /// <summary>All heartbeats whose echo may still come.</summary>
        readonly List<Sent> _unanswered = new List<Sent>();
        long _lastNumber;
        int _secondsSinceSent;
        /// <summary>How many messages need no further check.</summary>
        long _checkedCount;
        /// <summary>Whether anything arrived since the last tick or check.</summary>
        bool _hasReceived = true;
        /// <summary>How much longer the announced message may take.</summary>
        double _downloadSeconds;

        public enum Verdict { Wait, Check, Periodic, Silent }

        public double? PingMs { get; private set; }

        /// <summary>The round trip of the last check that met its deadline.</summary>
        public double? ClockPingMs { get; private set; }

        /// <summary>Seconds since the last check or sign of progress.</summary>
        public int Age { get; private set; }

        /// <summary>Whether a large message is under way, in either direction.</summary>
        public bool IsTransferring => _downloadSeconds > 0 || (_pending.Count > 0 && _pending.Peek().UploadSeconds > Age);

        /// <summary>Call once a second, with the number of the newest message that no echo has confirmed, or 0.</summary>
        public Verdict Tick(long lastUnconfirmed)
        {
            if (_downloadSeconds > 0)
            {
                _downloadSeconds--;
                // The server's pings queue behind the message too, so it gets no pongs.
                return Verdict.Check;
            }
            Age++;
            _secondsSinceSent++;
            var withoutCheck = _secondsSinceSent >= PeriodSeconds ? Verdict.Periodic : Verdict.Wait;
            if (_pending.Count > 0)
            {
                if (Age < SilentSeconds * Tolerance + _pending.Peek().UploadSeconds) return withoutCheck;
                if (!_hasReceived) return Verdict.Silent;
                // The server drops heartbeats above its rate limit.
                _pending.Clear();
            }
            if (!_hasReceived || lastUnconfirmed > _checkedCount || PingMs == null) return Verdict.Check;
            _hasReceived = false;
            return withoutCheck;
        }

        /// <summary>Returns the heartbeat's number.</summary>
        public long OnSent(double at, long sentCount, long unconfirmedBytes, bool isCheck)
        {
            var uploadSeconds = unconfirmedBytes / UploadBytesPerSecond;
            var sent = new Sent { Number = ++_lastNumber, IsCheck = isCheck, At = at, Count = sentCount, UploadSeconds = uploadSeconds };
            _unanswered.Add(sent);
            _secondsSinceSent = 0;
            if (isCheck)
            {
                _pending.Enqueue(sent);
                Restart();
            }
            return sent.Number;
        }

        /// <summary>Call for each packet except an echo.</summary>
        public void OnPacket()
        {
            _hasReceived = true;
            _downloadSeconds = 0;
        }

        public void OnBusy(JsonValue notice)
        {
            _downloadSeconds = notice["bytes"].Number / DownloadBytesPerSecond;
            if (notice["receiving"].IsTrue) Restart();
        }

        /// <summary>Returns how many messages the reply confirms, counted from the connection's first.</summary>
        public long OnReply(double at, double number)
        {
            var answered = _unanswered.Find(sent => sent.Number == number);
            // The echo of a periodic heartbeat can meet a deadline, but must not postpone the next check.
            if (answered == null || answered.IsCheck || _pending.Count > 0) OnPacket();
            if (answered == null) return 0;
            _unanswered.RemoveAll(sent => sent.Number <= answered.Number);
            PingMs = at - answered.At;
            // The late echo of an earlier check also shows that the server is alive.
            if (answered.IsCheck && _pending.Count > 0)
            {
                var check = _pending.Dequeue();
                _checkedCount = check.Count;
                if (check == answered) ClockPingMs = PingMs;
            }
            return answered.Count;
        }

        void Restart()
        {
            Age = 0;
            _hasReceived = false;
        }

        sealed class Sent
        {
            public long Number;
            public bool IsCheck;
            public double At;
            public long Count;
            public long UploadSeconds;
        }
    }
}
