//! Limits the connections that download files, apart from those of players.

use std::{
    collections::HashMap,
    net::IpAddr,
    sync::{Arc, Weak},
    time::Duration,
};

use axum::{
    Router,
    body::Body,
    http::{HeaderValue, header},
    response::Response,
};
use futures_util::StreamExt;
use parking_lot::Mutex;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::{Instant, sleep, timeout},
};

use crate::util::customer_address::customer_address;

/// Each download takes a socket and a file, and up to half a megabyte of buffers.
const CONNECTIONS_MAX: usize = 1024;
/// One address gets this part of them. A browser opens six.
const ADDRESS_DIVISOR: usize = 4;
/// How long a download may take no further data. Its buffers last a minute at 64 kbit/s.
const STALL_MAX: Duration = Duration::from_mins(2);

/// The files that a gateway serves, and the permits to download them.
pub(in crate::gateway) struct Downloads {
    pub(super) files: Router,
    connections_max: usize,
    of_all: Arc<Semaphore>,
    by_address: Mutex<HashMap<IpAddr, Weak<Semaphore>>>,
    /// Each connection that asks for a permit holds a clone.
    asking: Arc<()>,
}

/// Lets one connection download, for as long as it is open.
pub(super) struct DownloadPermit {
    pub(super) address: Option<IpAddr>,
    _of_all: OwnedSemaphorePermit,
    of_address: Option<OwnedSemaphorePermit>,
}

/// When a connection's download last took data; `None` while it has none.
#[derive(Clone, Default)]
pub(super) struct Progress(Arc<Mutex<Option<Instant>>>);

impl Downloads {
    /// Takes at most half of the `descriptors`.
    pub(in crate::gateway) fn new(files: Router, descriptors: usize) -> Self {
        let connections_max = (descriptors / 4).clamp(1, CONNECTIONS_MAX);
        let of_all = Arc::new(Semaphore::new(connections_max));
        Self { files, connections_max, of_all, by_address: Mutex::default(), asking: Arc::default() }
    }

    pub(in crate::gateway) fn descriptors(&self) -> usize {
        2 * self.connections_max
    }

    /// Waits for a permit for up to `patience`. Meanwhile the connection counts as a player's, so it waits only if that
    /// leaves more of the players' connections free, `players_free`, than are waiting.
    pub(super) async fn permit_within(
        &self,
        address: Option<IpAddr>,
        patience: Duration,
        players_free: usize,
    ) -> Option<DownloadPermit> {
        let asking = Arc::clone(&self.asking);
        let patience = if Arc::strong_count(&asking) <= players_free { patience } else { Duration::ZERO };
        timeout(patience, self.permit(address)).await.ok()?
    }

    /// `address` is `None` for a trusted proxy that names none. It has no limit of its own, like loopback.
    async fn permit(&self, address: Option<IpAddr>) -> Option<DownloadPermit> {
        let of_address = match address.map(customer_address).filter(|address| !address.is_loopback()) {
            Some(address) => Some(self.permits_of(address).acquire_owned().await.ok()?),
            None => None,
        };
        Some(DownloadPermit { address, _of_all: Arc::clone(&self.of_all).acquire_owned().await.ok()?, of_address })
    }

    /// Makes the response close its connection if permits are scarce, since an idle connection keeps its permit.
    pub(super) fn close_if_scarce(&self, permit: &DownloadPermit, response: &mut Response) {
        let is_scarce = |permits: &Semaphore, count: usize| permits.available_permits() <= count / 2;
        if is_scarce(&self.of_all, self.connections_max)
            || permit.of_address.as_ref().is_some_and(|permit| is_scarce(permit.semaphore(), self.address_max()))
        {
            response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
        }
    }

    fn address_max(&self) -> usize {
        self.connections_max.div_ceil(ADDRESS_DIVISOR)
    }

    fn permits_of(&self, address: IpAddr) -> Arc<Semaphore> {
        let mut by_address = self.by_address.lock();
        by_address.get(&address).and_then(Weak::upgrade).unwrap_or_else(|| {
            by_address.retain(|_, permits| permits.strong_count() > 0);
            let permits = Arc::new(Semaphore::new(self.address_max()));
            by_address.insert(address, Arc::downgrade(&permits));
            permits
        })
    }
}

impl Progress {
    /// Notes each piece of the response that the connection takes.
    pub(super) fn follow(&self, response: Response) -> Response {
        let progress = self.clone();
        let note = move || *progress.0.lock() = Some(Instant::now());
        note();
        response.map(|body| Body::from_stream(body.into_data_stream().inspect(move |_| note())))
    }

    /// The connection has sent its next request, whose response may pause for as long as it likes.
    pub(super) fn reset(&self) {
        *self.0.lock() = None;
    }

    /// Returns once a download has stalled.
    pub(super) async fn stalled(&self) {
        loop {
            let idle = self.0.lock().map(|at| at.elapsed()).unwrap_or_default();
            let Some(rest) = STALL_MAX.checked_sub(idle).filter(|rest| !rest.is_zero()) else { return };
            sleep(rest).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::{FutureExt, future::join_all, stream};

    use super::*;

    #[tokio::test]
    async fn one_address_gets_a_quarter_of_the_permits_and_then_waits() {
        let downloads = Downloads::new(Router::new(), 32);
        let permit = |host: u8| downloads.permit(Some(IpAddr::from([5, 5, 5, host])));
        let held = join_all([permit(1), permit(1)]).await;
        assert!(permit(1).now_or_never().is_none() && permit(2).now_or_never().is_some());
        drop(held);
        assert!(permit(1).now_or_never().is_some());
        assert_eq!(downloads.by_address.lock().len(), 1, "the other address is forgotten");
    }

    #[tokio::test(start_paused = true)]
    async fn download_stalls_only_when_it_takes_no_more_data() {
        let progress = Progress::default();
        let pieces = stream::repeat(Ok::<_, std::convert::Infallible>("piece"));
        let mut body = progress.follow(Response::new(Body::from_stream(pieces))).into_body().into_data_stream();
        for _ in 0..3 {
            assert!(timeout(STALL_MAX * 9 / 10, progress.stalled()).await.is_err());
            body.next().await;
        }
        assert!(timeout(STALL_MAX * 11 / 10, progress.stalled()).await.is_ok());
        progress.reset();
        assert!(timeout(STALL_MAX * 9, progress.stalled()).await.is_err());
    }
}
