namespace Roomraft.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Linq;
    using System.Threading;
    using System.Threading.Tasks;

    /// <summary>What the rooms and searches of one client share, and the way from the game's calls into the loop.</summary>
    sealed class Context
    {
        const double AttemptMinMs = 10000;
        /// <summary>How many ended rooms may wait for the Update that delivers their last events.</summary>
        const int EndedMax = 100;

        public readonly ClientOptions Options;
        public readonly Loop Loop;
        public readonly AddressBook Addresses;
        public readonly Random Random;
        public readonly OwnSeats OwnSeats;
        public readonly PastMatches PastMatches = new PastMatches();
        /// <summary>The running searches, with <see cref="ClientOptions.SingleSearch"/>.</summary>
        public readonly List<Ticket> SingleSearches = new List<Ticket>();
        /// <summary>How long the last successful handshake took.</summary>
        public double HandshakeMs;
        /// <summary>Raised when connections may be dead, or possible again.</summary>
        public event Action Woken;

        readonly SynchronizationContext _gameContext = SynchronizationContext.Current;
        readonly HashSet<Action> _cancellations = new HashSet<Action>();
        volatile Backlog[] _backlogs = new Backlog[0];
        volatile bool _isDisposed;

        public Context(string[] urls, ClientOptions options)
        {
            Options = options;
            Random = options.Random ?? new Random(Guid.NewGuid().GetHashCode());
            Loop = new Loop(options.UseThreads, options.Clock, Log);
            Addresses = new AddressBook(urls, Loop, Random);
            OwnSeats = new OwnSeats(this);
        }

        /// <summary>For a call of the API, including retries.</summary>
        public double TimeoutMs => Options.Timeout.TotalMilliseconds;

        /// <summary>For one handshake or request.</summary>
        public double AttemptMs => Math.Max(TimeoutMs, AttemptMinMs);

        public JsonValue ToJson(object value, bool isForScript = false) =>
            JsonValue.From(value, isForScript ? Options.ChosenNaming ?? JsonNaming.CamelCase : Options.Naming);

        /// <summary>The fields of a join with the game's data, also as a script would name it if that differs.</summary>
        public JsonValue JoinData(object playerData, object options = null)
        {
            Func<bool, JsonValue> data = isForScript => JsonValue.EmptyObject
                .With("options", options == null ? null : ToJson(options, isForScript))
                .With("playerData", playerData == null ? null : ToJson(playerData, isForScript));
            JsonValue usual = data(false), forScript = data(true);
            return usual.Equals(forScript) ? usual : usual.With("camelCase", forScript);
        }

        /// <summary>For a field that is left out if the game has not set it.</summary>
        public JsonValue Optional(object value) => value == null ? null : ToJson(value);

        /// <summary>Servers compare these keys with those of other clients, so the default naming does not apply.</summary>
        public JsonValue Attributes(object value)
        {
            if (value == null || Options.Naming != JsonNaming.SnakeCase) return Optional(value);
            var declared = JsonValue.From(value, JsonNaming.AsDeclared);
            RefuseCapitals(declared, ToJson(value));
            return declared;
        }

        /// <summary>A member <c>GameMode</c> may stand for <c>gameMode</c> or <c>game_mode</c>, and the wrong one matches nobody.</summary>
        static void RefuseCapitals(JsonValue declared, JsonValue renamed)
        {
            foreach (var name in declared.Keys.Where((name, index) => name != renamed.Keys[index] && char.IsUpper(name[0])))
                throw new ArgumentException(
                    $"name the attribute {name} exactly as the other clients do, as in new {{ gameMode = 1 }}, or use [JsonKey] or a dictionary");
            for (var index = 0; index < declared.Values.Count; index++) RefuseCapitals(declared.Values[index], renamed.Values[index]);
        }

        public void Log(string message) => Options.Log?.Invoke($"roomraft: {message}");

        public void Wake() => Loop.Post(() => Woken?.Invoke());

        /// <summary>
        /// Runs a call of the game in the loop. <paramref name="abort"/> must make its task end; without one, it runs to
        /// its end.
        /// </summary>
        public Task<T> Call<T>(Func<Task<T>> start, Action abort, CancellationToken cancellation)
        {
            if (cancellation.IsCancellationRequested) return Task.FromCanceled<T>(cancellation);
            var result = new TaskCompletionSource<T>();
            Loop.Post(() => Forward(start, abort, cancellation, result));
            return result.Task;
        }

        public void ThrowIfDisposed()
        {
            if (_isDisposed) throw new ObjectDisposedException(nameof(Client));
        }

        /// <summary>
        /// Asks the game for the player's login, on the thread that has made the client if that is an engine's. Fails
        /// with <paramref name="code"/> if the game does, and gives null after <paramref name="patienceMs"/>.
        /// </summary>
        public async Task<string> LoginToken(string code, double? patienceMs)
        {
            if (Options.TokenProvider == null) return Options.Token;
            var token = new Promise<string>(Loop);
            Loop.Outside(() =>
            {
                if (_gameContext == null) Provide(token, code);
                else _gameContext.Post(_ => Provide(token, code), null);
            });
            using (patienceMs == null ? null : Loop.After(patienceMs.Value, () => token.Resolve(null))) return await token.Task;
        }

        /// <summary>Includes a backlog in <see cref="Update"/> and <see cref="Dispose"/>.</summary>
        public void Register(Backlog backlog)
        {
            var forgotten = _backlogs.Where(each => each.HasEnded).Reverse()
                .Where((each, newer) => each.IsEmpty || newer >= EndedMax);
            _backlogs = _backlogs.Except(forgotten).Concat(new[] { backlog }).ToArray();
        }

        public void Update(Backlog only = null)
        {
            Loop.Poll();
            List<Exception> errors = null;
            if (only != null) only.Deliver(ref errors);
            else foreach (var backlog in _backlogs) backlog.Deliver(ref errors);
            if (errors != null) throw new AggregateException("a handler has thrown an exception", errors);
        }

        public void Dispose() => Loop.Post(() =>
        {
            _isDisposed = true;
            OwnSeats.Close();
            foreach (var cancel in _cancellations.ToArray()) cancel();
            foreach (var backlog in _backlogs) backlog.Owner.Dispose();
            _backlogs = new Backlog[0];
        });

        async void Forward<T>(Func<Task<T>> start, Action abort, CancellationToken cancellation, TaskCompletionSource<T> result)
        {
            var isCancelled = false;
            Action cancel = () =>
            {
                isCancelled = true;
                abort();
            };
            if (abort != null) _cancellations.Add(cancel);
            var registration = cancellation.Register(() => Loop.Post(() =>
            {
                if (_cancellations.Contains(cancel)) cancel();
            }));
            var value = default(T);
            Exception failure = null;
            try
            {
                value = await start();
            }
            catch (Exception error)
            {
                failure = error;
            }
            _cancellations.Remove(cancel);
            Loop.Outside(() =>
            {
                // This waits for a running callback, which waits for the loop's lock.
                registration.Dispose();
                if (isCancelled) result.TrySetCanceled(cancellation);
                else if (failure != null) result.SetException(failure);
                else result.SetResult(value);
            });
        }

        async void Provide(Promise<string> token, string code)
        {
            try
            {
                token.Resolve(await Options.TokenProvider());
            }
            catch (Exception error)
            {
                token.Reject(new RoomraftException(code, $"the TokenProvider failed: {error.Message}",
                    null, error));
            }
        }
    }
}
