//! The public addresses of other servers. Clients receive a few as fallbacks, so they need only one configured address.
//!
//! The list is read only when a server joins or leaves the cluster, so a join costs the same in a fleet of any size.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use parking_lot::Mutex;
use rand::seq::IndexedRandom;
use serde_json::json;

use crate::{
    adapter::{AdapterResult, Freshness},
    manager::{DistributedRoomManager, ServerChange},
    model::{
        EventKind, Metadata, Place, ServerId, ServerRegistration, ServerStatus, encoding::server_keys::PUBLIC_ADDRESS,
    },
    protocol::message,
    relay::RelayHost,
    room::{Connection, ConnectionId, Outgoing},
    util::gather::Gather,
};

/// Maximum number of addresses sent to a client.
const ANNOUNCED_MAX: usize = 3;

/// Returns `metadata` with the attribute that marks the server's address as public. For servers without a relay.
pub(crate) fn publish_as_public(metadata: &Metadata) -> Metadata {
    metadata.with(PUBLIC_ADDRESS, Some(true.into()))
}

/// The other servers that are online and have a public address. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(super) struct OtherServers(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    addresses: Addresses,
    /// The clients that have asked while no address was known, as just after a cluster's start.
    uninformed: HashMap<ConnectionId, Connection>,
}

#[derive(Debug, Default)]
struct Addresses {
    /// Servers in this server's region.
    near: Vec<(ServerId, String)>,
    far: Vec<(ServerId, String)>,
}

impl OtherServers {
    /// Sends a client a few addresses, now or as soon as there are any. They are random, so that the players of a dead
    /// server spread over the others.
    pub(super) fn announce(&self, connection: &Connection) {
        let mut state = self.0.lock();
        let addresses = state.addresses.sample();
        if !addresses.is_empty() {
            drop(state);
            connection.send(Outgoing::message(message::ADDRESSES, json!({ "addresses": addresses })));
        } else if !connection.is_closed() {
            state.uninformed.insert(connection.id(), connection.clone());
        }
    }

    /// Call when a connection has closed.
    pub(super) fn forget(&self, connection: ConnectionId) {
        self.0.lock().uninformed.remove(&connection);
    }

    /// Keeps the list up to date. Never returns.
    pub(super) async fn follow(self, manager: DistributedRoomManager) {
        let mut changes = manager.server_changes();
        loop {
            match changes.next().await {
                ServerChange::Event(event) if event.kind == EventKind::ServerOnline => {}
                ServerChange::Event(event) => self.0.lock().addresses.remove(event.server_id.as_ref()),
                ServerChange::ReadDue => changes.was_read(self.read(&manager).await),
            }
        }
    }

    async fn read(&self, manager: &DistributedRoomManager) -> AdapterResult<usize> {
        let servers = manager.adapter().server_list(Freshness::Current).await?;
        let addresses = Addresses::of(&servers, &manager.options().server_id);
        let uninformed = {
            let mut state = self.0.lock();
            state.addresses = addresses;
            if state.addresses.sample().is_empty() { HashMap::new() } else { std::mem::take(&mut state.uninformed) }
        };
        for connection in uninformed.values() {
            self.announce(connection);
        }
        Ok(servers.len())
    }
}

impl Addresses {
    fn of(servers: &[ServerRegistration], own_id: &ServerId) -> Self {
        let own = servers.iter().find(|server| server.server_id == *own_id);
        let region = own.and_then(|own| Place::of(&own.metadata).region);
        // List each address once: servers behind one load balancer share an address.
        let mut seen: BTreeSet<String> = own.iter().map(|own| own.player_address()).gather();
        let mut addresses = Self::default();
        for server in servers.iter().filter(|server| server.status == ServerStatus::Online && is_public(server)) {
            if seen.insert(server.player_address()) {
                let is_near = Place::of(&server.metadata).region == region;
                let list = if is_near { &mut addresses.near } else { &mut addresses.far };
                list.push((server.server_id.clone(), server.player_address()));
            }
        }
        addresses
    }

    fn remove(&mut self, server_id: Option<&ServerId>) {
        for list in [&mut self.near, &mut self.far] {
            list.retain(|(known, _)| Some(known) != server_id);
        }
    }

    /// Picks servers in this region first. The last pick is from another region if possible, in case this region fails.
    fn sample(&self) -> Vec<String> {
        let mut random = rand::rng();
        let near = self.near.sample(&mut random, ANNOUNCED_MAX - usize::from(!self.far.is_empty()));
        let far = self.far.sample(&mut random, ANNOUNCED_MAX - near.len());
        near.chain(far).map(|(_, address)| address.clone()).collect()
    }
}

fn is_public(server: &ServerRegistration) -> bool {
    RelayHost::of(server)
        .map_or_else(|| server.metadata.value(PUBLIC_ADDRESS) == Some(&true.into()), |host| host.is_public())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::{Epoch, NewServer};

    fn id(name: &str) -> ServerId {
        ServerId::new(name).expect("a name")
    }

    fn public(name: &str, region: &str) -> ServerRegistration {
        let place = Place::new(Some(region.to_owned()), None).expect("a place");
        let metadata = place.written_to(&publish_as_public(&Metadata::default()));
        ServerRegistration::new(&NewServer { metadata, ..NewServer::new(id(name), name, 1) }, Epoch(1), 0)
    }

    #[test]
    fn only_online_public_servers_are_announced() {
        let servers = [
            public("own", "eu"),
            public("other", "eu"),
            ServerRegistration { metadata: Metadata::default(), ..public("private", "eu") },
            ServerRegistration { status: ServerStatus::Draining, ..public("draining", "eu") },
            ServerRegistration { address: "own".to_owned(), ..public("same-balancer", "eu") },
        ];
        let mut addresses = Addresses::of(&servers, &id("own"));
        assert_eq!(addresses.sample(), ["other:1"]);
        addresses.remove(Some(&id("other")));
        assert_eq!(addresses.sample(), [""; 0]);
    }

    #[test]
    fn picks_two_servers_from_this_region_and_one_from_another() {
        let servers: Vec<_> =
            (0..50).flat_map(|n| ["eu", "us"].map(|region| public(&format!("{region}{n}"), region))).collect();
        let addresses = Addresses::of(&servers, &id("eu0"));
        let samples: BTreeSet<Vec<String>> = (0..20).map(|_| addresses.sample()).collect();
        assert!(samples.len() > 1);
        for sample in samples {
            assert_eq!(sample.iter().map(|address| &address[..2]).collect::<Vec<_>>(), ["eu", "eu", "us"]);
        }
    }
}
