//! Lets a drain's rooms keep running while their target is busy with its first slow restore of their script.
//!
//! A release that loops there computes for seconds before it gives the room back. Beside many other restores, that
//! would outlast the move's deadline.

use std::{collections::BTreeMap, pin::pin};

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::model::{RoomType, ServerId};

pub(super) type TypeOnTarget = (RoomType, ServerId);

#[derive(Debug, Default)]
pub(super) struct FirstRestores(watch::Sender<BTreeMap<TypeOnTarget, State>>);

#[derive(Debug, PartialEq, Eq)]
enum State {
    Running,
    Ended,
}

impl FirstRestores {
    pub(super) fn is_running(&self, key: &TypeOnTarget) -> bool {
        self.0.borrow().get(key) == Some(&State::Running)
    }

    pub(super) async fn wait_while_running(&self, key: &TypeOnTarget) {
        drop(self.0.subscribe().wait_for(|states| states.get(key) != Some(&State::Running)).await);
    }

    /// Runs a move. Others wait only from its `restoring` on, since it may be stuck on this server until then.
    pub(super) async fn follow<T>(
        &self,
        key: TypeOnTarget,
        restoring: &CancellationToken,
        moving: impl Future<Output = T>,
    ) -> T {
        let mut moving = pin!(moving);
        // A quick restore proves nothing: a release may loop in some rooms only.
        if let Some(outcome) = restoring.run_until_cancelled(&mut moving).await {
            return outcome;
        }
        self.0.send_modify(|states| _ = states.entry(key.clone()).or_insert(State::Running));
        let outcome = moving.await;
        self.0.send_modify(|states| _ = states.insert(key, State::Ended));
        outcome
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::sync::oneshot;

    use super::*;

    #[test]
    fn only_rooms_of_that_type_and_target_wait_and_only_during_the_first_slow_restore() {
        let key = |room_type, target| (RoomType::new(room_type).unwrap(), ServerId::new(target).unwrap());
        let restores = FirstRestores::default();
        let waits = |room_type, target| restores.wait_while_running(&key(room_type, target)).now_or_never().is_none();
        restores.follow(key("game", "s1"), &CancellationToken::new(), async {}).now_or_never().unwrap();
        for is_first in [true, false] {
            let restoring = CancellationToken::new();
            let (end, ended) = oneshot::channel();
            let mut moving = pin!(restores.follow(key("game", "s1"), &restoring, ended));
            assert!((&mut moving).now_or_never().is_none() && !waits("game", "s1"));

            restoring.cancel();
            assert!((&mut moving).now_or_never().is_none());
            assert_eq!([waits("game", "s1"), waits("game", "s2"), waits("chat", "s1")], [is_first, false, false]);

            end.send(()).unwrap();
            assert!(moving.now_or_never().is_some() && !waits("game", "s1"));
        }
    }
}
