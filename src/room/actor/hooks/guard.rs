//! Calls a game's hooks: turns their panics and timeouts into errors, and reports those that take long.

use std::{
    any::Any,
    future::poll_fn,
    panic::AssertUnwindSafe,
    pin::Pin,
    task::Poll,
    time::{Duration, Instant},
};

use futures_util::FutureExt;
use tokio::time::timeout;

use crate::{
    model::RoomType,
    room::{
        RoomError,
        faults::watchdog::{SLOW, current_room, in_hook},
    },
    util::log_limit::{LineLimit, PAUSE},
};

/// A room type and hook name, for logs and metrics.
#[derive(Debug, Clone, Copy)]
pub(crate) struct HookOf<'a>(pub(crate) &'a RoomType, pub(crate) &'static str);

/// Awaits a hook for at most `limit`; a panic becomes [`RoomError::Panicked`].
pub(super) async fn guard<T>(
    name: HookOf<'_>,
    limit: Duration,
    mut hook: Pin<Box<dyn Future<Output = Result<T, RoomError>> + Send + '_>>,
) -> Result<T, RoomError> {
    let mut time = HookTime::begin(name);
    let hook = poll_fn(move |context| in_hook(name.1, || hook.poll_unpin(context)));
    let mut hook = AssertUnwindSafe(hook).catch_unwind();
    // Most hooks return at once, and need no timer.
    let outcome = if let Poll::Ready(outcome) = poll_fn(|context| Poll::Ready(hook.poll_unpin(context))).await {
        outcome
    } else {
        time.computed = Some(time.begun.elapsed());
        let measured = poll_fn(|context| {
            let polled = Instant::now();
            let progress = hook.poll_unpin(context);
            time.computed = time.computed.map(|computed| computed + polled.elapsed());
            progress
        });
        let late = |_| RoomError::TimedOut { hook: name.1, seconds: limit.as_secs() };
        Box::pin(timeout(limit, measured)).await.map_err(late)?
    };
    outcome.unwrap_or_else(|panic| Err(panicked(&*panic)))
}

/// Calls synchronous game code and catches its panics.
pub(crate) fn guard_call<T>(name: HookOf<'_>, call: impl FnOnce() -> T) -> Result<T, RoomError> {
    let _time = HookTime::begin(name);
    std::panic::catch_unwind(AssertUnwindSafe(|| in_hook(name.1, call))).map_err(|panic| panicked(&*panic))
}

/// Times one hook call. Reports on drop, so that hooks that time out are included.
struct HookTime<'a> {
    name: HookOf<'a>,
    begun: Instant,
    /// Time spent polling the hook; `None` if it completed on the first poll.
    computed: Option<Duration>,
}

impl<'a> HookTime<'a> {
    fn begin(name: HookOf<'a>) -> Self {
        Self { name, begun: Instant::now(), computed: None }
    }
}

impl Drop for HookTime<'_> {
    fn drop(&mut self) {
        static LIMIT: LineLimit = LineLimit::every(PAUSE);
        let took = self.begun.elapsed();
        if took <= SLOW {
            return;
        }
        let HookOf(room_type, hook) = self.name;
        metrics::counter!("roomraft_slow_hooks_total", "room_type" => room_type.to_string(), "hook" => hook)
            .increment(1);
        if let Some(left_out) = LIMIT.admit(Instant::now()) {
            let ms = crate::clock::millis(took);
            let computing_ms = crate::clock::millis(self.computed.unwrap_or(took));
            let room = current_room().map(tracing::field::display);
            tracing::warn!(room, %room_type, hook, ms, computing_ms, left_out, "a hook took long, or the machine is too busy: its room did nothing else meanwhile");
        }
    }
}

pub(crate) fn panicked(panic: &(dyn Any + Send)) -> RoomError {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
    RoomError::Panicked(text.unwrap_or_else(|| "without a message".to_owned()))
}
