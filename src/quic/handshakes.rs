//! Limits concurrent handshakes, so that a flood of unfinished ones cannot lock out real nodes.

use std::{net::IpAddr, sync::Arc};

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::util::customer_address::customer_address;

/// Maximum number of concurrent handshakes; far above any cluster's size.
const HANDSHAKES_MAX: usize = 256;
/// Maximum number of concurrent handshakes from one IPv4 address or IPv6 /64 network.
const ADDRESS_MAX: usize = HANDSHAKES_MAX / 4;

/// The handshakes in progress, oldest first. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(super) struct Handshakes {
    in_progress: Arc<Mutex<Vec<InProgress>>>,
}

/// A handshake's source network and eviction signal.
type InProgress = (IpAddr, Arc<Notify>);

impl Handshakes {
    pub(super) fn count(&self) -> usize {
        self.in_progress.lock().len()
    }

    /// Registers a handshake until the guard is dropped. At a limit, evicts the oldest handshake, which is unlikely to
    /// be from a real node: those finish within milliseconds.
    pub(super) fn begin(&self, address: IpAddr) -> Handshake {
        let address = customer_address(address);
        let displaced = Arc::new(Notify::new());
        let mut in_progress = self.in_progress.lock();
        let mut same =
            in_progress.iter().enumerate().filter(|(_, (other, _))| *other == address).map(|(place, _)| place);
        let surplus = match (same.next(), same.count() + 1) {
            (Some(oldest), count) if count >= ADDRESS_MAX => Some(oldest),
            _ => (in_progress.len() >= HANDSHAKES_MAX).then_some(0),
        };
        if let Some(surplus) = surplus {
            in_progress.remove(surplus).1.notify_one();
        }
        in_progress.push((address, Arc::clone(&displaced)));
        Handshake { all: self.clone(), displaced }
    }
}

/// Guard for a handshake in progress.
#[derive(Debug)]
pub(super) struct Handshake {
    all: Handshakes,
    displaced: Arc<Notify>,
}

impl Handshake {
    /// Waits until a newer handshake evicts this one.
    pub(super) async fn displaced(&self) {
        self.displaced.notified().await;
    }
}

impl Drop for Handshake {
    fn drop(&mut self) {
        self.all.in_progress.lock().retain(|(_, other)| !Arc::ptr_eq(other, &self.displaced));
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    fn is_displaced(handshake: &Handshake) -> bool {
        handshake.displaced().now_or_never().is_some()
    }

    #[test]
    fn flood_from_one_address_evicts_only_handshakes_from_that_address() {
        let handshakes = Handshakes::default();
        let stranger = IpAddr::from([10, 0, 0, 1]);
        let node = handshakes.begin(IpAddr::from([10, 0, 0, 2]));
        let begun: Vec<_> = (0..=ADDRESS_MAX).map(|_| handshakes.begin(stranger)).collect();
        assert_eq!(handshakes.count(), ADDRESS_MAX + 1);
        assert!(is_displaced(&begun[0]) && !is_displaced(&begun[1]) && !is_displaced(&node));
        drop(begun);
        assert_eq!(handshakes.count(), 1);
    }

    #[test]
    fn global_limit_evicts_the_oldest_handshake() {
        let handshakes = Handshakes::default();
        let stranger = |number: usize| IpAddr::from([10, 0, 1, u8::try_from(number % 8).expect("small")]);
        let begun: Vec<_> = (0..HANDSHAKES_MAX).map(|number| handshakes.begin(stranger(number))).collect();
        let node = handshakes.begin(IpAddr::from([10, 0, 0, 2]));
        assert_eq!(handshakes.count(), HANDSHAKES_MAX);
        assert!(is_displaced(&begun[0]) && !is_displaced(&begun[1]) && !is_displaced(&node));
    }
}
