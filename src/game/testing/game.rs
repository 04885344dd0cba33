//! The room types and shared values of a test cluster.

use std::{collections::BTreeMap, fmt, sync::Arc};

use serde::Serialize;

use crate::{
    calls::services::Handler,
    game::{Room, define, define_kind},
    manager::DistributedRoomManager,
    model::RoomKind,
    room::{InvalidRoomType, ServiceError, ServiceRequest},
};

type Define = fn(&DistributedRoomManager, &str) -> Result<(), InvalidRoomType>;
type Share = Arc<dyn Fn(&DistributedRoomManager) + Send + Sync>;

/// The room types of a [`TestCluster`](crate::game::TestCluster), declared as for a `Game`:
/// `TestGame::new().room::<Tag>("tag").single::<Hall>("hall").start(3).await`.
#[derive(Clone, Default)]
#[must_use = "it does nothing before `start`"]
pub struct TestGame {
    /// The name of the first declared room type, which `TestCluster::join` uses.
    pub(in crate::game) first: String,
    types: BTreeMap<String, Define>,
    shared: Vec<Share>,
    services: Vec<(String, Handler)>,
}

impl TestGame {
    /// Creates a game without room types.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a room type, replacing any with the same name.
    pub fn room<R: Room>(self, room_type: &str) -> Self {
        self.with(room_type, define::<R>)
    }

    /// Adds a [single room](crate::guide::lasting_rooms#single-rooms), replacing any with the same name.
    pub fn single<R: Room>(self, name: &str) -> Self {
        self.with(name, |manager, name| define_kind::<R>(manager, name, RoomKind::Single))
    }

    /// Adds a type of [named rooms](crate::guide::lasting_rooms#named-rooms), replacing any with the same name. Players join with
    /// [`TestCluster::join_room`](crate::game::TestCluster::join_room).
    pub fn named<R: Room>(self, room_type: &str) -> Self {
        self.with(room_type, |manager, name| define_kind::<R>(manager, name, RoomKind::Named))
    }

    /// Shares a clone of this value with the rooms of each server: see
    /// [`RoomContext::shared`](crate::room::RoomContext::shared).
    pub fn share<T: Clone + Send + Sync + 'static>(mut self, value: T) -> Self {
        self.shared.push(Arc::new(move |manager| manager.share(value.clone())));
        self
    }

    /// Adds a [service](crate::guide::services) to each server, replacing any with the same name.
    pub fn service<T: Serialize, F: Future<Output = Result<T, ServiceError>> + Send + 'static>(
        mut self,
        name: &str,
        handler: impl FnOnce(ServiceRequest) -> F + Clone + Send + Sync + 'static,
    ) -> Self {
        self.services.push((name.to_owned(), Handler::new(handler)));
        self
    }

    pub(super) fn define_on(&self, manager: &DistributedRoomManager) -> Result<(), InvalidRoomType> {
        self.shared.iter().for_each(|share| share(manager));
        self.services.iter().try_for_each(|(name, handler)| manager.add_service(name, handler.clone()))?;
        self.types.iter().try_for_each(|(name, define)| define(manager, name))
    }

    fn with(mut self, name: &str, define: Define) -> Self {
        if self.types.is_empty() {
            name.clone_into(&mut self.first);
        }
        self.types.insert(name.to_owned(), define);
        self
    }
}

impl fmt::Debug for TestGame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TestGame").field("types", &self.types.keys()).finish_non_exhaustive()
    }
}
