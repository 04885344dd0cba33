//! What a room uses outside of itself, and the server's tables of its rooms and their players.

pub(crate) mod disconnect_log;
pub(crate) mod seated;
pub(crate) mod tally;

use std::sync::Arc;

use self::{disconnect_log::DisconnectLog, seated::Sessions, tally::RoomTally};
use super::{
    faults::{panic_reports::PanicReports, restarts::Restarts},
    work::ServerWork,
};
use crate::{calls::Calls, host::Host};

/// One for all rooms of a server.
#[derive(Debug)]
pub(crate) struct Environment {
    pub(crate) host: Host,
    pub(crate) calls: Calls,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) restarts: Restarts,
    pub(crate) panic_reports: PanicReports,
    pub(crate) disconnect_log: DisconnectLog,
    pub(crate) work: ServerWork,
    pub(crate) tally: RoomTally,
}
