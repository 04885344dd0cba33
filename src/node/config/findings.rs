//! Collects configuration problems found before logging is initialized.

use super::{Backend, ConfigError, NodeArguments, SettingFlaw, environment::ignored_variables, split};
use crate::certificate::CertificateFile;

/// Configuration problems that a node reports at startup.
#[derive(Debug, Clone, Default)]
pub(crate) struct Findings {
    pub(crate) warnings: Vec<String>,
    /// Suspicious settings. Some prevent a new node from starting; the rest are logged as warnings.
    pub(crate) flaws: Vec<SettingFlaw>,
    /// Certificates to monitor for expiry.
    pub(crate) redis_certificates: Vec<CertificateFile>,
}

impl Findings {
    /// Collects the problems in the flags and environment variables.
    pub(super) fn new(flags: &NodeArguments) -> Self {
        let mut warnings = ignored_variables();
        if split(flags.peers.as_deref(), ',').is_some_and(|peers| peers.is_empty()) {
            warnings.push("--peers (ROOMRAFT_PEERS) is set but empty, so this node looks for no others".to_owned());
        }
        Self { warnings, flaws: SettingFlaw::in_arguments(flags), ..Self::default() }
    }

    /// Checks the ops token, the backend key and the configuration file for flaws. Flaws in the file only cause
    /// warnings, since quotes inside a TOML string may be intended.
    pub(super) fn check_merged(&mut self, given: &NodeArguments) {
        if given.secret_verbatim != Some(true) {
            self.flaws.extend(SettingFlaw::in_tokens());
        }
        let all = SettingFlaw::in_arguments(given).into_iter().chain(SettingFlaw::in_tokens());
        self.warnings.extend(all.filter(|flaw| !self.flaws.contains(flaw)).map(|flaw| flaw.warning()));
    }

    /// Returns whether to enable fast failover. Adds a warning if it is requested but not possible.
    pub(super) fn check_fast_failover(&mut self, given: &NodeArguments, backend: &Backend, has_relay: bool) -> bool {
        let is_wanted = given.fast_failover == Some(true);
        if is_wanted && !has_relay {
            let why = match backend {
                Backend::Memory(_) => "the memory backend has no other servers",
                _ => "on redis it needs a cluster secret (--secret-file). Until then failover waits for the lease",
            };
            self.warnings.push(format!("--fast-failover has no effect: {why}"));
        }
        is_wanted && has_relay
    }

    /// Appends the findings to `error` as possible causes.
    pub(super) fn explain(&self, error: &ConfigError) -> ConfigError {
        let notes = self.flaws.iter().map(ToString::to_string).chain(self.warnings.iter().cloned());
        ConfigError::new(&notes.fold(error.to_string(), |line, note| format!("{line}. Note: {note}")))
    }
}
