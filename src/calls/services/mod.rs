//! Calls of a game's services: requests whose target is an async function, and which outlive their room.
//!
//! ```text
//! ctx.request ─► snapshot stored ─► backlog ─► claimed by any server ─► handler ─► removed
//! last hooks ──► room removed ─────────┘                                   └─► answer, if the room still waits
//! ```
//!
//! A call enters the registry's backlog only after a snapshot of its hook, or in one step with its room's removal. So
//! no crash can undo the history that made it. The room's output waits for both writes.
//!
//! | to understand | read |
//! |---|---|
//! | what a game writes | `handler` |
//! | the services of a server | `table` |
//! | the calls that a room waits for | `pending` |
//! | calls that a snapshot has no space for; lost writes | `unlisted`; `losses` |
//! | from a room to the backlog, and the answer's way back | `caller` |
//! | from the backlog to the handler | `worker`, `places`, `claim` |
//! | a request with fields that only a newer release knows | `dropped_fields`, `newer` |

mod caller;
mod claim;
mod dropped_fields;
mod handler;
mod losses;
mod newer;
mod pending;
mod places;
mod table;
mod unlisted;
mod worker;

pub(crate) use caller::{Caller, CallingRoom};
pub(crate) use handler::{Handler, retry_pause};
pub use handler::{ServiceError, ServiceRequest};
pub(crate) use losses::{HookWrites, LastLoss, LossReport};
pub(crate) use pending::{PendingCall, PendingCalls, Wait};
pub(crate) use table::{Service, ServiceTable};
pub(crate) use unlisted::{Risk, Unlisted};
