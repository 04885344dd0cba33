//! What wakes a room's task: commands, timers and finished futures.
//!
//! | file | job |
//! |---|---|
//! | `command` | the commands, stop requests and results of futures |
//! | `mailbox` | the queue of commands |
//! | `background` | the futures that the task polls |
//! | `timers` | the earliest of all deadlines |
//! | `ticks` | when a tick is due or skipped |
//! | `game_timers` | the timers that the game sets |
//! | `countdown` | a wait that leaves out outages |

pub(super) mod background;
pub(super) mod command;
pub(super) mod countdown;
mod game_timers;
pub(super) mod mailbox;
mod ticks;
pub(super) mod timers;
