//! Waits for the replicas of one master of a Redis Cluster.

use std::time::Duration;

use redis::{Cmd, ErrorKind, RedisResult, Value, aio::MultiplexedConnection, cluster_routing::Slot};

use super::router::Router;
use crate::clock::millis;

/// Sends `write` to the master of `key`, and returns its reply once all replicas have it: any of them could be promoted.
pub(super) async fn write_and_wait(router: &Router, key: &str, write: &Cmd, patience: Duration) -> RedisResult<u64> {
    let slot = Slot::for_key(key);
    let master = router.master(slot)?;
    // `WAIT` blocks its connection, and covers no write that came by another.
    let mut connection = master.take_spare().await?;
    let mut second = connection.clone();
    let mut third = connection.clone();
    let (reply, listed, online) = tokio::join!(
        write.query_async(&mut connection),
        listed_replicas(&mut second, slot),
        online_replicas(&mut third)
    );
    let reply = reply?;
    let replicas = listed?.max(online);
    let confirmed: usize = match replicas {
        0 => 0,
        _ => redis::cmd("WAIT").arg(replicas).arg(millis(patience).max(1)).query_async(&mut connection).await?,
    };
    master.return_spare(connection);
    if confirmed < replicas {
        let problem = format!("{confirmed} of the {replicas} replicas of {} have answered in time", master.address);
        return Err((ErrorKind::Client, "a write is not replicated", problem).into());
    }
    Ok(reply)
}

/// Counts the replicas that the cluster does not consider failed, even if their link to the master is down.
async fn listed_replicas(master: &mut MultiplexedConnection, slot: Slot) -> RedisResult<usize> {
    let ranges: Vec<Vec<Value>> = redis::cmd("CLUSTER").arg("SLOTS").query_async(master).await?;
    let replicas_of_slot = |range: &Vec<Value>| {
        let [Value::Int(first), Value::Int(last), _master, replicas @ ..] = &range[..] else { return None };
        let mut numbers = u16::try_from(*first).ok()?..=u16::try_from(*last).ok()?;
        numbers.any(|number| Slot::new(number) == Some(slot)).then_some(replicas.len())
    };
    Ok(ranges.iter().find_map(replicas_of_slot).unwrap_or(0))
}

/// The cluster lists a new replica only some seconds after its first write. Returns 0 if the ACL forbids `INFO`.
async fn online_replicas(master: &mut MultiplexedConnection) -> usize {
    let info: String = redis::cmd("INFO").arg("replication").query_async(master).await.unwrap_or_default();
    info.matches("state=online").count()
}
