//! A workload in which all servers compete for a few locks.

use std::{sync::Arc, time::Duration};

use rand::{RngExt, rngs::StdRng};
use roomraft::adapter::DistributedAdapter;
use tokio::time::sleep;

use crate::server::Server;

const KEYS: [&str; 2] = ["left", "right"];

/// Takes locks for as long as the server runs.
pub(crate) async fn run(server: Arc<Server>, mut dice: StdRng) {
    loop {
        sleep(Duration::from_millis(dice.random_range(20..150))).await;
        let key = KEYS[dice.random_range(0..KEYS.len())];
        let ttl_ms = dice.random_range(200..3_000);
        let asked_ms = server.world.now_ms();
        let Ok(answer) = server.adapter.acquire_lock(key, Duration::from_millis(ttl_ms)).await else { continue };
        server.note_lock_answer();
        let Some(token) = answer else { continue };
        server.note_lock();
        server.world.trace("lock", &[server.node as u64, token.0]);
        server.world.check(|rules, now| rules.locks.granted(key, token.0, server.node, asked_ms, ttl_ms, now));
        // Randomly let the lock expire, extend it or release it.
        let choice = dice.random_range(0..4);
        if choice < 2 {
            continue;
        }
        sleep(Duration::from_millis(dice.random_range(0..ttl_ms))).await;
        let asked_ms = server.world.now_ms();
        let mut until_ms = 0;
        server.world.check(|rules, _| {
            until_ms = rules.locks.changes(key, token.0);
            Ok(())
        });
        let ttl = Duration::from_millis(ttl_ms);
        let changed = if choice == 2 {
            server.adapter.release_lock(key, token).await
        } else {
            server.adapter.extend_lock(key, token, ttl).await
        };
        // After an error, let the lock expire.
        let Ok(had_it) = changed else { continue };
        server.world.check(|rules, now_ms| {
            if !had_it && now_ms < until_ms {
                return Err(format!("s{} has lost the lock {key} (token {token}), which it was given", server.node));
            }
            if had_it && choice != 2 {
                rules.locks.extended(key, token.0, asked_ms, ttl_ms);
            }
            Ok(())
        });
    }
}
