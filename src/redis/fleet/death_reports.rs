//! Ends a server's registration when two witnesses report that its process has exited.
//!
//! Each witness first requests a heartbeat from the suspected server through Redis. The report counts only if no
//! heartbeat arrives. The second witness then releases the server's rooms and asks other servers to claim them, without
//! waiting for the periodic check.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::servers::server_arguments;
use crate::{
    adapter::{AdapterResult, DeathReport, REPORT_LIFETIME, WITNESSED, WITNESSES},
    clock::millis,
    redis::{core::Core, scripts::arguments::arguments},
};

/// How long a suspected server has to answer a heartbeat request, excluding network latency.
const ANSWER_MIN: Duration = Duration::from_millis(50);

impl Core {
    pub(in crate::redis) async fn report_death(&self, report: &DeathReport) -> AdapterResult<()> {
        let began = Instant::now();
        let asked_ms = self.servers_call(&server_arguments("suspect", &report.server)).await?.text()?;
        if asked_ms.is_empty() {
            return Ok(());
        }
        // Give the suspected server time to send a heartbeat. Its latency to Redis is unknown, so use an upper bound:
        // its latency to this server plus this server's latency to Redis.
        sleep(ANSWER_MIN + (began.elapsed() + report.round_trip) * 2).await;
        let mut call = server_arguments("witness", &report.server);
        call.extend(arguments!({
            "witness": report.witness, "asked": asked_ms, "needed": WITNESSES,
            "lifetime_ms": millis(REPORT_LIFETIME), "reason": WITNESSED,
        }));
        if self.servers_call(&call).await?.text()? != "ended" {
            return Ok(());
        }
        // Ask servers to claim the rooms even if some shards failed, so that rooms in healthy shards do not wait.
        let freed = self.finish_of(&report.server.server_id).await;
        let (_, shards) = self.record_of(&report.server.server_id).await?;
        freed.and(self.in_shards(&shards, arguments!({ "op": "claim_round" })).await)
    }
}
