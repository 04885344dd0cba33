namespace Roomraft.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Linq;
    using System.Threading.Tasks;

    /// <summary>A request to the gateway.</summary>
    sealed class Call
    {
        public readonly string Name;
        public readonly JsonValue Input;
        /// <summary>Whether the client makes it by itself, so that the game cannot try again.</summary>
        public readonly bool IsRepeated;

        public Call(string name, JsonValue input, bool isRepeated = false)
        {
            Name = name;
            Input = input;
            IsRepeated = isRepeated;
        }

        public bool IsReconnect => Name == "ReconnectRoom";

        public static Call Join(JsonValue input, bool isRepeated = false) => new Call("JoinRoom", WithCapabilities(input), isRepeated);

        public static Call Spectate(string roomId, JsonValue playerData) => Join(
            JsonValue.EmptyObject.With("roomId", roomId).With("watch", true)
                .With("playerData", playerData.IsNull ? null : playerData), isRepeated: true);

        public static Call Reconnect(string token) =>
            new Call("ReconnectRoom", WithCapabilities(JsonValue.EmptyObject.With("sessionToken", token)));

        /// <summary>The reconnect of a client that has had the seat.</summary>
        public static Call Return(string token, long lastSend, JsonValue playerData) => new Call("ReconnectRoom",
            Reconnect(token).Input.With("remembers", true).With("lastSend", lastSend)
                .With("playerData", playerData.IsNull ? null : playerData));

        /// <summary>The same for joins that would return to the same seat. Null unless the server chooses the room.</summary>
        public string Key => Input.ContainsKey("roomType") && !Input.ContainsKey("roomKey")
            ? $"{Input["roomType"]} {Input["private"]} {Input["metadata"]}"
            : null;

        /// <summary>The request that asks for the seat that the login has, or for another.</summary>
        public Call Returning(bool returns) => new Call(Name, Input.With("returns", returns), IsRepeated);

        /// <summary>The request that also asks for patches in which the items of a list may shift.</summary>
        public Call WithListShifts() => new Call(Name, Input.With("listShifts", true).With("motion", true), IsRepeated);

        /// <summary>The request for the target of a redirect.</summary>
        public Call Redirected(JsonValue redirect)
        {
            if (Name != "JoinRoom") return this;
            // With the type, the first target picks another room if this one refuses the player. Later targets must not.
            var input = Input.ContainsKey("reservation") ? Input.With("roomType", null) : Input;
            return new Call(Name,
                input.With("roomId", redirect["roomId"]).With("reservation", redirect["reservation"].StringOrNull), IsRepeated);
        }

        /// <summary>The request that makes a server wait for the room's next owner.</summary>
        public Call Avoiding(string owner) => new Call(Name, Input.With("unreachable", owner), IsRepeated);

        /// <summary>The request that makes a server relay the player to the target of its redirect.</summary>
        public Call Relayed(JsonValue redirect) =>
            new Call(Name, Redirected(redirect).Input.With("relay", redirect["relay"]), IsRepeated);

        static JsonValue WithCapabilities(JsonValue input) =>
            input.With("reservations", true).With("compactState", true).With("addresses", true).With("reasons", true)
                .With("counts", true);
    }

    /// <summary>The first server that has offered to relay, and the request that accepts.</summary>
    sealed class Offer
    {
        public string Url;
        public Call Call;
    }

    /// <summary>
    /// Sends a request to one server after another, follows redirects, and backs off after each round of failures.
    /// </summary>
    sealed class Search
    {
        const double BackoffMinMs = 100;
        const double BackoffMaxMs = 2000;
        const int RedirectsMax = 8;
        /// <summary>How long a reconnect tries to get a login.</summary>
        const double LoginPatienceMs = 3000;

        readonly Context _context;
        readonly Connector _connector;
        readonly Promise<JsonValue> _response;
        readonly HashSet<string> _unreachable = new HashSet<string>();
        /// <summary>The server that has just stopped responding, if one has.</summary>
        readonly string _silent;
        /// <summary>What to report if time runs out.</summary>
        RoomraftException _failure;
        RoomraftException _stopReason;
        Promise<bool> _backoff;
        bool _isFirstRound = true;
        double? _firstLoginAt;
        /// <summary>The redirect that the seat could not follow in its previous search.</summary>
        readonly string _failedBefore;
        /// <summary>The last redirect with an offer to relay.</summary>
        string _offered;
        /// <summary>Whether the last request has accepted an offer.</summary>
        bool _hasAccepted;
        /// <summary>The address for whose takeover the last request has let a server wait.</summary>
        string _awaited;

        public Search(Context context, string silent = null, string relayedPast = null)
        {
            _failedBefore = relayedPast;
            _context = context;
            _connector = new Connector(context);
            _response = new Promise<JsonValue>(context.Loop);
            _silent = silent;
            if (silent != null) _unreachable.Add(silent);
        }

        /// <summary>
        /// The connection in use. After <see cref="Run"/>, the one that has answered, which the caller must close.
        /// </summary>
        public Link Link { get; private set; }

        /// <summary>After <see cref="Run"/>, the redirect whose offer the player has accepted, if any.</summary>
        public string RelayedPast => _hasAccepted ? _offered : null;

        public async Task<JsonValue> Run(Call call, List<string> urls, double timeoutMs)
        {
            var silence = $"{string.Join(", ", urls.Select(Urls.WithoutQuery))} did not answer {call.Name}";
            Action expire = () => Stop(_failure ?? RoomraftException.Timeout(silence, timeoutMs));
            using (_context.Loop.Countdown(timeoutMs, expire, () => Link != null && Link.IsTransferring))
            {
                Retry(call, urls);
                return await _response.Task;
            }
        }

        /// <summary>Waits for a random time that grows with the outage, so that players do not all return at once.</summary>
        public async Task BackOff(double outageMs)
        {
            var longestMs = Math.Min(Math.Max(outageMs / 4, BackoffMinMs), BackoffMaxMs);
            _backoff = new Promise<bool>(_context.Loop);
            _context.Woken += EndBackoff;
            using (_context.Loop.After(longestMs * (0.5 + _context.Random.NextDouble() / 2), EndBackoff)) await _backoff.Task;
            _context.Woken -= EndBackoff;
        }

        public void Stop(RoomraftException reason = null)
        {
            _stopReason = reason ?? new RoomraftException(ErrorCodes.ConnectionClosed, "the player has left");
            _response.Reject(_stopReason);
            _connector.Close();
            Link?.Close();
            EndBackoff();
        }

        public void EndBackoff() => _backoff?.Resolve(true);

        async void Retry(Call call, List<string> urls)
        {
            var startedAt = _context.Loop.Now;
            try
            {
                while (_stopReason == null && !await TryEach(call, urls)) await BackOff(_context.Loop.Now - startedAt);
            }
            catch (Exception error)
            {
                _response.Reject(error);
            }
            _connector.Close();
        }

        async Task<bool> TryEach(Call call, List<string> usable)
        {
            foreach (var url in usable.ToArray())
            {
                try
                {
                    _response.Resolve(await Attempt(url, usable, call));
                    return true;
                }
                catch (RoomraftException error)
                {
                    Link?.Close();
                    if (error is BlockedAddressException) usable.Remove(url);
                    else if (error.IsTemporary) NoteFailure(error);
                    else throw;
                    if (_stopReason != null || usable.Count == 0) throw;
                }
            }
            _isFirstRound = false;
            return false;
        }

        /// <summary>A server's refusal, which may name a limit, says more than another server being down.</summary>
        void NoteFailure(RoomraftException error)
        {
            if (IsRefusal(error) || !IsRefusal(_failure)) _failure = error;
        }

        static bool IsRefusal(RoomraftException error) =>
            error?.Code == ErrorCodes.Unavailable || error?.Code == ErrorCodes.RateLimited;

        async Task<JsonValue> Attempt(string url, List<string> urls, Call goal)
        {
            await Use(url, _connector.ConnectAny(url, urls));
            var call = goal;
            Offer offer = null;
            for (var redirects = 0; redirects <= RedirectsMax; redirects++)
            {
                var isFollowing = false;
                try
                {
                    var response = await Request(call);
                    var redirect = response["redirect"].StringOrNull;
                    if (redirect == null) return response;
                    string offered = response["relay"].StringOrNull, accepted = call.Input["relay"].StringOrNull;
                    if (offered != null && offered != accepted)
                        offer = new Offer { Url = offer?.Url ?? Link.Url, Call = goal.Relayed(response) };
                    isFollowing = true;
                    var hasFollowed = await Follow(call, redirect, offer);
                    call = hasFollowed ? (accepted != null ? goal : call).Redirected(response) : call.Avoiding(redirect);
                    if (!hasFollowed) offer = null;
                }
                catch (RoomraftException error)
                {
                    // If the server that redirects is lost as well, it was probably the client's network that failed.
                    var hasTargetFailed = isFollowing ? Link.Error == null : Link.Error != null && error.IsTemporary;
                    if (offer == null || !hasTargetFailed || _stopReason != null) throw;
                    if (Link.Error != null || Link.Url != offer.Url) await Use(offer.Url, _connector.Connect(offer.Url));
                    call = offer.Call;
                    offer = null;
                }
            }
            throw new RoomraftException(ErrorCodes.Unavailable,
                $"the servers redirected the player more than {RedirectsMax} times");
        }

        /// <summary>
        /// Connects to the target of a redirect. Returns false if the server should wait for the room's next owner instead.
        /// </summary>
        async Task<bool> Follow(Call call, string address, Offer offer)
        {
            var label = Urls.WithoutQuery(Link.Url);
            var target = Urls.ResolveRedirect(address, Link.Url) ?? throw new BlockedAddressException(
                $"{label} redirects to \"{address}\", which is invalid or not encrypted");
            if (offer != null && target == Link.Url)
                throw new RoomraftException(ErrorCodes.Unavailable, $"{label} redirects to itself");
            if (offer != null && call.IsReconnect) offer.Call = offer.Call.Avoiding(address);
            // The server may not know yet that the room's owner is dead. If so, it is told on the same connection.
            var mayAskAgain = call.IsReconnect && !call.Input.ContainsKey("unreachable") && (offer == null || address != _awaited);
            var isDoubtful = mayAskAgain && _context.Addresses.HasFailed(target);
            try
            {
                await Use(target, isDoubtful ? _connector.ConnectBriefly(target) : _connector.Connect(target));
                return true;
            }
            catch (RoomraftException error)
            {
                if (!mayAskAgain || !error.IsTemporary || Link.Error != null) throw;
                // The short wait does not prove that the address is wrong.
                if (offer != null && !(isDoubtful && error.Code == ErrorCodes.Timeout)) throw;
                return false;
            }
        }

        /// <summary>Replaces the current connection once the new one is open.</summary>
        async Task Use(string url, Task<Link> connecting)
        {
            var addresses = _context.Addresses;
            try
            {
                var link = await connecting;
                Link?.Close();
                Link = link;
            }
            catch (RoomraftException error)
            {
                addresses.OnFailed(url);
                // The short wait for a learned address proves nothing.
                if (error.Code != ErrorCodes.Timeout || !addresses.IsLearned(url)) _unreachable.Add(url);
                throw;
            }
            if (_stopReason != null) throw _stopReason;
            addresses.OnConnected(Link.Url);
            // If a server is back, it was probably the client's network that failed.
            if (_unreachable.Contains(Link.Url)) _unreachable.Clear();
        }

        async Task<JsonValue> Request(Call call)
        {
            if (call.IsReconnect) await TryToLogIn();
            else await LogIn(call.IsRepeated, null);
            var response = await Ask(call.Name, call.Input);
            if (response["relay"].StringOrNull != null && !_hasAccepted && _offered == _failedBefore)
                return await Ask(call.Name, call.Relayed(response).Input);
            var target = call.IsReconnect ? response["redirect"].StringOrNull : null;
            if (target == null || target == call.Input["unreachable"].StringOrNull) return response;
            var url = Urls.ResolveRedirect(target, Link.Url);
            if (!_unreachable.Remove(url)) return response;
            // After a silent connection or a round of failures, it may have been the client's network that failed.
            var relay = _isFirstRound && url != _silent ? response["relay"].StringOrNull : null;
            return await Ask(call.Name, call.Avoiding(target).Input.With("relay", relay));
        }

        async Task<JsonValue> Ask(string name, JsonValue input)
        {
            _hasAccepted = input["relay"].StringOrNull != null;
            _awaited = _hasAccepted ? null : input["unreachable"].StringOrNull;
            if (name == "JoinRoom" || name == "ReconnectRoom") input = _context.OwnSeats.Describe(input);
            var response = await Link.Request(name, input);
            // The offer changes when its server restarts, whose address may have failed only because it was dead.
            var offer = response["relay"].StringOrNull;
            if (offer != null) _offered = $"{response["redirect"].StringOrNull} {offer}";
            return response;
        }

        /// <summary>
        /// A reserved seat, or a join that a crash has undone, gets its login from this connection. A session token is also
        /// valid without one.
        /// </summary>
        async Task TryToLogIn()
        {
            _firstLoginAt = _firstLoginAt ?? _context.Loop.Now;
            try
            {
                await LogIn(true, LoginPatienceMs);
            }
            catch (Exception error)
            {
                if (Link.Error != null) throw Link.Error;
                // Another server may be able to check the login.
                if (_context.Loop.Now - _firstLoginAt < LoginPatienceMs && (error as RoomraftException)?.IsTemporary == true) throw;
            }
        }

        async Task LogIn(bool isRepeated, double? patienceMs)
        {
            var token = await _context.LoginToken(isRepeated ? ErrorCodes.Unavailable : ErrorCodes.Unauthorized, patienceMs);
            if (token == null) return;
            var login = await Link.Request("Authenticate", JsonValue.EmptyObject.With("token", token));
            if (!login["success"].IsTrue) throw new RoomraftException(ErrorCodes.Unauthorized, login["error"].StringOrNull);
        }
    }
}
