//! Defines the game's services.

use serde::Serialize;

use super::{DistributedRoomManager, local_server::Phase};
use crate::{
    calls::services::Handler,
    model::RoomId,
    room::{InvalidRoomType, ServiceError, ServiceRequest},
};

impl DistributedRoomManager {
    /// Defines a [service](crate::guide::services): a target of `ctx.request` that is called until it succeeds, also
    /// after its room or its server has ended. Each call gets a clone of `handler`.
    ///
    /// # Errors
    /// If the name is not valid as a room's id or is taken by a single room, or if the manager has been started.
    pub fn define_service<T: Serialize, F: Future<Output = Result<T, ServiceError>> + Send + 'static>(
        &self,
        name: &str,
        handler: impl FnOnce(ServiceRequest) -> F + Clone + Send + Sync + 'static,
    ) -> Result<(), InvalidRoomType> {
        self.add_service(name, Handler::new(handler))
    }

    /// Like [`define_service`](Self::define_service), but does not replace a service of the game.
    pub(crate) fn define_built_in_service<
        T: Serialize,
        F: Future<Output = Result<T, ServiceError>> + Send + 'static,
    >(
        &self,
        name: &str,
        handler: impl FnOnce(ServiceRequest) -> F + Clone + Send + Sync + 'static,
    ) -> Result<(), InvalidRoomType> {
        let taken = |_| InvalidRoomType {
            room_type: name.to_owned(),
            problem: "scripts need this name for a service".to_owned(),
        };
        self.check_not_a_service(name).map_err(taken)?;
        self.define_service(name, handler)
    }

    pub(crate) fn add_service(&self, name: &str, handler: Handler) -> Result<(), InvalidRoomType> {
        let invalid = |problem: &str| InvalidRoomType { room_type: name.to_owned(), problem: problem.to_owned() };
        let local = &self.parts.local;
        let id = RoomId::new(name).map_err(|error| invalid(&error.to_string()))?;
        if local.types.defines_single(&id) {
            return Err(invalid(NAME_TAKEN));
        }
        if local.phase() != Phase::New {
            return Err(invalid("define a service before the start"));
        }
        local.env.calls.caller.table.insert(id, handler, local.env.host.game_release);
        Ok(())
    }

    /// Makes each room's end a request of the type `room.ended` to one service. Call it before the start.
    pub(crate) fn report_room_ends_to(&self, service: &str) {
        if let Ok(service) = RoomId::new(service) {
            self.parts.local.env.calls.caller.end_service.get_or_init(|| service);
        }
    }

    /// Fails if a single room of this name could get no requests.
    pub(super) fn check_not_a_service(&self, name: &str) -> Result<(), String> {
        let service = RoomId::new(name).ok().and_then(|name| self.parts.local.env.calls.caller.table.service(&name));
        service.map_or(Ok(()), |_| Err(NAME_TAKEN.to_owned()))
    }
}

const NAME_TAKEN: &str = "a service and a single room cannot have the same name";
