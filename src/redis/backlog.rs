//! The backlog of the games' services, which has one slot of its own.
//!
//! The calls of a room's end must be written together with its removal, and so in its shard. They wait in that shard's
//! *outbox* until the caller has forwarded them. If it fails to, a maintenance tick does.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    core::Core,
    keys::{ShardName, backlog_base},
    scripts::{
        self,
        answer::{Answer, Fields, field, parsed},
        arguments::{Arguments, arguments, number, time},
        records,
    },
};
use crate::{
    adapter::{AdapterError, AdapterResult},
    model::RoomId,
    registry::{
        BacklogSummary, CALL_PAGE, CallChange, CallContent, CallPlaces, CallUpdate, EARLY_SCAN_MAX, ServiceCall,
        StoredCall,
    },
    util::{gather::Gather, log_limit::log_limited},
};

/// An entry of a shard's outbox.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum OutboxEntry {
    Calls(Vec<StoredCall>),
    /// Written by `dispose` in `ownership.lua`.
    Ended {
        service: RoomId,
        room: Fields,
        reason: String,
        at: u64,
    },
}

impl Core {
    pub(super) async fn add_to_backlog(&self, calls: &[StoredCall]) -> AdapterResult<()> {
        let calls = calls.iter().map(new_call).collect::<AdapterResult<Vec<_>>>()?;
        self.backlog_call(arguments!({ "op": "add", "calls": calls })).await.map(drop)
    }

    pub(super) async fn claim_from_backlog(
        &self,
        service: &RoomId,
        places: CallPlaces,
    ) -> AdapterResult<Vec<StoredCall>> {
        let call = arguments!({ "op": "claim", "service": service, "places": places, "scan_max": EARLY_SCAN_MAX });
        stored_calls(&mut self.backlog_call(call).await?)
    }

    pub(super) async fn list_backlog(
        &self,
        service: &RoomId,
        failed: bool,
        limit: u32,
    ) -> AdapterResult<Vec<StoredCall>> {
        let call = arguments!({ "op": "list", "service": service, "state": state(failed), "limit": limit });
        stored_calls(&mut self.backlog_call(call).await?)
    }

    pub(super) async fn scan_backlog(
        &self,
        service: &RoomId,
        failed: bool,
        cursor: &str,
    ) -> AdapterResult<(Vec<StoredCall>, Option<String>)> {
        let (due_ms, id) = cursor.split_once('.').unwrap_or_default();
        let state = state(failed);
        let due_ms = due_ms.parse::<u64>().unwrap_or(0).to_string();
        let call = arguments!({ "op": "scan", "service": service, "state": state, "due": due_ms, "id": id, "limit": CALL_PAGE });
        let mut answer = self.backlog_call(call).await?;
        Ok((stored_calls(&mut answer)?, Some(answer.text()?).filter(|next| !next.is_empty())))
    }

    pub(super) async fn update_backlog(&self, service: &RoomId, updates: &[CallUpdate]) -> AdapterResult<()> {
        let updates: Vec<Value> = updates.iter().map(update).collect();
        self.backlog_call(arguments!({ "op": "update", "service": service, "updates": updates })).await.map(drop)
    }

    pub(super) async fn backlog_summaries(&self) -> AdapterResult<BTreeMap<RoomId, BacklogSummary>> {
        let mut answer = self.backlog_call(arguments!({ "op": "summaries" })).await?;
        Ok(answer.list()?.each(|all| summary(all.list()?))?.into_iter().gather())
    }

    /// Moves entries from a shard's outbox to the backlog. After a failure, a later tick gets them again.
    pub(super) async fn forward_outbox(&self, shard: &ShardName, entries: Vec<String>) {
        let read = |entry: String| readable(calls_in(&entry)).map(|calls| (entry, calls));
        let (entries, calls): (Vec<_>, Vec<_>) = entries.into_iter().filter_map(read).unzip();
        if entries.is_empty() {
            return;
        }
        let forward = async {
            self.add_to_backlog(&calls.concat()).await?;
            self.shard_plain(&scripts::READS, shard, arguments!({ "op": "forwarded", "entries": entries })).await
        };
        if let Err(error) = forward.await {
            tracing::debug!(%shard, %error, "requests to services stay in their shard for now");
        }
    }

    async fn backlog_call(&self, call: Arguments) -> AdapterResult<Answer> {
        self.call(&scripts::BACKLOG, &backlog_base(&self.options.prefix), &call, &[])
            .await?
            .done("the backlog's script")
    }
}

fn stored_calls(answer: &mut Answer) -> AdapterResult<Vec<StoredCall>> {
    Ok(answer.list()?.each(Answer::fields)?.iter().map(stored_call).filter_map(readable).collect())
}

/// Skips what cannot be read, so that the rest of its batch goes on.
fn readable<T>(read: AdapterResult<T>) -> Option<T> {
    read.inspect_err(|error| log_limited!(error, %error, "a request to a service cannot be read")).ok()
}

fn from_json<'a, T: Deserialize<'a>>(text: &'a str) -> AdapterResult<T> {
    serde_json::from_str(text).map_err(|error| AdapterError::Damaged(error.to_string()))
}

fn calls_in(entry: &str) -> AdapterResult<Vec<StoredCall>> {
    Ok(match from_json(entry)? {
        OutboxEntry::Calls(calls) => calls,
        OutboxEntry::Ended { room, .. } if records::details(&room)?.is_unused => Vec::new(),
        OutboxEntry::Ended { service, room, reason, at } => {
            let call = ServiceCall::of_end(service, &records::room(&room)?, &reason, at);
            call.map(|call| StoredCall::new(call, None)).into_iter().collect()
        }
    })
}

fn state(has_failed: bool) -> &'static str {
    if has_failed { "failed" } else { "waiting" }
}

fn new_call(
    StoredCall { call, reply_to, attempts, unfinished, error, has_failed }: &StoredCall,
) -> AdapterResult<Value> {
    let fields = json!({
        "json": records::json_text(call)?,
        "service": call.service,
        "bytes": number(call.bytes()),
        "reply_to": reply_to.as_ref().map_or_default(ToString::to_string),
        "attempts": attempts.to_string(),
        "unfinished": unfinished.to_string(),
        "error": error,
    });
    let is_end = matches!(call.content, CallContent::RoomEnded(..));
    Ok(json!({ "id": call.id, "state": state(*has_failed), "is_end": is_end, "fields": fields }))
}

fn stored_call(fields: &Fields) -> AdapterResult<StoredCall> {
    Ok(StoredCall {
        call: from_json(field(fields, "json")?)?,
        reply_to: field(fields, "reply_to")?.parse().ok(),
        attempts: parsed(fields, "attempts")?,
        unfinished: parsed(fields, "unfinished")?,
        error: parsed(fields, "error")?,
        has_failed: field(fields, "state")? == state(true),
    })
}

fn update(CallUpdate { id, attempts, change }: &CallUpdate) -> Value {
    let (has_failed, pause_ms, error) = match change {
        CallChange::Remove => return json!({ "id": id }),
        CallChange::Renew(pause_ms) => {
            return json!({ "id": id, "attempts": attempts, "state": state(false), "pause_ms": time(*pause_ms) });
        }
        CallChange::Postpone(pause_ms, error) => (false, time(*pause_ms), error),
        CallChange::Fail(error) => (true, 0, error),
    };
    json!({ "id": id, "attempts": attempts, "state": state(has_failed), "pause_ms": pause_ms, "error": error })
}

fn summary(mut answer: Answer) -> AdapterResult<(RoomId, BacklogSummary)> {
    let service = RoomId::new(answer.text()?)?;
    let summary = BacklogSummary {
        waiting: answer.number()?,
        failed: answer.number()?,
        bytes: answer.number()?,
        is_full: answer.text()? == "1",
        is_due: answer.text()? == "1",
        overdue_ms: answer.number()?,
        postponed_ms: answer.number()?,
    };
    Ok((service, summary))
}
