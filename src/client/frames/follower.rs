//! Connects a seat with a prediction or an interpolation, whatever the type of its value.

use std::sync::Weak;

use parking_lot::Mutex;

use crate::client::steps::timeline::{Follow, Tick};

/// [`Follow`], for a value that is picked from a `Source`.
pub(super) trait Follower<Source>: Send + Sync {
    /// Whether the follower was stopped, or the game has dropped it.
    fn is_stopped(&self) -> bool;
    fn on_tick(&self, tick: &Tick);
    fn needs_state(&self, later: &[Tick]) -> bool;
    fn on_state(&self, source: &Source, tick: Option<&Tick>);
}

pub(super) struct Picker<R, T> {
    pub(super) read: R,
    pub(super) target: Weak<Mutex<dyn Follow<T>>>,
}

impl<Source, R: Fn(&Source) -> Option<T> + Send + Sync, T> Follower<Source> for Picker<R, T> {
    fn is_stopped(&self) -> bool {
        self.target.upgrade().is_none_or(|target| target.lock().is_stopped())
    }

    fn on_tick(&self, tick: &Tick) {
        if let Some(target) = self.target.upgrade() {
            target.lock().on_tick(tick);
        }
    }

    fn needs_state(&self, later: &[Tick]) -> bool {
        self.target.upgrade().is_some_and(|target| target.lock().needs_state(later))
    }

    fn on_state(&self, source: &Source, tick: Option<&Tick>) {
        if let Some(target) = self.target.upgrade() {
            target.lock().on_state(&|| (self.read)(source), tick);
        }
    }
}
