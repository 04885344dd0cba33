//! Lets concurrent calls of one operation in one shard share a script run.
//!
//! A batch is sent once the thread of its first call has run its other ready tasks. If a batch of its kind is
//! unanswered, it waits for the next reply instead. So batches grow as the server or Redis gets busier. `answer` in
//! `base.lua` runs them.

use std::{
    collections::HashMap,
    future::poll_fn,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::Poll,
    time::Duration,
};

use parking_lot::Mutex;
use redis::Value;
use tokio::{
    sync::{mpsc, oneshot},
    task::yield_now,
    time::timeout,
};

use super::{
    link::Link,
    scripts::{Script, encoded_call::EncodedCall},
};
use crate::{
    adapter::{AdapterError, AdapterResult},
    util::task::boxed,
};

/// The longest wait of a batch, so that a distant Redis costs no second round trip.
const WAIT_MAX: Duration = Duration::from_millis(5);
/// Maximum calls in a batch: heartbeats wait while it runs.
const CALLS_MAX: usize = 32;
/// Larger calls are sent alone.
const CALL_BYTES_MAX: usize = 8 * 1024;

/// A script's hash and a shard's key prefix.
type Kind = (String, String);
type Queues = Arc<Mutex<HashMap<Kind, Queue>>>;

#[derive(Default)]
pub(super) struct Batches {
    queues: Queues,
}

/// Exists while calls of its kind are unanswered.
#[derive(Default)]
struct Queue {
    unanswered: usize,
    next: Option<OpenBatch>,
}

/// A batch that still accepts calls. Dropping it sends the batch.
struct OpenBatch {
    calls: mpsc::Sender<Call>,
    _hold: oneshot::Sender<()>,
}

struct Call {
    encoded: EncodedCall,
    reply: oneshot::Sender<Reply>,
}

enum Reply {
    Final(AdapterResult<Value>),
    /// The script stopped at this call or before it. An earlier attempt, whose reply was lost, may have run it.
    SendAlone {
        encoded: EncodedCall,
        may_have_run: bool,
    },
}

/// Counts as unanswered until it is dropped, which sends the open batch of its kind.
struct Unanswered {
    queues: Queues,
    kind: Kind,
}

impl Batches {
    /// Runs one call of an operation. A call that is dropped is neither sent nor retried afterwards.
    pub(super) async fn call(
        &self,
        link: &Link,
        script: &Arc<Script>,
        base: &str,
        encoded: EncodedCall,
    ) -> AdapterResult<Value> {
        if encoded.bytes() > CALL_BYTES_MAX {
            return link.script(script, base, &encoded.alone()).await;
        }
        let (reply, receiver) = oneshot::channel();
        if let Some(_hold) = self.enter(link, script, base, Call { encoded, reply }) {
            yield_now().await;
        }
        match receiver.await.map_err(|_| AdapterError::Disconnected)? {
            Reply::Final(outcome) => outcome,
            Reply::SendAlone { encoded, may_have_run } => match link.script(script, base, &encoded.alone()).await {
                Err(error) if may_have_run => Err(AdapterError::Timeout(error.to_string())),
                outcome => outcome,
            },
        }
    }

    /// Adds a call to the open batch. If no earlier batch is unanswered, returns a guard for it to wait for.
    fn enter(&self, link: &Link, script: &Arc<Script>, base: &str, call: Call) -> Option<Unanswered> {
        let kind = (script.hash.clone(), base.to_owned());
        let mut queues = self.queues.lock();
        let queue = queues.entry(kind.clone()).or_default();
        let first = match &queue.next {
            Some(batch) => batch.calls.try_send(call).err()?.into_inner(),
            None => call,
        };
        let (calls, further) = mpsc::channel(CALLS_MAX - 1);
        let (hold, released) = oneshot::channel();
        let is_idle = queue.unanswered == 0;
        queue.unanswered += 1 + usize::from(is_idle);
        queue.next = Some(OpenBatch { calls, _hold: hold });
        drop(queues);
        let guard = || Unanswered { queues: Arc::clone(&self.queues), kind: kind.clone() };
        let link = link.clone();
        let script = Arc::clone(script);
        let unanswered = guard();
        link.runtime().spawn(boxed(async move {
            let _ = timeout(WAIT_MAX, released).await;
            send(&link, &script, unanswered, collect(first, further).await).await;
        }));
        is_idle.then(guard)
    }
}

impl Drop for Unanswered {
    fn drop(&mut self) {
        let mut queues = self.queues.lock();
        let Some(queue) = queues.get_mut(&self.kind) else { return };
        queue.unanswered -= 1;
        queue.next = None;
        if queue.unanswered == 0 {
            queues.remove(&self.kind);
        }
    }
}

/// Closes a batch, and returns the calls whose callers still wait.
async fn collect(first: Call, mut further: mpsc::Receiver<Call>) -> Vec<Call> {
    let mut calls = vec![first];
    further.close();
    while let Some(call) = further.recv().await {
        calls.push(call);
    }
    calls.retain(|call| !call.reply.is_closed());
    calls
}

async fn send(link: &Link, script: &Script, unanswered: Unanswered, calls: Vec<Call>) {
    let args = EncodedCall::together(&calls.iter().map(|call| &call.encoded).collect::<Vec<_>>());
    let calls = Mutex::new(calls);
    let may_have_run = AtomicBool::new(false);
    let has_dropped_call = AtomicBool::new(false);
    // The retry of a dropped call could overwrite what its caller has written since.
    let may_retry = |is_unknown| {
        let is_dropped = calls.lock().iter().any(|call| call.reply.is_closed());
        may_have_run.store(is_unknown, Ordering::Relaxed);
        has_dropped_call.store(is_dropped, Ordering::Relaxed);
        !is_dropped
    };
    let all_dropped = poll_fn(|context| {
        let is_over = calls.lock().iter_mut().all(|call| call.reply.poll_closed(context).is_ready());
        if is_over { Poll::Ready(()) } else { Poll::Pending }
    });
    let outcome = tokio::select! {
        biased;
        () = all_dropped => return,
        outcome = link.script_while(script, &unanswered.kind.1, &args, &may_retry) => outcome,
    };
    drop(unanswered);
    let calls = calls.into_inner();
    let outcomes = match outcome {
        Ok(Value::Array(replies)) if calls.len() > 1 => replies.into_iter().map(Ok).collect(),
        Err(_) if has_dropped_call.into_inner() => Vec::new(),
        outcome => vec![outcome; calls.len()],
    };
    let mut outcomes = outcomes.into_iter();
    let may_have_run = may_have_run.into_inner();
    for Call { encoded, reply } in calls {
        let _ = reply.send(outcomes.next().map_or(Reply::SendAlone { encoded, may_have_run }, Reply::Final));
    }
}
