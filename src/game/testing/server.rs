//! One server of a test cluster.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::{adapter::MemoryAdapter, manager::DistributedRoomManager};

pub(in crate::game) type Servers = Arc<Mutex<Vec<Server>>>;

#[derive(Clone)]
pub(in crate::game) struct Server {
    pub(in crate::game) manager: DistributedRoomManager,
    pub(super) handle: Arc<MemoryAdapter>,
    /// Cancelled when the server dies, which disconnects its players.
    pub(super) dead: CancellationToken,
}
