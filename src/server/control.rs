//! Carries out operators' requests to drain this server, to make a backup, or to change the members.

use std::io;

use bytes::Bytes;
use tokio::sync::mpsc;

use super::Parts;
use crate::{ops::NodeControl, room::DrainReport, util::boxed::boxed};

impl NodeControl for Parts {
    boxed!(
        Parts,
        async fn drain(&self) -> DrainReport {
            self.manager.drain().await
        },
        async fn backup(&self, is_partial: bool) -> Result<mpsc::Receiver<io::Result<Bytes>>, String> {
            #[cfg(feature = "raft")]
            if let Some(raft) = self.raft() {
                return raft.stream_backup(is_partial).await.map_err(|error| error.to_string());
            }
            #[cfg(not(feature = "raft"))]
            let _ = is_partial;
            Err(match self.manager.adapter().name() {
                "redis" => "the registry is in Redis: back up Redis instead".to_owned(),
                "memory" => "this node keeps its registry in memory only: there is nothing to back up".to_owned(),
                other => format!("the backend {other} has no backups"),
            })
        },
        async fn leave(&self) -> Result<DrainReport, String> {
            #[cfg(feature = "raft")]
            if let Some(raft) = self.raft() {
                return self.leave_raft(raft).await;
            }
            Err("this node is not in a Raft cluster: end its process instead".to_owned())
        },
        async fn remove_member(&self, name: &str) -> Result<bool, String> {
            #[cfg(feature = "raft")]
            if let Some(raft) = self.raft() {
                return raft.remove_member(name).await;
            }
            Err(format!("this node is not in a Raft cluster: {name} needs no removal, since its lease ends by itself"))
        }
    );
}
