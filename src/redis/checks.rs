//! Checks what endangers data: at the start, and again for as long as the adapter is connected.
//!
//! An operator may change a setting at any time, and a new master has its own. A check only reports.

use std::{sync::Arc, time::Duration};

use tokio::{task::spawn_blocking, time::sleep};

use super::{
    core::Core,
    data_dir::DataDir,
    link::{permissions::missing_permissions, settings::Setting},
};
use crate::health::{ProblemGuard, ProblemKind};

/// Time between two checks in a fleet of up to [`SERVERS_PER_PERIOD`] servers, and while a problem is listed.
const PERIOD: Duration = Duration::from_secs(10);
/// In a larger fleet, about this many servers check in each period. All show what one of them finds.
const SERVERS_PER_PERIOD: u32 = 16;
/// Limit of the time between two checks.
const PAUSE_MAX: Duration = Duration::from_mins(10);

#[derive(Clone, Copy)]
pub(super) enum Subject {
    Setting(Setting),
    Permissions,
    DataDir,
}

impl Subject {
    fn problem_kind(self) -> Option<ProblemKind> {
        match self {
            Self::Setting(_) => Some(ProblemKind::UnsafeRedis),
            // Only a warning, since the application may never use the forbidden command.
            Self::Permissions => None,
            Self::DataDir => Some(ProblemKind::FaultyStorage),
        }
    }

    /// Fails with the reason if nothing could be found out.
    async fn flaw(self, core: Arc<Core>) -> Result<Option<String>, String> {
        let link = core.link().map_err(|error| error.to_string())?;
        match self {
            Self::Setting(setting) => setting.flaw(&link).await,
            Self::Permissions => missing_permissions(&core, &link).await,
            Self::DataDir => {
                let Some(check) = core.data_dir.as_ref().map(DataDir::check) else { return Ok(None) };
                spawn_blocking(check).await.map_err(|error| error.to_string())
            }
        }
    }
}

/// Logs each new flaw of one subject, and lists it until a check shows that it is gone.
pub(super) struct Check {
    core: Arc<Core>,
    subject: Subject,
    pub(super) flaw: Option<String>,
    listed: Option<ProblemGuard>,
    /// How many checks in a row had no result.
    failures: u32,
}

impl Check {
    pub(super) fn new(core: Arc<Core>, subject: Subject) -> Self {
        Self { core, subject, flaw: None, listed: None, failures: 0 }
    }

    pub(super) async fn run(mut self) -> Self {
        let found = self.subject.flaw(Arc::clone(&self.core)).await;
        self.failures = if found.is_ok() { 0 } else { self.failures.saturating_add(1) };
        match found {
            Ok(flaw) if flaw != self.flaw => {
                if let Some(flaw) = &flaw {
                    tracing::warn!("{flaw}");
                }
                if let Some(kind) = self.subject.problem_kind() {
                    self.core.health.update(&mut self.listed, kind, flaw.clone());
                }
                self.flaw = flaw;
            }
            Err(reason) if self.failures == 1 => tracing::warn!("{reason}"),
            _ => {}
        }
        self
    }

    /// Never returns.
    pub(super) async fn repeat(mut self) {
        loop {
            sleep(self.pause()).await;
            self = self.run().await;
        }
    }

    fn pause(&self) -> Duration {
        if self.listed.is_some() || matches!(self.subject, Subject::DataDir) {
            return PERIOD;
        }
        // Failures slow the checks down, since an ACL may forbid them.
        let periods = self.core.census().servers.div_ceil(SERVERS_PER_PERIOD).max(self.failures);
        (PERIOD * periods).clamp(PERIOD, PAUSE_MAX)
    }
}
