//! Warns if a server in a cluster has no relay, and therefore no standby.

use crate::{
    adapter::Freshness,
    manager::{DistributedRoomManager, ServerChange},
};

/// Waits until a second server is online, then warns once that this server has no standby.
pub(super) async fn warn_of_no_standby(manager: DistributedRoomManager) {
    let mut changes = manager.server_changes();
    loop {
        if let ServerChange::ReadDue = changes.next().await {
            match manager.adapter().server_list(Freshness::Current).await.map(|servers| servers.len()) {
                Ok(2..) => break,
                count => changes.was_read(count),
            }
        }
    }
    tracing::warn!(
        "this server has no standby, so after a crash its rooms return to their last snapshots: call \
         `ServerBuilder::relay`"
    );
}
