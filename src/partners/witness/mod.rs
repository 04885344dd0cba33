//! Fast failover: a server's two partners notice the end of its process, and report it to the backend.
//!
//! ```text
//! watched server                                witness
//!   QUIC  ── request: epoch, address, nonce ──────▶
//!   TCP   ◀─ nonce ── accepted ──────────────────▶   idle from now on
//!   its process ends: the kernel closes TCP ─────▶   asks over QUIC, and connects again
//!                                                    no answer, and refused: reports it
//! ```
//!
//! Only a server that requests a watch can be reported, and only under the epoch that it names. Any server is a witness
//! when asked. A watch ends with its QUIC stream, so machines and networks that fail are left to the lease.
//!
//! | to understand | read |
//! |---|---|
//! | the watched server's side | `watched`, `port`, `witness_count` |
//! | the witness's side; when it reports | `watching`; `liveness_check` |
//! | what crosses | `messages`, `connection` |
//! | TCP, how a proxy is detected, and what a simulation replaces | `tcp` |

mod connection;
mod liveness_check;
mod messages;
mod port;
mod tcp;
mod watched;
mod watching;
mod witness_count;

#[cfg(all(feature = "internals", feature = "cli"))]
pub(crate) use messages::DECODERS;
pub use tcp::Tcp;
#[cfg(feature = "internals")]
pub use tcp::{Listener, Socket};
