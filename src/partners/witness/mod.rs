//! Fast failover: a server's two partners notice the end of its process, and report it to the backend.
//!
//! ```text
//! watched server                                witness
//!   QUIC  ── appointment: epoch, address, nonce ──▶
//!   TCP   ◀─ nonce ── accepted ──────────────────▶   idle from now on
//!   its process ends: the kernel closes TCP ─────▶   asks over QUIC, and connects again
//!                                                    no answer, and refused: reports it
//! ```
//!
//! Only a server that appoints witnesses can be reported, and only under the epoch that it names. Any server is a witness
//! when asked. A watch ends with its QUIC stream, so machines and networks that fail are left to the lease.
//!
//! | to understand | read |
//! |---|---|
//! | the watched server's side | `watched`, `port`, `panel` |
//! | the witness's side; when it reports | `watching`; `inquiry` |
//! | what crosses | `messages`, `line` |
//! | TCP, and what a simulation replaces | `tcp` |

mod inquiry;
mod line;
mod messages;
mod panel;
mod port;
mod tcp;
mod watched;
mod watching;

#[cfg(all(feature = "internals", feature = "cli"))]
pub(crate) use messages::DECODERS;
pub use tcp::Tcp;
#[cfg(feature = "internals")]
pub use tcp::{Listener, Socket};
