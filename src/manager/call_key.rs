//! The idempotency key of a call that several servers may attempt.
//!
//! Before an attempt changes anything, it stores its plan under the key. The first write wins, so all attempts take the
//! same repeatable steps, and none waits for a server that has died. The result is stored last.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::{
    adapter::AdapterError,
    manager::DistributedRoomManager,
    registry::{KeyEntry, Rejection},
    util::log_limit::log_limited,
};

pub(crate) struct CallKey {
    hash: String,
    /// The hash of what the call asks for; empty if no other call can have its key.
    fingerprint: String,
}

/// What an attempt finds under its key.
pub(crate) enum Begun<P, R> {
    /// The plan of the first attempt.
    Planned(P),
    Finished(R),
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum KeyError {
    #[error("there is no space for more idempotency keys")]
    Full,
    #[error("this Idempotency-Key was used for another call: give each call its own")]
    OtherCall,
    #[error("the record of this Idempotency-Key cannot be read")]
    Damaged,
    #[error(transparent)]
    Backend(#[from] AdapterError),
}

impl CallKey {
    pub(crate) fn new(key: &[u8], content: Option<&str>) -> Self {
        Self { hash: hash(key), fingerprint: content.map_or_default(|content| hash(content.as_bytes())) }
    }
}

impl DistributedRoomManager {
    pub(crate) async fn begin_call<P: Serialize + DeserializeOwned, R: DeserializeOwned>(
        &self,
        key: &CallKey,
        plan: P,
    ) -> Result<Begun<P, R>, KeyError> {
        let (is_final, stored) = self.store_key(key, false, json!(plan)).await?;
        if is_final { decode(stored).map(Begun::Finished) } else { decode(stored).map(Begun::Planned) }
    }

    /// Stores a call's result, and returns the one that was stored first.
    pub(crate) async fn finish_call<R: Serialize + DeserializeOwned>(
        &self,
        key: &CallKey,
        result: R,
    ) -> Result<R, KeyError> {
        decode(self.store_key(key, true, json!(result)).await?.1)
    }

    async fn store_key(&self, key: &CallKey, is_final: bool, content: Value) -> Result<(bool, Value), KeyError> {
        let entry = KeyEntry { is_final, text: json!((&key.fingerprint, content)).to_string().into() };
        let stored = self.adapter().store_key(&key.hash, entry).await.map_err(|error| match error {
            AdapterError::Rejected(Rejection::StoreFull) => {
                log_limited!(error, "calls of the backend are refused, and requests of scripts wait: their idempotency keys need a larger quota");
                KeyError::Full
            }
            error => error.into(),
        })?;
        let (fingerprint, content): (String, _) = decode(serde_json::from_str(&stored.text).unwrap_or_default())?;
        if fingerprint == key.fingerprint { Ok((stored.is_final, content)) } else { Err(KeyError::OtherCall) }
    }
}

fn hash(bytes: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(Sha256::digest(bytes))
}

fn decode<T: DeserializeOwned>(stored: Value) -> Result<T, KeyError> {
    serde_json::from_value(stored).map_err(|_| KeyError::Damaged)
}
