//! Limits the harm of a game's bugs.
//!
//! | hooks that | read |
//! |---|---|
//! | panic | `blame`, `panic_history`, `restarts`, `panic_reports`; in the room's task, `actor::end::after_panic` |
//! | block their thread | `watchdog`, `manager::hosting::blocked_room` |
//! | end the process | `host::crash_markers` |

pub(super) mod blame;
pub(super) mod panic_history;
pub(crate) mod panic_reports;
pub(crate) mod restarts;
pub(crate) mod watchdog;
