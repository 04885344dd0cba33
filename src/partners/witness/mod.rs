//! Fast failover: a server's two partners detect the death of its process, and report it to the backend.
//!
//! ```text
//! watched server                                witness
//!   QUIC  ── request: epoch, address, nonce ──────▶
//!   TCP   ◀─ nonce ── accepted ──────────────────▶   idle from now on
//!   its process ends: the kernel closes TCP ─────▶   asks over QUIC, and connects again
//!                                                    no answer, and refused: reports it
//! ```
//!
//! A server can be reported only if it requested a watch, and only for the epoch in that request. Any server acts as a
//! witness on request. A watch ends with its QUIC stream, so machine and network failures are detected only by lease
//! expiry.
//!
//! | to understand | read |
//! |---|---|
//! | the watched server's side | `watched`, `port`, `witness_count` |
//! | the witness's side; when it reports | `watching`; `liveness_check` |
//! | the second use of such a connection: which room was running | `markers` |
//! | the wire format | `messages`, `connection` |
//! | TCP, how a proxy is detected, and what a simulation replaces | `tcp` |

mod connection;
mod liveness_check;
mod markers;
mod messages;
mod port;
mod tcp;
mod watched;
mod watching;
mod witness_count;

#[cfg(all(feature = "internals", feature = "cli"))]
pub(crate) use messages::DECODERS;
pub(super) use port::OpenPort;
pub use tcp::Tcp;
pub use tcp::{Listener, Socket};
