//! Collects configuration problems found before logging is initialized.

use super::ConfigError;
use crate::certificate::CertificateFile;

/// Configuration problems that a node reports at startup.
#[derive(Debug, Clone, Default)]
pub(crate) struct Findings {
    pub(crate) warnings: Vec<String>,
    /// Certificates to monitor for expiry.
    pub(crate) redis_certificates: Vec<CertificateFile>,
}

impl Findings {
    /// Appends the findings to `error` as possible causes.
    pub(super) fn explain(&self, error: &ConfigError) -> ConfigError {
        ConfigError::new(&self.warnings.iter().fold(error.to_string(), |line, note| format!("{line}. Note: {note}")))
    }
}
