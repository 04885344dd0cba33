//! Crash markers: they tell which room's code was running when the process ended.
//!
//! A room on probation opens its marker before each poll of its code, and closes it afterwards. Both changes are
//! written to the kernel, which keeps them however the process ends. A handler of SIGABRT adds one byte, which tells an
//! abort from a kill.
//!
//! ```text
//! room ─ open, close ─┬─ file in the data directory ─ this server, after its restart ─┬─ registry ─ next owner
//!                     └─ TCP connection ───────────── a partner, when it closes ──────┘
//! ```
//!
//! | to understand | read |
//! |---|---|
//! | the bytes; the file and the connection | `table`; `sinks`, `partners::witness::markers` |
//! | how the evidence reaches the registry; what it means | `reports`; `registry::probation` |
//! | when a room gets a marker, or is parked | `manager::hosting::probation` |

mod budget;
pub(crate) mod reports;
mod sinks;
pub(crate) mod table;

use std::{
    fmt,
    path::PathBuf,
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{
    sync::watch,
    time::{Instant, sleep_until, timeout},
};

pub(crate) use self::sinks::PartnerSocket;
use self::{budget::Budget, sinks::Sinks, table::State};
use crate::{
    adapter::{CRASH_MARKERS_FILE, DistributedAdapter},
    model::RoomEpoch,
};

/// A room keeps its marker for this many polls under any load.
const EARLY_POLLS: u32 = 50;
/// How long the start of a room waits for a connection to a partner that is being opened.
const CONNECT_WAIT: Duration = Duration::from_millis(250);
/// The time between the starts of rooms that were running at an abort.
const TURN: Duration = Duration::from_millis(500);
const TURN_WAIT_MAX: Duration = Duration::from_secs(2);

/// The crash markers of one server.
pub(crate) struct CrashMarkers {
    slots: Mutex<Slots>,
    is_connecting: watch::Sender<bool>,
    next_turn: Mutex<Option<Instant>>,
}

#[derive(Default)]
struct Slots {
    all: Vec<Slot>,
    free: Vec<usize>,
    sinks: Sinks,
    budget: Budget,
}

struct Slot {
    run: RoomEpoch,
    /// How many threads run the room's code: its task, and its background work.
    threads: u32,
    polls: u32,
    is_suspect: bool,
    is_retired: bool,
}

/// One room's marker. Dropping it frees its slot.
#[derive(Debug)]
pub(crate) struct Marker {
    markers: Arc<CrashMarkers>,
    index: usize,
}

/// A room's reference to its marker, which is empty unless the room is on probation.
#[derive(Debug, Default)]
pub(crate) struct MarkerRef(OnceLock<Weak<Marker>>);

/// Closes a marker when dropped.
#[must_use]
pub(crate) struct OpenMarker(Arc<Marker>);

impl CrashMarkers {
    pub(crate) fn new(adapter: &dyn DistributedAdapter) -> Arc<Self> {
        let markers =
            Self { slots: Mutex::default(), is_connecting: watch::Sender::new(false), next_turn: Mutex::default() };
        markers.slots.lock().sinks.path = adapter.node().data_dir().map(|folder| folder.join(CRASH_MARKERS_FILE));
        Arc::new(markers)
    }

    /// Makes an abort of this process leave a notice with the markers. Call this before the server starts.
    pub(crate) fn detect_aborts(&self) {
        self.slots.lock().sinks.detects_aborts = true;
    }

    fn path(&self) -> Option<PathBuf> {
        self.slots.lock().sinks.path.clone()
    }

    /// Replaces the connection to the partner, and sends it all markers.
    pub(crate) fn send_to(&self, partner: Option<PartnerSocket>) {
        let Slots { all, sinks, .. } = &mut *self.slots.lock();
        sinks.clear_partner(all.len());
        let listed = all.iter().enumerate().filter(|(_, slot)| !slot.is_retired);
        sinks.connect(partner, listed.map(|(index, slot)| (index, table::entry(slot.state(), &slot.run))));
    }

    /// Whether the connection to the partner still takes markers.
    pub(crate) fn is_sending(&self) -> bool {
        self.slots.lock().sinks.flush()
    }

    /// Sets whether a connection to a partner is expected shortly.
    pub(crate) fn set_connecting(&self, is_connecting: bool) {
        self.is_connecting.send_replace(is_connecting);
    }

    /// Delays the start of a room that was running at an abort, if another such room has just started. A takeover starts
    /// its rooms together, so a crash in the start of one would otherwise be charged to the same bystander again.
    pub(crate) async fn wait_for_turn(&self) {
        let now = Instant::now();
        let turn = {
            let mut next_turn = self.next_turn.lock();
            let turn = next_turn.unwrap_or(now).clamp(now, now + TURN_WAIT_MAX);
            *next_turn = Some(turn + TURN);
            turn
        };
        sleep_until(turn).await;
    }

    /// Adds a closed marker for a room; `None` if the table is full. A suspect keeps its marker under any load.
    pub(crate) async fn add(self: &Arc<Self>, run: RoomEpoch, is_suspect: bool) -> Option<Arc<Marker>> {
        let mut is_connecting = self.is_connecting.subscribe();
        drop(timeout(CONNECT_WAIT, is_connecting.wait_for(|is_connecting| !is_connecting)).await);
        let mut slots = self.slots.lock();
        let index = slots.free.pop().or(Some(slots.all.len())).filter(|index| *index < table::SLOTS_MAX)?;
        if slots.all.is_empty() {
            slots.sinks.create_file();
        }
        slots.sinks.write(index, &table::entry(State::Closed, &run));
        let slot = Slot { run, threads: 0, polls: 0, is_suspect, is_retired: false };
        match slots.all.get_mut(index) {
            Some(unused) => *unused = slot,
            None => slots.all.push(slot),
        }
        Some(Arc::new(Marker { markers: Arc::clone(self), index }))
    }
}

impl Slot {
    fn open(&mut self, budget: &mut Budget) {
        self.threads += 1;
        self.polls = self.polls.saturating_add(1);
        if !self.is_retired && !budget.admit(Instant::now()) {
            self.is_retired = !self.is_suspect && self.polls > EARLY_POLLS;
        }
    }

    fn state(&self) -> State {
        match self {
            Self { is_retired: true, .. } => State::Unused,
            Self { threads: 0, .. } => State::Closed,
            _ => State::Open,
        }
    }
}

impl Marker {
    fn change(&self, change: fn(&mut Slot, &mut Budget)) {
        let Slots { all, sinks, budget, .. } = &mut *self.markers.slots.lock();
        let slot = &mut all[self.index];
        let before = slot.state();
        change(slot, budget);
        if slot.state() != before {
            sinks.write(self.index, &[slot.state() as u8]);
        }
    }
}

impl Drop for Marker {
    fn drop(&mut self) {
        self.change(|slot, _| slot.is_retired = true);
        self.markers.slots.lock().free.push(self.index);
    }
}

impl MarkerRef {
    pub(crate) fn set(&self, marker: &Arc<Marker>) {
        self.0.get_or_init(|| Arc::downgrade(marker));
    }

    /// Opens the room's marker, if it has one.
    pub(crate) fn open(&self) -> Option<OpenMarker> {
        let marker = self.0.get()?.upgrade()?;
        marker.change(Slot::open);
        Some(OpenMarker(marker))
    }
}

impl Drop for OpenMarker {
    fn drop(&mut self) {
        self.0.change(|slot, _| slot.threads -= 1);
    }
}

impl fmt::Debug for CrashMarkers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CrashMarkers").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::{
        io::Read,
        net::{TcpListener, TcpStream},
    };

    use super::{table::*, *};
    use crate::{adapter::MemoryAdapter, model::Epoch};

    #[tokio::test(start_paused = true)]
    async fn only_simultaneous_suspects_wait_and_none_for_long() {
        let markers = CrashMarkers::new(&MemoryAdapter::default());
        let wait = || async {
            let began = Instant::now();
            markers.wait_for_turn().await;
            began.elapsed().as_millis()
        };
        let waits = futures_util::future::join_all((0..6).map(|_| wait())).await;
        assert_eq!(waits, [0, 500, 1000, 1500, 2000, 2000]);
        tokio::time::advance(TURN).await;
        assert_eq!(wait().await, 0);
    }

    #[tokio::test]
    async fn former_partner_keeps_no_open_marker() {
        let markers = CrashMarkers::new(&MemoryAdapter::default());
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let writer = Box::new(TcpStream::connect(listener.local_addr().unwrap()).unwrap());
        markers.send_to(Some(PartnerSocket { writer, stream: None }));
        let marker = markers.add(RoomEpoch { room_id: "a".parse().unwrap(), epoch: Epoch(1) }, false).await.unwrap();
        let reference = MarkerRef::default();
        reference.set(&marker);
        let _open = reference.open();
        markers.send_to(None);
        let mut table = MarkerTable::default();
        let mut bytes = Vec::new();
        listener.accept().unwrap().0.read_to_end(&mut bytes).unwrap();
        table.receive(&bytes);
        assert!(!bytes.is_empty() && table.evidence().is_empty());
    }
}
