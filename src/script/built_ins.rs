//! Gives a script the same clock, time zone and locale on every node. `built_ins.js` has the functions.

use std::{
    env,
    sync::Arc,
    time::{Instant, SystemTime, UNIX_EPOCH},
};

use parking_lot::Mutex;
use rquickjs::{Function, Object};
use serde::{Deserialize, Serialize};

use super::warnings::Warning;
use crate::util::test_mode;

/// The methods of `Date` that show its time zone most plainly.
const LOCAL_METHODS: [&str; 4] = [".getHours(", ".setHours(", ".getDate(", ".getDay("];

/// The replacements that a script's text may need. Each takes memory in every room.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(super) struct BuiltIns {
    has_clock: bool,
    has_dates: bool,
    has_locales: bool,
    reads_local_time: bool,
}

/// What a snapshot keeps of `performance`, in milliseconds.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct SavedClock {
    /// Since 1970.
    origin: f64,
    /// The last result of `performance.now()`.
    last: f64,
}

/// The time since a room was created. It does not go back, even on a node whose own clock is behind.
#[derive(Debug)]
pub(super) struct Clock {
    started: Instant,
    /// The room's time at `started`.
    start_ms: f64,
    saved: Mutex<SavedClock>,
}

impl BuiltIns {
    pub(super) fn of(text: &str) -> Self {
        Self {
            has_clock: text.contains("performance"),
            has_dates: text.matches("Date").count() > text.matches("Date.now").count(),
            has_locales: text.contains("localeCompare") || text.contains("toLocale"),
            reads_local_time: LOCAL_METHODS.iter().any(|method| text.contains(method)),
        }
    }

    pub(super) fn clock(self, saved: Option<SavedClock>) -> Option<Arc<Clock>> {
        self.has_clock.then(|| Arc::new(Clock::start(saved, wall_ms())))
    }

    /// For an operator who has chosen a zone that the script does not get.
    pub(super) fn zone_warning(self) -> Option<Warning> {
        let zone =
            env::var("TZ").ok().filter(|zone| self.reads_local_time && !zone.is_empty() && !zone.contains("UTC"))?;
        let text = format!(
            "a script's Date is in UTC, and ignores TZ={zone}: add your zone's offset to the time, and unset TZ"
        );
        Some(Warning { topic: "TZ".to_owned(), text })
    }

    /// `module` imports `built_ins.js`.
    pub(super) fn install<'js>(
        self,
        clock: Option<Arc<Clock>>,
        module: impl Fn() -> rquickjs::Result<Object<'js>>,
    ) -> rquickjs::Result<()> {
        let function = |name| module()?.get::<_, Function>(name);
        if let Some(clock) = clock {
            let install = function("installClock")?;
            let origin = clock.saved().origin;
            install.call::<_, ()>((Function::new(install.ctx().clone(), move || clock.now())?, origin))?;
        }
        for (is_needed, name) in [(self.has_dates, "installUtc"), (self.has_locales, "refuseLocales")] {
            if is_needed {
                function(name)?.call::<_, ()>(())?;
            }
        }
        Ok(())
    }
}

impl Clock {
    fn start(saved: Option<SavedClock>, wall_ms: f64) -> Self {
        let SavedClock { origin, last } = saved.unwrap_or(SavedClock { origin: wall_ms, last: 0.0 });
        let origin = origin.min(wall_ms - last);
        Self { started: Instant::now(), start_ms: wall_ms - origin, saved: Mutex::new(SavedClock { origin, last }) }
    }

    pub(super) fn saved(&self) -> SavedClock {
        *self.saved.lock()
    }

    fn now(&self) -> f64 {
        let mut saved = self.saved.lock();
        let real = || self.started.elapsed().as_secs_f64().mul_add(1000.0, self.start_ms);
        saved.last = saved.last.max(test_mode::now_ms().map_or_else(real, |now| now - saved.origin));
        saved.last
    }
}

fn wall_ms() -> f64 {
    let real = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64() * 1000.0;
    test_mode::now_ms().unwrap_or_else(real)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_counts_an_outage_and_does_not_go_back_on_a_node_that_is_behind() {
        let saved = Some(SavedClock { origin: 1e12, last: 60_000.0 });
        for (wall_ms, least) in [(1e12 + 90_000.0, 90_000.0), (1e12 - 3_600_000.0, 60_000.0)] {
            let clock = Clock::start(saved, wall_ms);
            assert!((least..least + 30_000.0).contains(&clock.now()), "{clock:?}");
            assert!((clock.start_ms - least).abs() < 1.0, "it runs on at once: {clock:?}");
        }
    }
}
