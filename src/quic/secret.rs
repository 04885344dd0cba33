//! The cluster secret, and the keys that are derived from it.

use std::{alloc::System, fmt, path::Path, sync::Arc};

use argon2::{Algorithm, Argon2, Block, Params, Version};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use hkdf::Hkdf;
use sha2::Sha256;
use tokio::sync::watch;

use crate::util::saved_text::{flaw, shown_path};

/// Minimum length of a secret, in bytes.
const SECRET_BYTES_MIN: usize = 16;

/// Size limit of a secret file, in bytes. A larger file is probably the wrong one.
const FILE_BYTES_MAX: u64 = 4096;

/// The salt is fixed: every node must derive the same keys from the secret alone.
const SALT: &[u8] = b"roomraft cluster secret v1";

/// Why there is no usable secret.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SecretError {
    /// The file cannot be read.
    #[error("cannot read the secret file {path}: {source}: make one with `roomraft cert secret > FILE`")]
    Unreadable {
        /// The file's path.
        path: String,
        /// The underlying error.
        source: std::io::Error,
    },
    /// The secret is too short.
    #[error(
        "the cluster secret has {bytes} bytes, at least {SECRET_BYTES_MIN} are needed: make one with \
         `roomraft cert secret`"
    )]
    TooShort {
        /// The secret's length in bytes.
        bytes: usize,
    },
    /// The file is too long.
    #[error("the secret file {0} is longer than {FILE_BYTES_MAX} bytes: it holds one secret a line, two lines at most")]
    TooLong(String),
    /// There are more than two lines.
    #[error(
        "the secret has more than two lines: write it on one, without breaks. A second line is an older secret that is \
         still accepted"
    )]
    TooMany,
    /// A line has stray text, such as a comment or quotes.
    #[error(
        "line {line} of the cluster secret {problem}: give nothing but the secret. If running nodes use this text, first \
         replace it on them in three steps: src/guide/runbook.md#the-secret-has-leaked"
    )]
    Malformed {
        /// The line's number, counted from 1.
        line: usize,
        /// What is wrong with it.
        problem: &'static str,
    },
    /// The key derivation failed.
    #[error("cannot derive keys from the secret: {0}")]
    Derivation(String),
}

/// The secret that all nodes of a cluster share, and optionally a second one that is also accepted. Clones share their
/// state, so the secret can be [replaced](Self::replace) while a node runs.
///
/// The secret is stretched with Argon2id (64 MiB, 3 passes; RFC 9106), since an attacker can fetch a certificate and
/// test guesses of the secret against it offline. HKDF-SHA-256 (RFC 5869) then gives one key for each purpose.
#[derive(Clone)]
pub struct ClusterSecret {
    keys: Arc<watch::Sender<Keys>>,
}

/// The Argon2id hashes of the current secret and, during a rotation, of the second accepted secret.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Keys {
    present: [u8; 32],
    older: Option<[u8; 32]>,
}

impl fmt::Debug for ClusterSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterSecret(hidden)")
    }
}

impl ClusterSecret {
    /// Reads one or two lines: the secret, and an older one that is still accepted. Takes about a tenth of a second.
    ///
    /// White space around a line is ignored.
    ///
    /// # Errors
    /// [`SecretError`] if a line is too short, has stray text such as a comment, quotes or a byte order mark, or if
    /// there are more than two.
    pub fn parse(text: &str) -> Result<Self, SecretError> {
        if let Some((line, problem)) = flaw::of_secret(text) {
            return Err(SecretError::Malformed { line, problem });
        }
        let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
        let (present, older) = (lines.next().unwrap_or_default(), lines.next());
        if lines.next().is_some() {
            return Err(SecretError::TooMany);
        }
        let keys = Keys { present: stretch(present)?, older: older.map(stretch).transpose()? };
        Ok(Self { keys: Arc::new(watch::Sender::new(keys)) })
    }

    /// Reads a secret file.
    ///
    /// # Errors
    /// [`SecretError`] if the file cannot be read, or holds no secret.
    pub fn read(path: &Path) -> Result<Self, SecretError> {
        Self::parse(&Self::read_text(path)?)
    }

    pub(crate) fn read_text(path: &Path) -> Result<String, SecretError> {
        let name = shown_path(path);
        let unreadable = |source| SecretError::Unreadable { path: name.clone(), source };
        if std::fs::metadata(path).map_err(unreadable)?.len() > FILE_BYTES_MAX {
            return Err(SecretError::TooLong(name));
        }
        std::fs::read_to_string(path).map_err(unreadable)
    }

    /// Generates a secret of 256 random bits, as text.
    pub fn generate() -> String {
        URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>())
    }

    /// Generates a random secret known only to this process. Skips Argon2id, since a random key cannot be guessed.
    #[cfg(feature = "cli")]
    pub(crate) fn random() -> Self {
        let keys = Keys { present: rand::random(), older: None };
        Self { keys: Arc::new(watch::Sender::new(keys)) }
    }

    /// Replaces this secret with `other`, in all clones. Nodes then present new certificates. If a secret is no longer
    /// accepted, they also close all existing connections.
    ///
    /// To rotate the secret of a running cluster, apply three steps, each on all nodes: both secrets with the old one
    /// first, both with the new one first, and finally the new one alone.
    pub fn replace(&self, other: &Self) {
        let new = *other.keys.borrow();
        self.keys.send_if_modified(|keys| std::mem::replace(keys, new) != new);
    }

    /// Subscribes to changes of the secret.
    pub(super) fn changes(&self) -> watch::Receiver<Keys> {
        self.keys.subscribe()
    }

    /// The bearer token for the ops listener.
    pub fn ops_token(&self) -> String {
        URL_SAFE_NO_PAD.encode(derive(&self.keys.borrow().present, b"ops token"))
    }

    /// The ops tokens of all accepted secrets, starting with the current one.
    pub fn accepted_ops_tokens(&self) -> Vec<String> {
        let token = |secret| URL_SAFE_NO_PAD.encode(derive(secret, b"ops token"));
        self.keys.borrow().all().map(token).collect()
    }

    /// The key seed of the certificate authority that issues this node's certificate.
    pub(super) fn authority_seed(&self) -> [u8; 32] {
        derive(&self.keys.borrow().present, b"certificate authority")
    }

    /// The key seeds of every authority whose certificates are accepted.
    pub(super) fn accepted_seeds(&self) -> Vec<[u8; 32]> {
        self.keys.borrow().all().map(|secret| derive(secret, b"certificate authority")).collect()
    }

    /// The key for QUIC's stateless resets. Deterministic, so that peers accept resets after a restart.
    pub(super) fn reset_key(&self) -> [u8; 32] {
        derive(&self.keys.borrow().present, b"stateless reset")
    }
}

impl Keys {
    fn all(&self) -> impl Iterator<Item = &[u8; 32]> {
        std::iter::once(&self.present).chain(self.older.as_ref())
    }
}

fn stretch(secret: &str) -> Result<[u8; 32], SecretError> {
    if secret.len() < SECRET_BYTES_MIN {
        return Err(SecretError::TooShort { bytes: secret.len() });
    }
    #[cfg(feature = "internals")]
    if secret == TESTS_SECRET.0 {
        return Ok(*TESTS_SECRET.1);
    }
    hash(secret)
}

/// The secret of the tests' nodes, and its hash, which would take a quarter of the CPU time of their suites.
#[cfg(feature = "internals")]
const TESTS_SECRET: (&str, &[u8; 32]) = (
    "a secret of these tests alone",
    &[
        0x84, 0x55, 0x9b, 0x9e, 0xe6, 0xbf, 0xc1, 0xc6, 0xb9, 0x72, 0x75, 0x68, 0xc0, 0x96, 0x6c, 0x56, 0x07, 0xbb,
        0x98, 0x8c, 0xf3, 0xc6, 0xcb, 0x7a, 0x41, 0x14, 0x20, 0xa1, 0xd6, 0x4c, 0xca, 0xd5,
    ],
);

fn hash(secret: &str) -> Result<[u8; 32], SecretError> {
    let failed = |error: argon2::Error| SecretError::Derivation(error.to_string());
    let params = Params::new(64 * 1024, 3, 1, Some(32)).map_err(failed)?;
    let mut key = [0; 32];
    // Use the system allocator, which returns these 64 MiB to the OS when they are freed. mimalloc would keep them, and
    // they would make up most of an idle node's memory.
    let mut memory = Vec::with_capacity_in(params.block_count(), System);
    memory.resize(params.block_count(), Block::new());
    Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
        .hash_password_into_with_memory(secret.as_bytes(), SALT, &mut key, memory.as_mut_slice())
        .map_err(failed)?;
    Ok(key)
}

fn derive(key: &[u8; 32], purpose: &[u8]) -> [u8; 32] {
    let mut out = [0; 32];
    // HKDF-SHA-256 fails only for outputs that are far longer than 32 bytes.
    let expanded = Hkdf::<Sha256>::new(None, key).expand(purpose, &mut out);
    debug_assert!(expanded.is_ok());
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(feature = "internals")]
    fn secret_of_the_tests_has_its_real_hash() {
        assert_eq!(&hash(TESTS_SECRET.0).expect("a secret"), TESTS_SECRET.1);
    }

    #[test]
    fn derived_keys_depend_on_secret_and_purpose() {
        let one = ClusterSecret::parse("  a secret of this test\n").expect("long enough");
        let same = ClusterSecret::parse("a secret of this test").expect("long enough");
        let other = ClusterSecret::parse("another secret, longer").expect("long enough");
        assert_eq!(one.ops_token(), same.ops_token());
        assert_ne!(one.ops_token(), other.ops_token());
        assert_ne!(one.authority_seed(), one.reset_key());
    }

    #[test]
    fn older_secret_is_trusted_but_does_not_issue_certificates() {
        let old = ClusterSecret::parse("the old secret, long").expect("long enough");
        let both = ClusterSecret::parse("the new secret, long\nthe old secret, long\n").expect("long enough");
        assert_ne!(both.authority_seed(), old.authority_seed());
        assert!(both.accepted_seeds().contains(&old.authority_seed()));
    }

    #[test]
    fn replacing_a_secret_updates_all_clones() {
        let secret = ClusterSecret::parse("the old secret, long").expect("long enough");
        let clone = secret.clone();
        let both = ClusterSecret::parse("the new secret, long\nthe old secret, long\n").expect("long enough");
        let old = secret.ops_token();
        secret.replace(&both);
        assert_eq!(clone.accepted_ops_tokens(), [both.ops_token(), old]);
    }

    #[test]
    fn short_or_three_line_secrets_are_rejected() {
        assert!(matches!(ClusterSecret::parse("short"), Err(SecretError::TooShort { bytes: 5 })));
        assert!(matches!(ClusterSecret::parse(""), Err(SecretError::TooShort { bytes: 0 })));
        let three = "sixteen bytes ok\nsixteen bytes ok\nsixteen bytes ok";
        assert!(matches!(ClusterSecret::parse(three), Err(SecretError::TooMany)));
        assert!(ClusterSecret::parse(&ClusterSecret::generate()).is_ok());
        assert!(!format!("{:?}", ClusterSecret::parse("sixteen bytes ok")).contains("sixteen"));
    }
}
