//! Gives a [`TestRoom`] its shared values and services before its first hook.

use std::{fmt, marker::PhantomData, sync::Arc};

use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    calls::services::{Handler, ServiceTable},
    game::{Room, TestRoom},
    host::SharedValues,
    model::RoomId,
    room::{ServiceError, ServiceRequest},
};

/// What a [`TestRoom`] gets from its server: `TestRoom::<Arena>::builder().share(database).create(Value::Null)`.
#[must_use = "it does nothing before `create`"]
pub struct TestRoomBuilder<R> {
    shared: Arc<SharedValues>,
    services: ServiceTable,
    room: PhantomData<fn() -> R>,
}

impl<R: Room> TestRoom<R> {
    /// Prepares a room that needs services, or whose `on_create` or `on_restore` needs a shared value.
    pub fn builder() -> TestRoomBuilder<R> {
        let shared = Arc::new(SharedValues::default());
        let services = ServiceTable::default();
        shared.insert(services.clone());
        TestRoomBuilder { shared, services, room: PhantomData }
    }
}

impl<R: Room> TestRoomBuilder<R> {
    /// Shares a value with the room: see [`RoomContext::shared`](crate::room::RoomContext::shared).
    pub fn share<T: Send + Sync + 'static>(self, value: T) -> Self {
        self.shared.insert(value);
        self
    }

    /// Adds a [service](crate::guide::services). It is called right after the hook, and after an error again in
    /// [`TestRoom::advance`]. Its future is polled without a runtime: test a real database with a `TestGame`.
    ///
    /// # Panics
    /// If the name is not valid.
    pub fn service<T: Serialize, F: Future<Output = Result<T, ServiceError>> + Send + 'static>(
        self,
        name: &str,
        handler: impl FnOnce(ServiceRequest) -> F + Clone + Send + Sync + 'static,
    ) -> Self {
        self.services.insert(RoomId::new(name).unwrap_or_else(|error| panic!("{error}")), Handler::new(handler), 0);
        self
    }

    /// Creates the room with these options, like [`TestRoom::create`].
    pub fn create(self, options: Value) -> TestRoom<R> {
        TestRoom::create_with(self.shared, None, options, None)
    }

    /// Creates the named room with this key, like [`TestRoom::named`].
    pub fn named(self, key: &str) -> TestRoom<R> {
        TestRoom::create_with(self.shared, Some(key), Value::Null, None)
    }

    /// Creates the room as a match of this queue, like [`TestRoom::of_queue`].
    pub fn of_queue(self, queue: &str, teams: &[&[&str]]) -> TestRoom<R> {
        let options = json!({ "queue": queue, "teams": teams });
        let label = json!({ "queue": queue });
        TestRoom::create_with(self.shared, None, options, Some(label))
    }

    /// Restores the room from a saved state, like [`TestRoom::from_saved`].
    pub fn restore(self, json: impl fmt::Display) -> TestRoom<R> {
        TestRoom::restore_with(self.shared, json)
    }
}

impl<R> fmt::Debug for TestRoomBuilder<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TestRoomBuilder").field("services", &self.services).finish_non_exhaustive()
    }
}
