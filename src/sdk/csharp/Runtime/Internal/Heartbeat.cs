namespace Roomraft.Internal
{
    using System.Collections.Generic;

    /// <summary>
    /// Decides when to send a heartbeat, and tells a dead connection from a slow one. A heartbeat queues behind a large
    /// message, so the server announces those that it sends, and reports progress while it receives one.
    /// </summary>
    sealed class Heartbeat
    {
        const int SilentSeconds = 3;
        /// <summary>The slowest supported download.</summary>
        const int DownloadBytesPerSecond = 8 * 1024;
        /// <summary>
        /// The slowest supported upload without progress reports: to an older server, or through a proxy that buffers.
        /// </summary>
        const int UploadBytesPerSecond = 32 * 1024;

        /// <summary>Multiplies the timeout.</summary>
        public int Tolerance = 1;
        readonly Queue<Sent> _unanswered = new Queue<Sent>();
        /// <summary>Whether anything arrived since the last tick or heartbeat.</summary>
        bool _hasReceived = true;
        /// <summary>How much longer the announced message may take.</summary>
        double _downloadSeconds;

        public enum Verdict { Wait, Send, Silent }

        public double? PingMs { get; private set; }

        /// <summary>Seconds since the last heartbeat or sign of progress.</summary>
        public int Age { get; private set; }

        /// <summary>Whether a large message is under way, in either direction.</summary>
        public bool IsTransferring => _downloadSeconds > 0 || (_unanswered.Count > 0 && _unanswered.Peek().UploadSeconds > Age);

        /// <summary>Call once a second. A heartbeat's reply confirms the messages before it.</summary>
        public Verdict Tick(bool hasUnconfirmed)
        {
            if (_downloadSeconds > 0)
            {
                _downloadSeconds--;
                // The server's pings queue behind the message too, so it gets no pongs.
                return Verdict.Send;
            }
            Age++;
            if (_unanswered.Count > 0)
            {
                if (Age < SilentSeconds * Tolerance + _unanswered.Peek().UploadSeconds) return Verdict.Wait;
                if (!_hasReceived) return Verdict.Silent;
                // The server drops heartbeats above its rate limit.
                _unanswered.Clear();
            }
            if (!_hasReceived || hasUnconfirmed || PingMs == null) return Verdict.Send;
            _hasReceived = false;
            return Verdict.Wait;
        }

        public void OnSent(double at, long sentCount, long unconfirmedBytes)
        {
            _unanswered.Enqueue(new Sent { At = at, Count = sentCount, UploadSeconds = unconfirmedBytes / UploadBytesPerSecond });
            Restart();
        }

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
        public long OnReply(double at)
        {
            if (_unanswered.Count == 0) return 0;
            var sent = _unanswered.Dequeue();
            PingMs = at - sent.At;
            return sent.Count;
        }

        void Restart()
        {
            Age = 0;
            _hasReceived = false;
        }

        sealed class Sent
        {
            public double At;
            public long Count;
            public long UploadSeconds;
        }
    }
}
