//! The queues that one server defines, and their tasks.

use std::sync::Arc;

use parking_lot::RwLock;
use tokio::{runtime::Handle, sync::mpsc};
use tokio_util::sync::CancellationToken;

use super::{InvalidQueue, Queue, QueueClient, deposit::Charge, owner, queue::DefinedQueue, queue_room::QueueRoom};
use crate::{
    manager::DistributedRoomManager,
    model::{RoomId, RoomType},
    room::RoomConfig,
    util::task::boxed,
};

const NAME_BYTES_MAX: usize = 64;
/// How many batches may wait for the owner, for example while its matcher runs.
const BATCHES_WAITING: usize = 1024;

/// This server's queues. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Queues {
    /// One client for each defined queue, sorted by queue name.
    clients: Arc<RwLock<Vec<Arc<QueueClient>>>>,
    charge: Charge,
    runtime: Handle,
    stopping: CancellationToken,
}

impl Queues {
    /// Creates an empty set of queues, whose tasks will run on the current runtime.
    pub(crate) fn new() -> Self {
        Self {
            clients: Arc::default(),
            charge: Arc::default(),
            runtime: Handle::current(),
            stopping: CancellationToken::new(),
        }
    }

    pub(crate) fn define(
        &self,
        manager: &DistributedRoomManager,
        name: &str,
        queue: Queue,
    ) -> Result<(), InvalidQueue> {
        self.try_define(manager, name, queue).map_err(|problem| InvalidQueue { name: name.to_owned(), problem })
    }

    /// Looks up a queue by name. The error lists the defined queues.
    pub(crate) fn client(&self, name: &str) -> Result<Arc<QueueClient>, String> {
        let clients = self.clients.read();
        clients.iter().find(|client| client.name() == name).cloned().ok_or_else(|| {
            let name: String = name.chars().take(NAME_BYTES_MAX).collect();
            let names: Vec<_> = clients.iter().map(|client| client.name()).collect();
            format!("there is no queue {name:?}; this server has {names:?}")
        })
    }

    /// Sets the [`Charge`] callback. Later calls have no effect.
    pub(crate) fn charge_matches(&self, charge: impl Fn(u64, RoomId) + Send + Sync + 'static) {
        self.charge.get_or_init(|| Box::new(charge));
    }

    pub(crate) fn stop(&self) {
        self.stopping.cancel();
    }

    fn try_define(&self, manager: &DistributedRoomManager, name: &str, options: Queue) -> Result<(), String> {
        let mut clients = self.clients.write();
        let Err(position) = clients.binary_search_by(|client| client.name().cmp(name)) else {
            return Err("it is defined twice".to_owned());
        };
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) {
            return Err(format!("a name has 1 to {NAME_BYTES_MAX} bytes"));
        }
        let room_id = RoomId::of_queue(name).map_err(|error| error.to_string())?;
        let match_type = RoomType::new(&options.room_type).map_err(|error| error.to_string())?;
        options.validate(manager.seats_of(&match_type))?;

        let (batches, inbox) = mpsc::channel(BATCHES_WAITING);
        let room = move || QueueRoom::new(batches.clone());
        manager
            .define_single(room_id.as_str(), RoomConfig::new().max_players(1), room)
            .map_err(|error| error.problem)?;
        if options.is_exclusive {
            manager.keep_for_queues(match_type.clone());
        }
        let queue = DefinedQueue { name: name.to_owned(), options, room_id, match_type, manager: manager.clone() };
        let queue = Arc::new(queue);
        let (client, link) = QueueClient::new(Arc::clone(&queue), Arc::clone(&self.charge));
        self.runtime.spawn(boxed(self.stopping.clone().run_until_cancelled_owned(link.run())));
        self.runtime.spawn(boxed(self.stopping.clone().run_until_cancelled_owned(owner::run(queue, inbox))));
        clients.insert(position, client);
        Ok(())
    }
}
