//! Resolves another node's host name, and caches the result.
//!
//! A lookup can outlast the dial timeout when a name server is down. The cached addresses are then used, which is safe
//! because the handshake verifies the node.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use futures_util::{
    FutureExt,
    future::{BoxFuture, Shared},
};
use parking_lot::Mutex;
use tokio::time::timeout;

use super::socket::can_send;

use crate::util::task::spawn;

/// How long to wait for a lookup before using the cached addresses.
const PATIENCE: Duration = Duration::from_millis(50);

type Found = Result<Vec<SocketAddr>, Arc<io::Error>>;
type Lookup = Shared<BoxFuture<'static, Found>>;

/// The DNS cache for one `host:port`.
#[derive(Default)]
pub(crate) struct Name {
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// The latest lookup. Continues after its callers time out, so that a slow result still fills the cache.
    lookup: Option<Lookup>,
    last: Option<Vec<SocketAddr>>,
}

impl Name {
    /// Resolves `name`, keeping only the addresses that a socket bound to `local` can send to. The list is in the
    /// resolver's order, and is never empty.
    pub(crate) async fn addresses(&self, name: &str, local: SocketAddr) -> Found {
        if let Ok(address) = name.parse() {
            return Ok(usable(vec![address], local)?);
        }
        let name = name.to_owned();
        self.find(async move { usable(look_up(name).await?, local) }).await
    }

    async fn find(&self, lookup: impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static) -> Found {
        let (lookup, last) = {
            let mut state = self.state.lock();
            let in_progress = state.lookup.clone().filter(|lookup| lookup.peek().is_none());
            let lookup = in_progress.unwrap_or_else(|| self.begin(lookup));
            state.lookup = Some(lookup.clone());
            (lookup, state.last.clone())
        };
        match last {
            Some(last) => Ok(timeout(PATIENCE, lookup).await.ok().and_then(Result::ok).unwrap_or(last)),
            None => lookup.await,
        }
    }

    fn begin(&self, lookup: impl Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static) -> Lookup {
        let state = Arc::clone(&self.state);
        let lookup = async move {
            let found = lookup.await?;
            state.lock().last = Some(found.clone());
            Ok(found)
        };
        let lookup = lookup.boxed().shared();
        spawn(lookup.clone());
        lookup
    }
}

async fn look_up(name: String) -> io::Result<Vec<SocketAddr>> {
    // Tests use this fail point to replace the DNS result with a comma-separated list of addresses.
    fail::fail_point!("name::look_up", |list| {
        list.unwrap_or_default().split(',').map(|address| address.parse().map_err(io::Error::other)).collect()
    });
    Ok(tokio::net::lookup_host(name).await?.collect())
}

fn usable(found: Vec<SocketAddr>, local: SocketAddr) -> io::Result<Vec<SocketAddr>> {
    let mut addresses = Vec::new();
    for address in found {
        if can_send(local, address) && !addresses.contains(&address) {
            addresses.push(address);
        }
    }
    if addresses.is_empty() {
        let version = if local.is_ipv4() { "IPv4" } else { "IPv6" };
        return Err(io::Error::other(format!(
            "it has no {version} address, and this node listens on {local}: listen on [::] to use both IP versions"
        )));
    }
    Ok(addresses)
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use tokio::sync::oneshot;

    use super::*;

    fn address(port: u16) -> Vec<SocketAddr> {
        vec![SocketAddr::from(([127, 0, 0, 1], port))]
    }

    #[test]
    fn only_ipv6_wildcard_socket_is_dual_stack() {
        let [v4, v6, all] = ["127.0.0.1:1", "[::1]:1", "[::]:1"].map(|text| text.parse::<SocketAddr>().unwrap());
        assert_eq!(usable(vec![v6, v4, v6], all).unwrap(), [v6, v4]);
        assert_eq!(usable(vec![v6, v4], v4).unwrap(), [v4]);
        assert!(usable(vec![v4], v6).unwrap_err().to_string().contains("no IPv6 address"));
    }

    #[tokio::test(start_paused = true)]
    async fn cached_address_is_used_when_dns_fails() {
        let name = Name::default();
        assert!(name.find(ready(Err(io::Error::other("no name server")))).await.is_err());
        assert_eq!(name.find(ready(Ok(address(1)))).await.expect("found"), address(1));
        assert_eq!(name.find(ready(Err(io::Error::other("no name server")))).await.expect("known"), address(1));
        assert_eq!(name.find(pending()).await.expect("known"), address(1));
    }

    #[tokio::test(start_paused = true)]
    async fn slow_lookup_result_is_reused_by_next_caller() {
        let name = Name::default();
        let (answer, answered) = oneshot::channel();
        let slow = async move { answered.await.map_err(io::Error::other) };
        timeout(PATIENCE, name.find(slow)).await.expect_err("nothing is known yet");
        answer.send(address(2)).expect("the lookup goes on");
        assert_eq!(name.find(pending()).await.expect("found meanwhile"), address(2));
    }
}
