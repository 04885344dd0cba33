//! Starts a bound relay, and the connections to the partners.

use std::net::SocketAddr;

use super::{ServerError, relay_address::RouteToRedis};
use crate::{manager::DistributedRoomManager, relay::Relay};

pub(super) struct RelayStart {
    pub(super) listen: SocketAddr,
    /// The route that decides the relay's IP address, if the settings do not.
    pub(super) towards: Option<RouteToRedis>,
    pub(super) fast_failover: bool,
}

impl RelayStart {
    /// May be repeated after an error.
    pub(super) async fn run(&self, relay: &Relay, manager: &DistributedRoomManager) -> Result<(), ServerError> {
        let mut listen = self.listen;
        if let Some(route) = &self.towards {
            // Until the backend answers, its name or the route to it may be missing.
            manager.adapter().connect().await?;
            if let Some(address) = route.private_address().await {
                tracing::info!(%address, "other servers reach this one's relay here: to change that, set --relay");
                listen.set_ip(address);
                relay.rebind(listen)?;
                manager.set_attributes(relay.publish(&manager.attributes()));
            }
        }
        relay.serve(manager.clone());
        if let Some(partners) = relay.partners() {
            partners.send_crash_markers(listen);
            if self.fast_failover {
                partners.request_watches(listen);
            }
        }
        Ok(())
    }
}
