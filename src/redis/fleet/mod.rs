//! Server records and leases in Redis, their local caches, and the periodic work that servers share.
//!
//! | subject | files |
//! |---|---|
//! | registering, changing and removing servers | `servers`, `pending`, `death_reports` |
//! | reading them, with their loads | `view` |
//! | caches of what was read | `directory`, `server_cache`, `routing_list` |
//! | a server's capacity over several shards | `capacity`, `estimates` |
//! | periodic work, and its intervals | `ticks`, `census` |

mod capacity;
pub(super) mod census;
mod death_reports;
pub(super) mod directory;
mod estimates;
mod pending;
mod routing_list;
pub(super) mod server_cache;
mod servers;
pub(super) mod ticks;
pub(super) mod view;
