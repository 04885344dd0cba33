//! Limits the rooms that one network address creates through this gateway, on whichever server they run.
//!
//! A new match counts against the address of each of its players. A waiting ticket counts as 1/n of a room, where n is
//! the queue's minimum match size.
//!
//! A fixed limit cannot tell a school from somebody who fills a small cluster. So the cluster's last places are also
//! kept from an address that has more rooms than are free: see `last_places`.
//!
//! A room counts until it ends or is parked, even after its creator has left. A sleeping room keeps using disk space,
//! so it counts for another day. Not every backend notifies a gateway when a room ends elsewhere. The gateway therefore
//! looks up an address's rooms when the address reaches its limit, and all rooms once a minute to free memory.

use std::{
    collections::{HashMap, HashSet},
    hash::{BuildHasher, RandomState},
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout},
};

use super::last_places::Places;
use crate::{
    adapter::Freshness,
    manager::{DistributedRoomManager, entry::budget::RoomBudget},
    matchmaking::Deposit,
    model::{RoomId, RoomRegistration, RoomState},
    util::{customer_address::customer_address, log_limit::log_limited, task::join_all},
};

const CLEANUP_INTERVAL: Duration = Duration::from_mins(1);
/// How long a room still counts against the quota after it is found asleep.
const ASLEEP_COUNTS: Duration = Duration::from_hours(24);
/// How many rooms are looked up concurrently.
const LOOKUP_BATCH: usize = 32;
/// Pause between two registry lookups of an address's rooms. The pause is multiplied by the number of rooms. This
/// limits the registry reads that rejected joins can cause.
const PAUSE_PER_ROOM: Duration = Duration::from_millis(1);
/// How long a join waits for the servers' loads. Without them, only the fixed limit applies.
const LOADS_MAX: Duration = Duration::from_secs(1);
/// Usage is counted in fractions of a room; one room is this many parts.
const ROOM: usize = 10_000;

/// Tracks and limits the rooms created by each client address.
pub(in crate::gateway) struct RoomQuota {
    limit: usize,
    manager: DistributedRoomManager,
    /// Usage per client, keyed by a hash of the client's address. Tickets carry this key, so the address itself is not
    /// sent to the queue's server.
    accounts: Mutex<HashMap<u64, Arc<Account>>>,
    hasher: RandomState,
}

/// The quota usage of one client address.
#[derive(Default)]
struct Account {
    usage: Mutex<Usage>,
    join_finished: Notify,
    /// The earliest time at which a join or ticket may trigger another lookup of this account's rooms. The lock is held
    /// during admission, so that requests are admitted in order.
    next_refresh: tokio::sync::Mutex<Option<Instant>>,
}

#[derive(Default)]
struct Usage {
    rooms: HashSet<RoomId>,
    /// The time at which each sleeping room was found asleep. These rooms are not looked up again.
    asleep: Vec<Instant>,
    /// Joins in progress, each of which may create a room.
    joins: usize,
    /// The quota used by waiting tickets, in units of 1/[`ROOM`] of a room.
    tickets: usize,
}

/// An operation that needs quota.
#[derive(Clone, Copy)]
enum Claim {
    Join,
    Ticket { parts: usize },
}

/// Guard for the quota granted to a [`Claim`]. Dropping it releases the quota.
struct Granted {
    account: Arc<Account>,
    claim: Claim,
}

/// One join in progress. The rooms that it has created are counted when this is dropped.
pub(in crate::gateway) struct Admission {
    pub(in crate::gateway) budget: RoomBudget,
    granted: Option<Granted>,
}

impl RoomQuota {
    pub(in crate::gateway) fn new(limit: usize, manager: DistributedRoomManager) -> Self {
        Self { limit, manager, accounts: Mutex::default(), hasher: RandomState::new() }
    }

    /// Decides whether a join may create a room.
    pub(in crate::gateway) async fn admit(&self, address: IpAddr) -> Admission {
        let Some(number) = self.account_number(address) else {
            return Admission { budget: RoomBudget::Unlimited, granted: None };
        };
        match self.grant(address, number, Claim::Join).await {
            Ok(granted) => Admission { budget: RoomBudget::Counted(Arc::default()), granted: Some(granted) },
            Err(refusal) => Admission { budget: RoomBudget::Exhausted(refusal), granted: None },
        }
    }

    /// Reserves quota for a ticket in a queue whose smallest match has `players_min` players. Returns `None` if the
    /// address is exempt from the limit.
    ///
    /// # Errors
    /// A message for the player, if the address is at its limit.
    pub(super) async fn admit_ticket(&self, address: IpAddr, players_min: usize) -> Result<Option<Deposit>, String> {
        let Some(number) = self.account_number(address) else { return Ok(None) };
        let granted = self.grant(address, number, Claim::Ticket { parts: ROOM / players_min }).await?;
        Ok(Some(Deposit::new(number, granted)))
    }

    /// Charges a match's room to account `number`, even if the matched ticket no longer exists.
    pub(in crate::gateway) fn charge(&self, number: u64, room_id: RoomId) {
        self.accounts.lock().entry(number).or_default().usage.lock().rooms.insert(room_id);
    }

    /// Regularly forgets rooms that have ended, and addresses without rooms. Never returns.
    pub(in crate::gateway) async fn clean_up(&self) {
        loop {
            sleep(CLEANUP_INTERVAL).await;
            let accounts: Vec<_> = self.accounts.lock().values().cloned().collect();
            for account in accounts {
                self.refresh(&account).await;
                tokio::task::yield_now().await;
            }
            self.accounts
                .lock()
                .retain(|_, account| Arc::strong_count(account) > 1 || account.usage.lock().total() > 0);
        }
    }

    /// Hashes an address to its account key; `None` if the address is exempt from the limit.
    fn account_number(&self, address: IpAddr) -> Option<u64> {
        let address = customer_address(address);
        (self.limit > 0 && !address.is_loopback()).then(|| self.hasher.hash_one(address))
    }

    /// Reserves quota for `claim`, or tells the player why not. If the result depends on joins in progress, waits for
    /// them to finish.
    async fn grant(&self, address: IpAddr, number: u64, claim: Claim) -> Result<Granted, String> {
        let account = Arc::clone(self.accounts.lock().entry(number).or_default());
        let mut next_refresh = account.next_refresh.lock().await;
        let mut may_refresh = next_refresh.is_none_or(|due| due <= Instant::now());
        loop {
            // A join that ends while the share is read makes that too small.
            let is_exact = account.usage.lock().joins == 0;
            let share = self.share(&account).await;
            let limit = self.limit.saturating_mul(ROOM).min(share);
            let Err(joins) = account.begin(claim, limit) else {
                return Ok(Granted { account: Arc::clone(&account), claim });
            };
            if std::mem::take(&mut may_refresh) {
                self.refresh(&account).await;
                let rooms = u32::try_from(account.usage.lock().rooms.len()).unwrap_or(u32::MAX);
                *next_refresh = Some(Instant::now() + PAUSE_PER_ROOM * rooms);
            } else if joins > 0 {
                account.join_finished.notified().await;
            } else if is_exact {
                return Err(self.refusal(address, limit == share));
            }
        }
    }

    /// The usage that the cluster's free places allow this account.
    async fn share(&self, account: &Account) -> usize {
        let (lasting, awake, joins) = {
            let usage = account.usage.lock();
            (usage.lasting(), usage.rooms.len() + usage.tickets / ROOM, usage.joins)
        };
        let others_want_rooms = self.accounts.lock().len() > 1;
        let places = if awake + joins == 0 { None } else { self.scarce_places(awake, joins).await };
        let left = places.and_then(|places| places.left_for(awake, others_want_rooms));
        left.map_or(usize::MAX, |rooms| lasting.saturating_add(rooms.saturating_mul(ROOM)))
    }

    /// Reads the other servers only if this one is busy, so that a join costs no more in a large fleet.
    async fn scarce_places(&self, rooms: usize, joins: usize) -> Option<Places> {
        let read = async |freshness| {
            let servers = timeout(LOADS_MAX, self.manager.adapter().server_list(freshness)).await.ok()?.ok()?;
            Some(Places::of(&servers))
        };
        if !self.manager.is_mostly_full_with(joins) || read(Freshness::Cached).await?.are_ample_for(rooms + joins) {
            return None;
        }
        read(Freshness::Current).await
    }

    fn refusal(&self, address: IpAddr, is_for_last_places: bool) -> String {
        let (address, limit) = (customer_address(address), self.limit);
        if is_for_last_places {
            log_limited!(
                warn, %address,
                "the servers' last places are kept from an address with many rooms: raise --capacity. If it is a proxy, \
                 list it in --trusted-proxies"
            );
            return "the servers are nearly full, and your network address has more rooms than are free: join an existing \
                    room, or wait until one ends"
                .to_owned();
        }
        log_limited!(
            warn, %address, limit,
            "an address has reached --rooms-per-address. If it is a proxy, list it in --trusted-proxies"
        );
        format!(
            "your network address has {limit} rooms, with its matches and tickets, which is the limit (--rooms-per-address): \
             join an existing room, or wait until one ends"
        )
    }

    async fn refresh(&self, account: &Account) {
        account.usage.lock().asleep.retain(|since| since.elapsed() < ASLEEP_COUNTS);
        let mut rooms: Vec<_> = account.usage.lock().rooms.iter().cloned().collect();
        rooms.retain(|room_id| self.manager.room(room_id).is_none());
        for batch in rooms.chunks(LOOKUP_BATCH) {
            // The record of a new match may not have reached this node yet.
            let records = join_all(batch.iter().map(|room_id| self.manager.adapter().known_room(room_id))).await;
            let mut usage = account.usage.lock();
            for (room_id, record) in batch.iter().zip(records) {
                // Stop at the first error: during an outage, every remaining batch would time out too.
                let Ok(record) = record else { return };
                let is_asleep = record.as_ref().is_some_and(RoomRegistration::is_asleep);
                if record.is_none_or(|room| room.state == RoomState::Parked) && usage.rooms.remove(room_id) && is_asleep
                {
                    usage.asleep.push(Instant::now());
                }
            }
        }
    }
}

impl Account {
    /// Adds `claim` to the account's usage if it fits within `limit`. Otherwise fails with the number of joins in
    /// progress whose end may make it fit.
    fn begin(&self, claim: Claim, limit: usize) -> Result<(), usize> {
        let mut usage = self.usage.lock();
        if usage.total() + claim.parts() > limit {
            return Err(usage.joins);
        }
        match claim {
            Claim::Join => usage.joins += 1,
            Claim::Ticket { parts } => usage.tickets += parts,
        }
        Ok(())
    }
}

impl Usage {
    fn lasting(&self) -> usize {
        (self.rooms.len() + self.asleep.len()) * ROOM + self.tickets
    }

    fn total(&self) -> usize {
        self.lasting() + self.joins * ROOM
    }
}

impl Claim {
    fn parts(self) -> usize {
        match self {
            Self::Join => ROOM,
            Self::Ticket { parts } => parts,
        }
    }
}

impl Drop for Granted {
    fn drop(&mut self) {
        let mut usage = self.account.usage.lock();
        match self.claim {
            Claim::Join => {
                usage.joins -= 1;
                self.account.join_finished.notify_one();
            }
            Claim::Ticket { parts } => usage.tickets -= parts,
        }
    }
}

impl Drop for Admission {
    fn drop(&mut self) {
        if let Some(granted) = &self.granted
            && let RoomBudget::Counted(created) = &self.budget
        {
            granted.account.usage.lock().rooms.extend(created.lock().drain(..));
        }
    }
}
