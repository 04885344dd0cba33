//! Acquires, releases and extends locks, each in a slot of its own.

use std::time::Duration;

use super::{
    core::Core,
    keys::lock_base,
    scripts::{
        self, Script,
        answer::Answer,
        arguments::{Arguments, arguments, call_name, number, time},
    },
};
use crate::{
    adapter::{AdapterError, AdapterResult, HeldLock},
    clock::millis,
    model::LockToken,
    registry::{Rejection, limits},
};

impl Core {
    pub(super) async fn acquire_lock(&self, key: &str, ttl: Duration) -> AdapterResult<Option<LockToken>> {
        limits::lock_key(key)?;
        limits::lock_ttl(millis(ttl))?;
        let call = arguments!({ "op": "acquire", "by": call_name(), "ttl_ms": time(millis(ttl)) });
        match self.change_lock(&scripts::NEW_LOCK, key, &call, ttl).await {
            Ok(mut answer) => Ok(Some(LockToken(answer.number()?))),
            Err(AdapterError::Rejected(Rejection::LockHeld)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(super) async fn lock_holder(&self, key: &str) -> AdapterResult<Option<HeldLock>> {
        limits::lock_key(key)?;
        let mut answer = self.lock_call(&scripts::LOCKS, key, &arguments!({ "op": "holder" })).await?;
        let token: u64 = answer.number()?;
        let left = Duration::from_millis(answer.number()?);
        Ok((token > 0).then_some(HeldLock { token: LockToken(token), left }))
    }

    pub(super) async fn release_lock(&self, key: &str, token: LockToken) -> AdapterResult<bool> {
        let call = arguments!({ "op": "release", "by": call_name(), "token": number(token.0) });
        still_held(self.change_lock(&scripts::LOCKS, key, &call, Duration::ZERO).await)
    }

    pub(super) async fn extend_lock(&self, key: &str, token: LockToken, ttl: Duration) -> AdapterResult<bool> {
        limits::lock_ttl(millis(ttl))?;
        let call = arguments!({ "op": "extend", "token": number(token.0), "ttl_ms": time(millis(ttl)) });
        still_held(self.change_lock(&scripts::LOCKS, key, &call, ttl).await)
    }

    async fn change_lock(&self, script: &Script, key: &str, call: &Arguments, ttl: Duration) -> AdapterResult<Answer> {
        let base = lock_base(&self.options.prefix, key);
        let _swept = self.unlisted.after_write(&base, millis(ttl).saturating_add(scripts::FENCE_MS));
        self.lock_call(script, key, call).await
    }

    async fn lock_call(&self, script: &Script, key: &str, call: &Arguments) -> AdapterResult<Answer> {
        self.call(script, &lock_base(&self.options.prefix, key), call, &[]).await?.done("a lock's script")
    }
}

fn still_held(outcome: AdapterResult<Answer>) -> AdapterResult<bool> {
    match outcome {
        Ok(_) => Ok(true),
        Err(AdapterError::Rejected(Rejection::LockNotHeld)) => Ok(false),
        Err(error) => Err(error),
    }
}
