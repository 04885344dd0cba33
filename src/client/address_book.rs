//! The addresses that a client knows, and the order in which it tries them. This module does no I/O and reads no clock.

use std::time::Duration;

use super::{
    ClientError,
    address::{self, is_same_server, without_query},
};

/// How many addresses from redirects the client remembers.
const REDIRECT_ADDRESSES_MAX: usize = 64;
/// Maximum number of server-announced addresses to keep. A restarting server may be missing from the latest
/// announcement. The limit is larger than one announcement, so that the client still remembers that server.
const LEARNED_MAX: usize = 5;
/// How long a failed address stays at the end of the connection order.
const FAILURE_KEPT: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub(super) struct AddressBook {
    /// Whether addresses without a scheme use TLS.
    is_secure: bool,
    given: Vec<String>,
    /// The most recently used URL, then the configured URLs, then the other URLs that the client has connected to.
    used: Vec<String>,
    /// URLs announced by servers, newest first.
    learned: Vec<String>,
    /// Failed URLs with the time of failure, oldest first.
    failed: Vec<(String, Duration)>,
}

impl AddressBook {
    pub(super) fn new(addresses: impl IntoIterator<Item = String>) -> Result<Self, ClientError> {
        let mut secure = None;
        let mut urls = Vec::new();
        for address in addresses {
            let url = address::url(&address, secure.unwrap_or(false))?;
            secure.get_or_insert(address::is_secure(&url));
            urls.push(url);
        }
        let is_secure = secure.ok_or(ClientError::NoAddresses)?;
        let given = distinct(urls);
        Ok(Self { is_secure, used: given.clone(), given, learned: Vec::new(), failed: Vec::new() })
    }

    /// Spreads the players over the given addresses.
    pub(super) fn shuffle(&mut self, random: impl Fn() -> f64) {
        self.given.sort_by_cached_key(|_| random().to_bits());
        self.used.clone_from(&self.given);
    }

    /// Returns the URL for an address that the server at `from` names. It inherits TLS. Unless it has a query or lacks
    /// TLS, it also gets the client's query, which may hold a login token.
    pub(super) fn resolve(&self, address: &str, from: &str) -> Result<String, ClientError> {
        let is_secure = self.is_secure || address::is_secure(from);
        let url = address::url(address, is_secure)?;
        let queries = self.given.iter().map(String::as_str).chain([from]).map(|url| &url[without_query(url).len()..]);
        let inherits = !url.contains('?') && (address::is_secure(&url) || !is_secure);
        Ok(url + queries.rev().find(|query| inherits && !query.is_empty()).unwrap_or_default())
    }

    /// Returns the configured addresses, and those that the client has connected to.
    pub(super) fn used(&self) -> &[String] {
        &self.used
    }

    /// Returns all URLs in the order to try them: the last used one, configured ones, server-announced ones, then
    /// others used before. URLs that failed recently move to the end.
    pub(super) fn ordered(&self, now: Duration) -> Vec<String> {
        let all = self.used.iter().take(1).chain(&self.given).chain(&self.learned).chain(&self.used);
        let mut urls = distinct(all.cloned());
        urls.sort_by_key(|url| self.failure_rank(url, now));
        urls
    }

    /// Whether only a server has named `url`, possibly long ago.
    pub(super) fn is_hearsay(&self, url: &str) -> bool {
        self.learned.iter().chain(&self.used).any(|known| known == url) && !self.given.iter().any(|given| given == url)
    }

    pub(super) fn has_failed(&self, url: &str, now: Duration) -> bool {
        self.failure_rank(url, now).is_some()
    }

    /// Adds the addresses that the server at `from` announces.
    pub(super) fn learn<'a>(&mut self, addresses: impl IntoIterator<Item = &'a str>, from: &str) {
        let is_secure = address::is_secure(from);
        let urls = addresses
            .into_iter()
            .filter_map(|address| self.resolve(address, from).ok())
            // Never downgrade from TLS: that would expose session and login tokens.
            .filter(|url| address::is_secure(url) || !(is_secure || self.is_secure))
            .filter(|url| !self.given.iter().any(|given| is_same_server(given, url)));
        self.learned = distinct(urls.take(LEARNED_MAX).chain(self.learned.iter().cloned()));
        self.learned.truncate(LEARNED_MAX);
    }

    pub(super) fn on_connected(&mut self, url: &str) {
        self.failed.retain(|(failed, _)| !is_same_server(failed, url));
        self.used =
            distinct([url.to_owned()].into_iter().chain(self.given.clone()).chain(std::mem::take(&mut self.used)));
        self.used.truncate(self.given.len() + REDIRECT_ADDRESSES_MAX);
    }

    pub(super) fn on_failed(&mut self, url: &str, now: Duration) {
        self.failed.retain(|(failed, at)| failed != url && now < *at + FAILURE_KEPT);
        self.failed.push((url.to_owned(), now));
    }

    /// A sort key that is higher for more recent failures; `None` if the server has not failed recently.
    fn failure_rank(&self, url: &str, now: Duration) -> Option<usize> {
        self.failed.iter().rposition(|(failed, at)| is_same_server(failed, url) && now < *at + FAILURE_KEPT)
    }
}

fn distinct(urls: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut kept = Vec::new();
    for url in urls {
        if !kept.contains(&url) {
            kept.push(url);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::ZERO;

    fn book(given: &[&str]) -> AddressBook {
        AddressBook::new(given.iter().map(|address| (*address).to_owned())).expect("addresses")
    }

    #[test]
    fn failed_servers_are_tried_last_for_one_minute() {
        let mut book = book(&["a", "b"]);
        book.learn(["c", "b"], "ws://a/");
        assert_eq!(book.ordered(NOW), ["ws://a/", "ws://b/", "ws://c/"]);
        book.on_failed("ws://a/", NOW);
        assert_eq!(book.ordered(NOW), ["ws://b/", "ws://c/", "ws://a/"]);
        book.on_connected("ws://b/");
        book.on_failed("ws://b/", NOW);
        assert_eq!(book.ordered(NOW), ["ws://c/", "ws://a/", "ws://b/"]);
        assert_eq!(book.ordered(FAILURE_KEPT), ["ws://b/", "ws://a/", "ws://c/"]);
    }

    #[test]
    fn addresses_announced_by_servers_inherit_tls_and_login_token() {
        let mut book = book(&["wss://a/game?token=secret"]);
        book.learn(["ws://plain:1", "not valid", "b:3000"], "wss://a/game?token=secret");
        book.learn(["d"], "wss://c/");
        assert_eq!(book.resolve("ws://plain:1", "wss://c/").as_deref(), Ok("ws://plain:1/"));
        assert_eq!(book.learned, ["wss://d/?token=secret", "wss://b:3000/?token=secret"]);
    }

    #[test]
    fn client_keeps_only_the_most_recently_announced_addresses() {
        let mut book = book(&["a"]);
        for number in 0..100 {
            book.learn([format!("s{number}").as_str()], "ws://a/");
        }
        assert_eq!((book.learned.len(), book.learned[0].as_str()), (LEARNED_MAX, "ws://s99/"));
    }
}
