namespace Roomraft
{
    using System;
    using System.Threading.Tasks;

    /// <summary>The settings of a <see cref="Client"/>, which copies them when it is made.</summary>
    public sealed class ClientOptions
    {
#if UNITY_WEBGL && !UNITY_EDITOR
        static readonly bool IsWebBuild = true;
#else
        static readonly bool IsWebBuild = false;
#endif

        /// <summary>Tests replace time and chance.</summary>
        internal Func<double> Clock { get; set; }
        internal Random Random { get; set; }

        /// <summary>The player's login token.</summary>
        public string Token { get; set; }

        /// <summary>
        /// Gives a fresh token for each login, instead of <see cref="Token"/>. It is called in the synchronization context in
        /// which the client was made: in Unity and Godot, on the main thread.
        /// </summary>
        public Func<Task<string>> TokenProvider { get; set; }

        /// <summary>
        /// The timeout of a join or request, including retries and redirects. An accepted join waits up to as long again
        /// for the room's first state. The transfer of a large message does not count. Default: 10 seconds.
        /// </summary>
        public TimeSpan Timeout { get; set; } = TimeSpan.FromSeconds(10);

        /// <summary>
        /// How the fields and properties of messages are named in JSON. Unless it is set, a script gets
        /// <see cref="JsonNaming.CamelCase"/>, and any other room <see cref="JsonNaming.SnakeCase"/>.
        /// </summary>
        public JsonNaming Naming
        {
            get => ChosenNaming ?? JsonNaming.SnakeCase;
            set => ChosenNaming = value;
        }

        internal JsonNaming? ChosenNaming { get; private set; }

        /// <summary>
        /// Whether a handler of <see cref="Room.OnState{T}"/> or <see cref="Room.OnOwn{T}"/> gets the same objects each time,
        /// changed in place, which allocates far less. The game must not change them, and must copy what it wants to compare
        /// with a later state. Default: false, so that each state is made of new objects.
        /// </summary>
        public bool ReuseStateObjects { get; set; }

        /// <summary>
        /// For a client that is one player. A <see cref="Client.FindMatchAsync"/> then replaces the running one in the same
        /// queue, and taking a match's seat ends those in other queues. They fail with <see cref="RefusalReasons.Replaced"/>.
        /// With the same options, the new call keeps the waiting time and the seat. Default: true. Turn it off for bots and shared
        /// screens.
        /// </summary>
        public bool SingleSearch { get; set; } = true;

        /// <summary>
        /// Whether a room keeps its latest 1,000 messages whenever it has no message handler at all, as between two scenes.
        /// Default: true. With false, it keeps them only until the first handler is added.
        /// </summary>
        public bool KeepMessages { get; set; } = true;

        /// <summary>
        /// Makes the transport of each connection. Default: <see cref="WebSocketTransport"/>; none in Unity's web builds.
        /// </summary>
        public Func<ITransport> Transport { get; set; } =
            IsWebBuild ? null : new Func<ITransport>(() => new WebSocketTransport());

        /// <summary>
        /// Whether the client may use timers and the thread pool. If not, timeouts, heartbeats and tasks advance only in
        /// Update: call <see cref="Client.Update"/> in every frame, also while a join is awaited. Default: true, except in
        /// Unity's web builds.
        /// </summary>
        public bool UseThreads { get; set; } = !IsWebBuild;

        /// <summary>Takes warnings that have no handler, on any thread. Default: the engine's log, or standard error.</summary>
        public Action<string> Log { get; set; } =
#if UNITY_5_3_OR_NEWER
            message => UnityEngine.Debug.LogWarning(message);
#elif GODOT
            message => Godot.GD.PushWarning(message);
#else
            message => Console.Error.WriteLine(message);
#endif

        internal ClientOptions Checked()
        {
            if (Timeout <= TimeSpan.Zero) throw new ArgumentException("ClientOptions.Timeout must be positive");
            if (Transport == null)
                throw new ArgumentException("set ClientOptions.Transport: a web build has no sockets of its own");
            return (ClientOptions)MemberwiseClone();
        }
    }

    /// <summary>What a join tells the server. Each value may be anything that <see cref="JsonValue.From"/> takes.</summary>
    public sealed class JoinOptions
    {
        /// <summary>Passed to the room if this join creates it.</summary>
        public object Options { get; set; }

        /// <summary>The player's data in the room.</summary>
        public object PlayerData { get; set; }

        /// <summary>Matches only rooms with these attributes; a new room gets them. Their keys stay as declared.</summary>
        public object Metadata { get; set; }

        /// <summary>
        /// Creates an unlisted room. Others join it by its id, which ends in a code of eight letters and digits.
        /// </summary>
        public bool Private { get; set; }
    }
}
