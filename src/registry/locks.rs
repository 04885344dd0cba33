//! Locks with a TTL and monotonically increasing fencing tokens.

use super::{
    Registry, Rejection, Reply,
    effects::{Effects, Outcome},
    limits,
    records::LockRecord,
};
use crate::model::LockToken;

impl Registry {
    pub(super) fn acquire_lock(&mut self, effects: &mut Effects, key: &str, ttl_ms: u64) -> Outcome {
        limits::lock_key(key)?;
        limits::lock_ttl(ttl_ms)?;
        if self.locks.get(key).is_some_and(|lock| lock.deadline_ms > effects.now_ms) {
            return Err(Rejection::LockHeld.into());
        }
        let token = LockToken(effects.index);
        let deadline_ms = effects.now_ms.saturating_add(ttl_ms);
        self.swap_lock(effects, key, Some(LockRecord { token, deadline_ms }));
        Ok(Reply::Lock(token))
    }

    pub(super) fn release_lock(&mut self, effects: &mut Effects, key: &str, token: LockToken) -> Outcome {
        self.check_token(effects, key, token)?;
        self.swap_lock(effects, key, None);
        Ok(Reply::Done)
    }

    pub(super) fn extend_lock(&mut self, effects: &mut Effects, key: &str, token: LockToken, ttl_ms: u64) -> Outcome {
        limits::lock_ttl(ttl_ms)?;
        self.check_token(effects, key, token)?;
        let deadline_ms = effects.now_ms.saturating_add(ttl_ms);
        self.swap_lock(effects, key, Some(LockRecord { token, deadline_ms }));
        Ok(Reply::Done)
    }

    fn check_token(&self, effects: &Effects, key: &str, token: LockToken) -> Result<(), Rejection> {
        match self.locks.get(key) {
            Some(lock) if lock.token == token && lock.deadline_ms > effects.now_ms => Ok(()),
            _ => Err(Rejection::LockNotHeld),
        }
    }
}
