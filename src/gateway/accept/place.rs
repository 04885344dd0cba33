//! Which of the gateway's limits a connection counts against.

use std::{net::SocketAddr, sync::Arc};

use axum::http::StatusCode;
use metrics::counter;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::{
    address::Sender,
    address_limit::Counted,
    downloads::{DownloadPermit, Downloads, Progress},
};
use crate::gateway::shared::GatewayState;

/// The HTTP status and message to reject a connection with.
pub(super) type Refusal = (StatusCode, String);

/// Connection details for the request handler.
#[derive(Clone)]
pub(super) struct Accepted {
    pub(super) remote: SocketAddr,
    pub(super) progress: Progress,
    place: Arc<Mutex<Place>>,
}

enum Place {
    /// The permit moves to the WebSocket on upgrade.
    Player(Permit),
    /// With a permit of the connections that only get their refusal.
    Refused(Refusal, OwnedSemaphorePermit),
    Download(Arc<DownloadPermit>),
    Taken,
}

/// Counts a connection against the gateway's total and per-address limits.
pub(super) struct Permit {
    _of_all: OwnedSemaphorePermit,
    /// Counts this connection against the per-address limit. `None` for a loopback connection. For a connection from a
    /// trusted proxy, `None` until the player's address is known.
    of_address: Option<Counted>,
}

impl Accepted {
    /// Returns `None` if the connection is over a limit, and `refusals` has no permit for telling it so.
    pub(super) fn new(shared: &GatewayState, remote: SocketAddr, refusals: &Arc<Semaphore>) -> Option<Self> {
        let place = match player_permit(shared, remote) {
            Ok(permit) => Place::Player(permit),
            Err(refusal) => Place::Refused(refusal, Arc::clone(refusals).try_acquire_owned().ok()?),
        };
        Some(Self { remote, progress: Progress::default(), place: Arc::new(Mutex::new(place)) })
    }

    /// Takes the connection's permit. Behind a trusted proxy, also applies the per-address limit to the player.
    pub(super) fn take_permit(&self, shared: &GatewayState, sender: Sender) -> Result<Permit, Refusal> {
        let mut place = self.place.lock();
        let mut permit = match std::mem::replace(&mut *place, Place::Taken) {
            Place::Player(permit) => permit,
            // A proxy uses its idle connections for any request.
            Place::Download(_) => player_permit(shared, sender.address)?,
            Place::Refused(refusal, held) => {
                *place = Place::Refused(refusal.clone(), held);
                return Err(refusal);
            }
            Place::Taken => return Err((StatusCode::BAD_REQUEST, "one connection carries one WebSocket".to_owned())),
        };
        if permit.of_address.is_none() {
            permit.of_address = count_address(shared, sender.address)?;
        }
        Ok(permit)
    }

    /// Exchanges the connection's permit for one of the downloads. Returns `None` if none is free in time.
    pub(super) async fn begin_download(
        &self,
        shared: &GatewayState,
        downloads: &Downloads,
        Sender { address, .. }: Sender,
    ) -> Option<Arc<DownloadPermit>> {
        let address = (!shared.is_proxy(address)).then(|| address.ip());
        // A proxy's next request may come from another address.
        if let Place::Download(permit) = &*self.place.lock()
            && permit.address == address
        {
            return Some(Arc::clone(permit));
        }
        let patience = shared.config.handshake_timeout;
        let players_free = shared.permits.available_permits();
        let permit = Arc::new(downloads.permit_within(address, patience, players_free).await?);
        *self.place.lock() = Place::Download(Arc::clone(&permit));
        Some(permit)
    }
}

fn player_permit(shared: &GatewayState, remote: SocketAddr) -> Result<Permit, Refusal> {
    let Ok(of_all) = Arc::clone(&shared.permits).try_acquire_owned() else {
        let text = "this gateway is full or stopping: try another one";
        return Err((StatusCode::SERVICE_UNAVAILABLE, text.to_owned()));
    };
    Ok(Permit { _of_all: of_all, of_address: count_address(shared, remote)? })
}

/// Counts a connection against the per-address limit. Trusted proxies are exempt.
fn count_address(shared: &GatewayState, address: SocketAddr) -> Result<Option<Counted>, Refusal> {
    if shared.is_proxy(address) {
        return Ok(None);
    }
    shared.address_limit.enter(address.ip()).map_err(|problem| (StatusCode::TOO_MANY_REQUESTS, problem))
}

pub(super) fn count_refused() {
    counter!("roomraft_gateway_connections_refused_total").increment(1);
}
