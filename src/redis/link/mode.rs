//! Detects whether a URL points to a standalone server, a cluster node or a Sentinel.

use std::collections::HashMap;

use redis::{Cmd, FromRedisValue, RedisConnectionInfo, Value, aio::MultiplexedConnection};

use super::{access::Access, failure::Failure};

/// Whether the server is a Redis Cluster node. Returns `false` if the mode is unknown, and an error for a Sentinel.
pub(super) async fn is_cluster_node(connection: &mut MultiplexedConnection) -> Result<bool, Failure> {
    let info: String = ask(connection, redis::cmd("INFO").arg("cluster")).await?;
    if info.contains("cluster_enabled:") {
        return Ok(info.contains("cluster_enabled:1"));
    }
    // Fall back to `HELLO`, which an ACL cannot forbid, unlike `INFO`.
    let hello: HashMap<String, Value> = ask(connection, &redis::cmd("HELLO")).await?;
    let mode = hello.get("mode").and_then(|mode| String::from_redis_value_ref(mode).ok()).unwrap_or_default();
    if mode == "sentinel" {
        let problem = "the Redis URL is that of a Sentinel: append ?sentinel_master=NAME with the name of its master";
        return Err(Failure::denied(problem.to_owned()));
    }
    Ok(mode == "cluster")
}

/// Fails with a clear error if the first URL points to a Sentinel that has no password. Logging in to such a Sentinel
/// gives a misleading "wrong password" error.
pub(super) async fn reject_sentinel(access: &Access) -> Result<(), Failure> {
    let anonymous = access.node(0).set_redis_settings(RedisConnectionInfo::default());
    let Ok(mut connection) = access.connect(anonymous).await else { return Ok(()) };
    is_cluster_node(&mut connection).await.err().filter(Failure::is_denied).map_or(Ok(()), Err)
}

/// Sends `command` and returns the reply, or `T::default()` if the server rejects the command.
async fn ask<T: FromRedisValue + Default>(connection: &mut MultiplexedConnection, command: &Cmd) -> Result<T, Failure> {
    match command.query_async(connection).await {
        Err(error) if error.is_io_error() => Err(Failure::of_connecting(&error)),
        reply => Ok(reply.unwrap_or_default()),
    }
}
