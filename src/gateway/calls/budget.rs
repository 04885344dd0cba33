//! Per-address rate limit for expensive calls: searches, cluster reads and logins.
//!
//! The packet rate limit is not enough: it applies per connection, and an address can keep opening new ones.

use std::{collections::HashMap, net::IpAddr, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{
    gateway::socket::packets::Call,
    protocol::CallId,
    util::{customer_address::customer_address, rate::Budget},
};

/// Cost of requesting a room that does not exist, which may be an attempt to guess a private room's code.
pub(super) const MISS_PRICE: u32 = 20;
/// Cost of a held seat in the smallest budget: 30 at once, and then one a second.
pub(super) const HOLD_PRICE: u32 = POINTS_PER_SECOND_MIN;
const CALL_PRICE: u32 = 2;
const LISTED_ROOMS_PER_POINT: usize = 100;
/// Minimum refill rate of an address's budget. The normal rate is `connections_per_address` points per second.
const POINTS_PER_SECOND_MIN: u32 = 100;
/// An address may save up points for this long and spend them at once. This lets all players behind one address (a
/// school, say) reconnect after an outage.
const BURST: Duration = Duration::from_secs(30);

/// Tracks the points spent by each address.
pub(in crate::gateway) struct CallBudget {
    points_per_second: u32,
    spent: Mutex<Spent>,
}

#[derive(Default)]
struct Spent {
    by_address: HashMap<IpAddr, Budget>,
    next_cleanup: Option<Instant>,
}

/// Returns a call's id and up-front cost in points, or `None` if the call is exempt from the budget.
pub(super) fn price(call: &Call) -> Option<(&CallId, u32)> {
    match call {
        Call::List { id, .. }
        | Call::WatchRooms { id, .. }
        | Call::Info { id, .. }
        | Call::FindMatch { id, .. }
        | Call::Authenticate { id, .. } => Some((id, CALL_PRICE)),
        // A join by id is free if the room exists. Still check the budget, so that an address without points cannot
        // keep guessing room ids.
        Call::Join { id, input, .. } => input.room_id.is_some().then_some((id, 0)),
        // A reconnect is free if it succeeds. Still check the budget, because a client could guess room ids with forged
        // session tokens.
        Call::Reconnect { id, .. } => Some((id, 0)),
        Call::Leave { .. } | Call::LeaveQueue { .. } | Call::CheckServer { .. } | Call::RoomMessage(..) => None,
    }
}

/// Returns the extra cost, in points, of listing this many rooms.
pub(super) fn list_price(rooms: usize) -> u32 {
    u32::try_from(rooms / LISTED_ROOMS_PER_POINT).unwrap_or(u32::MAX)
}

impl CallBudget {
    pub(in crate::gateway) fn new(connections_per_address: usize) -> Self {
        let points_per_second = u32::try_from(connections_per_address).unwrap_or(u32::MAX).max(POINTS_PER_SECOND_MIN);
        Self { points_per_second, spent: Mutex::default() }
    }

    /// Checks that `address` has points left in its budget.
    ///
    /// # Errors
    /// Returns a message for the player if the address has no points left.
    pub(in crate::gateway) fn check(&self, address: IpAddr, now: Instant) -> Result<(), String> {
        let spent = self.spent.lock().by_address.get(&customer_address(address)).copied().unwrap_or_default();
        if !spent.debt(now, BURST).is_zero() {
            return Err(
                "too many lists, lookups, tickets or logins from your network address: slow down, then try again"
                    .to_owned(),
            );
        }
        Ok(())
    }

    /// Deducts `points` from the address's budget. Loopback is exempt.
    pub(in crate::gateway) fn charge(&self, address: IpAddr, points: u32, now: Instant) {
        let address = customer_address(address);
        if points == 0 || address.is_loopback() {
            return;
        }
        let mut spent = self.spent.lock();
        if spent.next_cleanup.is_none_or(|due| due <= now) {
            spent.by_address.retain(|_, spent| !spent.debt(now, Duration::ZERO).is_zero());
            spent.next_cleanup = Some(now + BURST);
        }
        spent
            .by_address
            .entry(address)
            .or_default()
            .spend(now, Duration::from_secs(points.into()) / self.points_per_second);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budget_allows_bursts_and_limits_sustained_rate() {
        let budget = CallBudget::new(1000);
        let start = Instant::now();
        let school = IpAddr::from([192, 0, 2, 1]);
        let greedy = IpAddr::from([192, 0, 2, 2]);
        let spend =
            |address, points, now| budget.check(address, now).map(|()| budget.charge(address, points, now)).is_ok();
        let mut guesses = 0;
        for ms in 0..60_000 {
            guesses += u32::from(spend(greedy, MISS_PRICE, start + Duration::from_millis(ms)));
        }
        assert_eq!(guesses, (30 + 60) * 1000 / MISS_PRICE);

        let now = start + Duration::from_mins(1);
        let each_pupil = [CALL_PRICE, CALL_PRICE + list_price(200), MISS_PRICE, CALL_PRICE];
        assert!((0..1000).all(|_| each_pupil.iter().all(|points| spend(school, *points, now))));

        budget.charge(school, 1, now + Duration::from_mins(1));
        assert_eq!(budget.spent.lock().by_address.len(), 1, "nothing is kept of an address that has repaid");
    }
}
