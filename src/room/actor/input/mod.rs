//! What wakes a room's task: commands, timers and finished futures.
//!
//! | file | job |
//! |---|---|
//! | `command` | the commands, stop requests and results of futures |
//! | `background` | the futures that the task polls |
//! | `timers` | the earliest of all deadlines |
//! | `ticks` | when a tick is due or skipped |
//! | `countdown` | a wait that leaves out outages |

pub(super) mod background;
pub(super) mod command;
pub(super) mod countdown;
mod ticks;
pub(super) mod timers;
