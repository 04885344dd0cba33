//! The cryptography under every TLS connection.

use rustls::crypto::{CryptoProvider, ring};

/// That of ring, which any C compiler builds. It is named wherever it is used: a process may have several and no default.
#[allow(deprecated, reason = "newer versions of rustls prefer aws-lc, which needs more than a C compiler")]
pub(crate) fn provider() -> CryptoProvider {
    ring::default_provider()
}
