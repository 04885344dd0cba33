namespace Roomraft.Internal
{
    using System;
    using System.Collections.Generic;
    using System.Linq;
    using System.Text.RegularExpressions;

    /// <summary>Turns the addresses that games and servers give into WebSocket URLs.</summary>
    static class Urls
    {
        public static string Resolve(string address) => SocketUrl(address?.Trim() ?? "", "ws") ?? throw new ArgumentException(
            $"invalid address \"{WithoutQuery(address ?? "")}\": use host:port or a URL such as wss://play.example.com");

        /// <summary>
        /// Resolves an address from the server at <paramref name="from"/>. It inherits the scheme, and the query, which may
        /// hold the login. Returns null if it is invalid, or would take tokens from an encrypted connection to a plain one.
        /// </summary>
        public static string ResolveRedirect(string address, string from)
        {
            var origin = new Uri(from);
            var url = SocketUrl(address ?? "", origin.Scheme);
            if (url == null || (origin.Scheme == "wss" && !url.StartsWith("wss:", StringComparison.Ordinal))) return null;
            return url.Contains("?") ? url : url + origin.Query;
        }

        /// <summary>For error messages, which must not show a login.</summary>
        public static string WithoutQuery(string url) => url.Split('?')[0];

        public static bool HaveSameHost(string url, string other) => new Uri(url).Authority == new Uri(other).Authority;

        static string SocketUrl(string address, string defaultScheme)
        {
            var hasScheme = Regex.IsMatch(address, @"^[a-zA-Z][a-zA-Z\d+.-]*://");
            var text = hasScheme ? Regex.Replace(address, "^[hH][tT][tT][pP]", "ws") : $"{defaultScheme}://{address}";
            if (!Uri.TryCreate(text.Split('#')[0], UriKind.Absolute, out var url)) return null;
            return (url.Scheme == "ws" || url.Scheme == "wss") && url.Host.Trim('.') != "" ? url.AbsoluteUri : null;
        }
    }

    /// <summary>
    /// The addresses of a cluster: those that the game gave, those that servers announced, and which have failed.
    /// </summary>
    sealed class AddressBook
    {
        /// <summary>
        /// The newest announcement, and a few from earlier ones: it may have been made while a server was restarting.
        /// </summary>
        const int LearnedMax = 5;
        const double FailureKeptMs = 60000;

        readonly string[] _given;
        readonly Loop _loop;
        readonly Random _random;
        /// <summary>When each URL failed, oldest first.</summary>
        readonly List<KeyValuePair<string, double>> _failures = new List<KeyValuePair<string, double>>();
        /// <summary>Newest first.</summary>
        string[] _learned = new string[0];

        public AddressBook(string[] given, Loop loop, Random random)
        {
            _given = given;
            _loop = loop;
            _random = random;
        }

        IEnumerable<string> Failed =>
            _failures.Where(failure => _loop.Now - failure.Value < FailureKeptMs).Select(failure => failure.Key);

        /// <summary>All addresses in the order to try them: given ones, learned ones, then those that have failed.</summary>
        public List<string> Ordered()
        {
            var all = _given.OrderBy(url => _random.NextDouble()).Concat(_learned).ToList();
            var failed = Failed.Intersect(all).ToList();
            return all.Except(failed).Concat(failed).ToList();
        }

        public void Learn(JsonValue addresses, string from)
        {
            var urls = addresses.Values.Select(address => Urls.ResolveRedirect(address.StringOrNull, from));
            var usable = urls.Where(url => url != null && !_given.Any(given => Urls.HaveSameHost(given, url)));
            _learned = usable.Union(_learned).Take(LearnedMax).ToArray();
        }

        public bool IsLearned(string url) => _learned.Contains(url);

        public bool HasFailed(string url) => Failed.Contains(url);

        public void OnFailed(string url)
        {
            _failures.RemoveAll(failure => failure.Key == url || _loop.Now - failure.Value >= FailureKeptMs);
            _failures.Add(new KeyValuePair<string, double>(url, _loop.Now));
        }

        public void OnConnected(string url) => _failures.RemoveAll(failure => failure.Key == url);
    }
}
