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
        let (mut secure, mut urls) = (None, Vec::new());
        for address in addresses {
            let url = address::url(&address, secure.unwrap_or(false))?;
            secure.get_or_insert(address::is_secure(&url));
            urls.push(url);
        }
        let (is_secure, given) = (secure.ok_or(ClientError::NoAddresses)?, distinct(urls));
        Ok(Self { is_secure, used: given.clone(), given, learned: Vec::new(), failed: Vec::new() })
    }

    pub(super) fn url(&self, address: &str) -> Result<String, ClientError> {
        address::url(address, self.is_secure)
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

    /// Whether the server at `url` may be down. True if it failed recently, or if the URL was learned from a server.
    pub(super) fn is_doubtful(&self, url: &str, now: Duration) -> bool {
        self.failure_rank(url, now).is_some() || self.learned.iter().any(|learned| learned == url)
    }

    /// Adds the addresses that the current server announces. Appends the client's query string, which may hold a login
    /// token, to each address.
    pub(super) fn learn<'a>(&mut self, addresses: impl IntoIterator<Item = &'a str>) {
        let Some(from) = self.used.first() else { return };
        let is_secure = address::is_secure(from);
        let query = self
            .given
            .iter()
            .chain([from])
            .map(|url| &url[without_query(url).len()..])
            .rfind(|query| !query.is_empty());
        let urls = addresses
            .into_iter()
            .filter_map(|address| address::url(&[address, query.unwrap_or_default()].concat(), is_secure).ok())
            // Never downgrade from TLS: that would expose session and login tokens.
            .filter(|url| address::is_secure(url) || !(is_secure || self.is_secure))
            .filter(|url| !self.given.iter().any(|given| is_same_server(given, url)));
        self.learned = distinct(urls.take(LEARNED_MAX).chain(self.learned.iter().cloned()));
        self.learned.truncate(LEARNED_MAX);
    }

    pub(super) fn on_connected(&mut self, url: String) {
        self.failed.retain(|(failed, _)| !is_same_server(failed, &url));
        self.used = distinct([url].into_iter().chain(self.given.clone()).chain(std::mem::take(&mut self.used)));
        self.used.truncate(self.given.len() + REDIRECT_ADDRESSES_MAX);
    }

    pub(super) fn on_failed(&mut self, url: String, now: Duration) {
        self.failed.retain(|(failed, at)| *failed != url && now < *at + FAILURE_KEPT);
        self.failed.push((url, now));
    }

    /// Marks the current address as failed after a lost connection, since the server may be down.
    pub(super) fn on_lost(&mut self, now: Duration) {
        if let Some(url) = self.used.first() {
            self.on_failed(url.clone(), now);
        }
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
        book.learn(["c", "b"]);
        assert_eq!(book.ordered(NOW), ["ws://a/", "ws://b/", "ws://c/"]);
        book.on_lost(NOW);
        assert_eq!(book.ordered(NOW), ["ws://b/", "ws://c/", "ws://a/"]);
        book.on_connected("ws://b/".to_owned());
        book.on_lost(NOW);
        assert_eq!(book.ordered(NOW), ["ws://c/", "ws://a/", "ws://b/"]);
        assert_eq!(book.ordered(FAILURE_KEPT), ["ws://b/", "ws://a/", "ws://c/"]);
    }

    #[test]
    fn addresses_announced_by_servers_inherit_tls_and_login_token() {
        let mut book = book(&["wss://a/game?token=secret"]);
        book.learn(["ws://plain:1", "not valid", "b:3000"]);
        // A redirect URL has no login token.
        book.on_connected("wss://c/".to_owned());
        book.learn(["d"]);
        assert_eq!(book.learned, ["wss://d/?token=secret", "wss://b:3000/?token=secret"]);
    }

    #[test]
    fn client_keeps_only_the_most_recently_announced_addresses() {
        let mut book = book(&["a"]);
        for number in 0..100 {
            book.learn([format!("s{number}").as_str()]);
        }
        assert_eq!((book.learned.len(), book.learned[0].as_str()), (LEARNED_MAX, "ws://s99/"));
    }
}
