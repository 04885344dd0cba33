//! The crypto provider for all TLS connections.

use rustls::crypto::{CryptoProvider, ring};

/// Returns the ring provider, which needs only a C compiler to build. Callers pass it explicitly, because a process may
/// link several providers and have no default.
#[expect(deprecated, reason = "rustls prefers aws-lc, which needs more than a C compiler")]
pub(crate) fn provider() -> CryptoProvider {
    ring::default_provider()
}
