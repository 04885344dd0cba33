//! Counts the handshakes that go on, so that strangers who begin many and finish none keep no node away.

use std::{net::IpAddr, sync::Arc};

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::util::customer_address::customer_address;

/// The most handshakes at once, far more than a cluster has nodes.
const HANDSHAKES_MAX: usize = 256;
/// The most from one customer's network.
const ADDRESS_MAX: usize = HANDSHAKES_MAX / 4;

/// The handshakes that go on, the oldest first. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(super) struct Handshakes {
    going_on: Arc<Mutex<Vec<GoingOn>>>,
}

/// From which network, and what tells it that it must end.
type GoingOn = (IpAddr, Arc<Notify>);

impl Handshakes {
    pub(super) fn count(&self) -> usize {
        self.going_on.lock().len()
    }

    /// Counts one more until the result is dropped. If there are too many, the oldest must end for it: a node is done within
    /// milliseconds, so that the oldest are those of strangers.
    pub(super) fn begin(&self, address: IpAddr) -> Handshake {
        let (address, displaced) = (customer_address(address), Arc::new(Notify::new()));
        let mut going_on = self.going_on.lock();
        let mut same = going_on.iter().enumerate().filter(|(_, (other, _))| *other == address).map(|(place, _)| place);
        let surplus = match (same.next(), same.count() + 1) {
            (Some(oldest), count) if count >= ADDRESS_MAX => Some(oldest),
            _ => (going_on.len() >= HANDSHAKES_MAX).then_some(0),
        };
        if let Some(surplus) = surplus {
            going_on.remove(surplus).1.notify_one();
        }
        going_on.push((address, Arc::clone(&displaced)));
        Handshake { all: self.clone(), displaced }
    }
}

/// One handshake that goes on.
#[derive(Debug)]
pub(super) struct Handshake {
    all: Handshakes,
    displaced: Arc<Notify>,
}

impl Handshake {
    /// Returns when it must end for a newer one.
    pub(super) async fn displaced(&self) {
        self.displaced.notified().await;
    }
}

impl Drop for Handshake {
    fn drop(&mut self) {
        self.all.going_on.lock().retain(|(_, other)| !Arc::ptr_eq(other, &self.displaced));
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
    fn one_address_leaves_places_for_others() {
        let (handshakes, stranger) = (Handshakes::default(), IpAddr::from([10, 0, 0, 1]));
        let node = handshakes.begin(IpAddr::from([10, 0, 0, 2]));
        let begun: Vec<_> = (0..=ADDRESS_MAX).map(|_| handshakes.begin(stranger)).collect();
        assert_eq!(handshakes.count(), ADDRESS_MAX + 1);
        assert!(is_displaced(&begun[0]) && !is_displaced(&begun[1]) && !is_displaced(&node));
        drop(begun);
        assert_eq!(handshakes.count(), 1);
    }

    #[test]
    fn strangers_of_many_networks_displace_each_other_and_not_who_comes_last() {
        let handshakes = Handshakes::default();
        let stranger = |number: usize| IpAddr::from([10, 0, 1, u8::try_from(number % 8).expect("small")]);
        let begun: Vec<_> = (0..HANDSHAKES_MAX).map(|number| handshakes.begin(stranger(number))).collect();
        let node = handshakes.begin(IpAddr::from([10, 0, 0, 2]));
        assert_eq!(handshakes.count(), HANDSHAKES_MAX);
        assert!(is_displaced(&begun[0]) && !is_displaced(&begun[1]) && !is_displaced(&node));
    }
}
