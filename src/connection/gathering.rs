//! Lets the rooms of a tick slot share datagrams to a gateway.
//!
//! A write to a QUIC stream wakes the connection's task, which would run next and send one datagram for each room. If
//! the writer defers it (`util::lifo_slot`), it sends the frames of all ready rooms together. No buffer or timer holds
//! them, and if a hook blocks this thread, another one takes the task over.

use tokio::runtime::Handle;

tokio::task_local! {
    static IS_ALLOWED: bool;
}

/// Says whether what `send` sends may wait for the tasks that are ready. It never does on a single thread, where a slow
/// hook would hold it.
pub(crate) fn allow(is_allowed: bool, send: impl FnOnce()) {
    IS_ALLOWED.sync_scope(is_allowed && Handle::current().metrics().num_workers() > 1, send);
}

pub(crate) fn is_allowed() -> bool {
    IS_ALLOWED.try_with(|is_allowed| *is_allowed).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use tokio::runtime::Builder;

    use super::*;

    #[test]
    fn only_a_quick_group_on_several_threads_gathers() {
        for (is_quick_group, threads, gathers) in [(true, 2, true), (false, 2, false), (true, 1, false)] {
            Builder::new_multi_thread().worker_threads(threads).build().unwrap().block_on(async {
                allow(is_quick_group, || assert_eq!(is_allowed(), gathers));
                assert!(!is_allowed());
            });
        }
    }
}
