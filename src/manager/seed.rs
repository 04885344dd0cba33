//! The random choices of a call that several servers may attempt.

use rand::RngExt;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::util::test_mode::NodeRng;

/// Attempts with the same seed use the same ids, so the registry or the room recognizes their steps as repetitions.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Seed(String);

impl Seed {
    pub(crate) fn random() -> Self {
        Self(format!("{:032x}", NodeRng.random::<u128>()))
    }

    /// Derives a number that reveals neither the seed nor the numbers for other purposes.
    pub(super) fn derive(&self, purpose: &[&str]) -> u128 {
        let hash = Sha256::new().chain_update(&self.0).chain_update(purpose.join("\n")).finalize();
        hash.iter().take(16).fold(0, |number, byte| number << 8 | u128::from(*byte))
    }
}
