//! Passes extra arguments (a snapshot's logins or import, an event's recipient) through a wrapper to its backend.
//!
//! Most default methods call the wrapped adapter directly. Snapshots and events must go through the wrapper's
//! `save_snapshot` and `publish`, because the wrapper may transform them. These methods have no parameters for the
//! extra arguments, so the backend looks them up here.

use std::{
    cell::RefCell,
    collections::{BTreeMap, btree_map::Entry},
    sync::Arc,
};

use parking_lot::Mutex;

use super::DistributedAdapter;
use crate::{
    model::{DistributedEvent, Epoch, EventKind, RoomId, RoomSnapshot, SavedLogins, ServerId},
    registry::RoomImport,
    util::key_order::KeyOrder,
};

/// Identifies a save by the backend's address, the room, its epoch and the snapshot's version.
type SaveKey = (usize, RoomId, Epoch, u64);

/// The arguments of the saves in progress. Not task-local, because a wrapper may save from another task.
static PENDING_SAVES: Mutex<BTreeMap<SaveKey, SaveArguments>> = Mutex::new(BTreeMap::new());

tokio::task_local! {
    /// The recipient of the event that this task is publishing. A wrapping adapter may publish from another task, where
    /// this value is not set. The backend then broadcasts the event to all servers, including the recipient.
    static RECIPIENT: RefCell<Option<Recipient>>;
}

/// What a backend needs to know of a save, besides the parameters of `save_snapshot`.
#[derive(Clone)]
pub(crate) enum SaveArguments {
    Logins(SavedLogins),
    /// With the order of the keys in the state.
    Import(Box<RoomImport>, Arc<KeyOrder>),
}

/// Makes arguments available to a backend's `save_snapshot` until dropped.
pub(super) struct PendingSave(SaveKey);

/// The only server that needs the event being published.
struct Recipient {
    backend: usize,
    kind: EventKind,
    server_id: ServerId,
}

impl PendingSave {
    /// Returns `None` if the same save is already in progress.
    pub(super) fn new(
        backend: &dyn DistributedAdapter,
        epoch: Epoch,
        snapshot: &RoomSnapshot,
        arguments: SaveArguments,
    ) -> Option<Self> {
        match PENDING_SAVES.lock().entry(save_key(backend, epoch, snapshot)) {
            Entry::Vacant(free) => Some(Self(free.insert_entry(arguments).key().clone())),
            Entry::Occupied(_) => None,
        }
    }
}

impl Drop for PendingSave {
    fn drop(&mut self) {
        PENDING_SAVES.lock().remove(&self.0);
    }
}

/// Returns the adapter at the end of a chain of wrappers.
pub(super) fn innermost(adapter: &dyn DistributedAdapter) -> &dyn DistributedAdapter {
    adapter.forward_defaults_to().map_or(adapter, innermost)
}

/// Returns the arguments of a call of `save_snapshot`. A plain call has no logins.
pub(crate) fn save_arguments(backend: &dyn DistributedAdapter, epoch: Epoch, snapshot: &RoomSnapshot) -> SaveArguments {
    let pending = PENDING_SAVES.lock().get(&save_key(backend, epoch, snapshot)).cloned();
    pending.unwrap_or_else(|| SaveArguments::Logins(SavedLogins::default()))
}

/// Runs the `publish` future. While it runs, `backend` sends the first event of `kind` only to `server_id`.
pub(super) fn with_recipient<F: Future>(
    backend: &dyn DistributedAdapter,
    kind: EventKind,
    server_id: ServerId,
    publish: F,
) -> impl Future<Output = F::Output> + use<F> {
    RECIPIENT.scope(RefCell::new(Some(Recipient { backend: address(backend), kind, server_id })), publish)
}

/// Returns the server that [`with_recipient`] has set for this event; `None` if the event is a broadcast.
pub(crate) fn take_recipient(backend: &dyn DistributedAdapter, event: &DistributedEvent) -> Option<ServerId> {
    let applies = |recipient: &mut Recipient| recipient.backend == address(backend) && recipient.kind == event.kind;
    Some(RECIPIENT.try_with(|recipient| recipient.borrow_mut().take_if(applies)).ok()??.server_id)
}

fn save_key(backend: &dyn DistributedAdapter, epoch: Epoch, snapshot: &RoomSnapshot) -> SaveKey {
    (address(backend), snapshot.room_id.clone(), epoch, snapshot.version)
}

/// Returns the adapter's memory address, which identifies it within this process.
fn address(backend: &dyn DistributedAdapter) -> usize {
    std::ptr::from_ref(backend).addr()
}
