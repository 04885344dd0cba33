//! Lists keys that no index has.

use std::collections::BTreeSet;

use redis::{Cmd, Value};

use super::{Link, failure::Failure};
use crate::adapter::{AdapterError, AdapterResult};

/// How many keys one command looks at.
const PAGE: u32 = 1000;

impl Link {
    /// Lists the keys that begin with `prefix` and end with `suffix`. Takes time in proportion to all keys of the database.
    pub(in crate::redis) async fn scan(&self, prefix: &str, suffix: &str) -> AdapterResult<BTreeSet<String>> {
        let literal = |text: &str| text.chars().flat_map(|letter| ['\\', letter]).collect::<String>();
        let pattern = format!("{}*{}", literal(prefix), literal(suffix));
        let mut keys = BTreeSet::new();
        // Connects, so that a cluster's router is there.
        self.query(&redis::cmd("PING")).await?;
        let masters = match self.inner.calls.router() {
            Some(router) => router.masters().into_iter().map(Some).collect(),
            None if self.inner.access.is_cluster() => return Err(Failure::no_connection().into_error(false)),
            None => vec![None],
        };
        for master in masters {
            let mut cursor = 0;
            loop {
                let command = page(cursor, &pattern);
                let reply = match &master {
                    None => self.query(&command).await?,
                    Some(master) => {
                        let reply = self.inner.access.in_time(master.send(&command, false)).await;
                        reply.map_err(|error| Failure::of(&error).into_error(false))?
                    }
                };
                let (next, found) = parse(reply)?;
                keys.extend(found);
                cursor = next;
                if cursor == 0 {
                    break;
                }
            }
        }
        Ok(keys)
    }
}

fn page(cursor: u64, pattern: &str) -> Cmd {
    let mut command = redis::cmd("SCAN");
    command.arg(cursor).arg("MATCH").arg(pattern).arg("COUNT").arg(PAGE);
    command
}

fn parse(reply: Value) -> AdapterResult<(u64, Vec<String>)> {
    redis::from_redis_value(reply).map_err(|error| AdapterError::Damaged(format!("the reply to SCAN: {error}")))
}
