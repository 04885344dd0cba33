//! Limits the rooms that one network address creates through this gateway, on whichever server they run.
//!
//! A room counts until it ends or is parked, also after its creator has gone. Not every backend tells a gateway when a room
//! ends elsewhere, so rooms are looked up: when their address is at its limit, and once a minute to free memory.

use std::{
    collections::{HashMap, HashSet},
    net::IpAddr,
    sync::Arc,
    time::Duration,
};

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::{
    sync::Notify,
    time::{Instant, sleep},
};

use crate::{
    adapter::Consistency,
    model::{RoomId, RoomState},
    room::{DistributedRoomManager, RoomBudget},
    util::{customer_address::customer_address, log_limit::log_limited},
};

const CLEANUP_INTERVAL: Duration = Duration::from_mins(1);
/// How many rooms are looked up concurrently.
const LOOKUP_BATCH: usize = 32;
/// The pause before the next refresh, for each room that still exists: bounds the lookups that refused joins cause.
const PAUSE_PER_ROOM: Duration = Duration::from_millis(1);

/// The rooms of all addresses.
pub(super) struct RoomQuota {
    limit: usize,
    manager: DistributedRoomManager,
    accounts: Mutex<HashMap<IpAddr, Arc<Account>>>,
}

/// The rooms of one address.
#[derive(Default)]
struct Account {
    usage: Mutex<Usage>,
    join_finished: Notify,
    /// The earliest time for the next refresh. Locked while a join is admitted, so that joins wait in order.
    next_refresh: tokio::sync::Mutex<Option<Instant>>,
}

#[derive(Default)]
struct Usage {
    rooms: HashSet<RoomId>,
    /// Joins in progress, each of which may create a room.
    joins: usize,
}

/// One join in progress. The rooms that it has created are counted when this is dropped.
pub(super) struct Admission {
    pub(super) budget: RoomBudget,
    account: Option<Arc<Account>>,
}

impl RoomQuota {
    pub(super) fn new(limit: usize, manager: DistributedRoomManager) -> Self {
        Self { limit, manager, accounts: Mutex::default() }
    }

    /// Decides whether a join may create a room. If that depends on other joins of the address, it waits for them.
    pub(super) async fn admit(&self, address: IpAddr) -> Admission {
        let address = customer_address(address);
        if self.limit == 0 || address.is_loopback() {
            return Admission { budget: RoomBudget::Unlimited, account: None };
        }
        let account = Arc::clone(self.accounts.lock().entry(address).or_default());
        let mut next_refresh = account.next_refresh.lock().await;
        if account.usage.lock().total() >= self.limit && next_refresh.is_none_or(|due| due <= Instant::now()) {
            self.refresh(&account).await;
            let rooms = u32::try_from(account.usage.lock().rooms.len()).unwrap_or(u32::MAX);
            *next_refresh = Some(Instant::now() + PAUSE_PER_ROOM * rooms);
        }
        if account.begin_join(self.limit).await {
            return Admission { budget: RoomBudget::Counted(Arc::default()), account: Some(Arc::clone(&account)) };
        }
        log_limited!(
            warn, %address, limit = self.limit,
            "an address has reached --rooms-per-address. If it is a proxy, list it in --trusted-proxies"
        );
        Admission { budget: RoomBudget::Exhausted(self.limit), account: None }
    }

    /// Regularly forgets rooms that have ended, and addresses without rooms. Never returns.
    pub(super) async fn clean_up(&self) {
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

    async fn refresh(&self, account: &Account) {
        let mut rooms: Vec<_> = account.usage.lock().rooms.iter().cloned().collect();
        rooms.retain(|room_id| self.manager.room(room_id).is_none());
        let adapter = self.manager.adapter();
        for batch in rooms.chunks(LOOKUP_BATCH) {
            let records = join_all(batch.iter().map(|room_id| adapter.room(room_id, Consistency::Local))).await;
            let mut usage = account.usage.lock();
            for (room_id, record) in batch.iter().zip(records) {
                // During an outage each further batch would wait for its timeout.
                let Ok(record) = record else { return };
                if record.is_none_or(|room| room.state == RoomState::Parked) {
                    usage.rooms.remove(room_id);
                }
            }
        }
    }
}

impl Account {
    /// Counts one more join in progress; `false` if the rooms alone reach the limit.
    async fn begin_join(&self, limit: usize) -> bool {
        loop {
            {
                let mut usage = self.usage.lock();
                if usage.rooms.len() >= limit {
                    return false;
                }
                if usage.total() < limit {
                    usage.joins += 1;
                    return true;
                }
            }
            self.join_finished.notified().await;
        }
    }
}

impl Usage {
    fn total(&self) -> usize {
        self.rooms.len() + self.joins
    }
}

impl Drop for Admission {
    fn drop(&mut self) {
        if let (Some(account), RoomBudget::Counted(created)) = (&self.account, &self.budget) {
            let mut usage = account.usage.lock();
            usage.joins -= 1;
            usage.rooms.extend(created.lock().drain(..));
            account.join_finished.notify_one();
        }
    }
}
