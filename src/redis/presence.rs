//! Checks whether Redis holds a registry. Unlike `connect`, this does not create one.

use redis::Value;

use super::{RedisOptions, keys::shard_count_key, link::Link};
use crate::adapter::AdapterResult;

/// Whether an adapter has ever connected with this prefix.
pub(crate) async fn registry_exists(options: &RedisOptions) -> AdapterResult<bool> {
    let key = shard_count_key(&options.prefix);
    Ok(Link::open(options).await?.query(redis::cmd("GET").arg(key)).await? != Value::Nil)
}
