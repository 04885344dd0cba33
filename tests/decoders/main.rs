//! Fuzz tests: decoders must not panic or allocate excessively, and decoded values must round-trip.
//!
//! The inputs in `corpus` run unchanged and with random mutations. Add any input that exposes a bug there.

mod check;
mod corpus;

use std::{collections::BTreeMap, sync::LazyLock};

use proptest::{collection::vec, prelude::*, sample::Index};
use roomraft::internals::Decoder;

use check::{check, decoders};

/// A decoder and its corpus.
type Kept = (Decoder, Vec<Vec<u8>>);

/// All decoders and their corpora, by name.
static KEPT: LazyLock<BTreeMap<&str, Kept>> = LazyLock::new(|| {
    let kept = |(name, decoder)| (name, (decoder, corpus::read(name)));
    decoders().into_iter().map(kept).collect()
});

/// A mutation of an input.
#[derive(Debug, Clone)]
enum Edit {
    Flip {
        at: Index,
        bit: u8,
    },
    Replace {
        at: Index,
        bytes: Vec<u8>,
    },
    Insert {
        at: Index,
        bytes: Vec<u8>,
    },
    Remove {
        at: Index,
        length: usize,
    },
    /// Inserts a slice of a corpus input.
    Copy {
        from: Index,
        length: usize,
        to: Index,
    },
}

fn edit() -> impl Strategy<Value = Edit> {
    // Boundary values at which encoded lengths and counts change width or overflow.
    let number =
        prop::sample::select(vec![0_u64, 1, 250, 251, 252, 253, 254, 255, 1 << 16, 1 << 32, u64::MAX / 2, u64::MAX]);
    let bytes = || prop_oneof![vec(any::<u8>(), 0..9), number.clone().prop_map(|number| number.to_le_bytes().to_vec())];
    prop_oneof![
        (any::<Index>(), 0..8_u8).prop_map(|(at, bit)| Edit::Flip { at, bit }),
        (any::<Index>(), bytes()).prop_map(|(at, bytes)| Edit::Replace { at, bytes }),
        (any::<Index>(), bytes()).prop_map(|(at, bytes)| Edit::Insert { at, bytes }),
        (any::<Index>(), 1..20_usize).prop_map(|(at, length)| Edit::Remove { at, length }),
        (any::<Index>(), 1..50_usize, any::<Index>()).prop_map(|(from, length, to)| Edit::Copy { from, length, to }),
    ]
}

impl Edit {
    fn apply(&self, input: &mut Vec<u8>, other: &[u8]) {
        let part = |at: &Index, length: usize, of: &[u8]| {
            let from = at.index(of.len() + 1);
            from..of.len().min(from + length)
        };
        match self {
            Self::Flip { at, bit } => {
                if !input.is_empty() {
                    let at = at.index(input.len());
                    input[at] ^= 1 << bit;
                }
            }
            Self::Replace { at, bytes } => drop(input.splice(part(at, bytes.len(), input), bytes.iter().copied())),
            Self::Insert { at, bytes } => drop(input.splice(part(at, 0, input), bytes.iter().copied())),
            Self::Remove { at, length } => drop(input.drain(part(at, *length, input))),
            Self::Copy { from, length, to } => {
                let copied = other[part(from, *length, other)].to_vec();
                input.splice(part(to, 0, input), copied);
            }
        }
    }
}

#[test]
fn corpus_inputs_decode_safely() {
    for (name, (decoder, inputs)) in &*KEPT {
        assert!(!inputs.is_empty(), "no inputs are kept for {name}: add some to tests/decoders/corpus");
        for input in inputs {
            check(name, *decoder, input);
        }
    }
}

/// Mutations need at least one valid input to start from.
#[test]
fn every_corpus_contains_a_valid_input() {
    let encode_nothing = ["address-range", "configuration", "proxy-header", "registry-commands", "web-origin"];
    let refusing = KEPT.iter().filter(|(_, (decode, inputs))| inputs.iter().all(|input| decode(input).is_none()));
    assert_eq!(refusing.map(|(name, _)| *name).collect::<Vec<_>>(), encode_nothing);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 20_000, ..ProptestConfig::default() })]
    #[test]
    fn mutated_inputs_decode_safely(
        decoder in any::<Index>(),
        inputs: [Index; 2],
        edits in vec(edit(), 0..8),
    ) {
        let (name, (decoder, kept)) = KEPT.iter().nth(decoder.index(KEPT.len())).expect("one of them");
        let [mut input, other] = inputs.map(|input| kept[input.index(kept.len())].clone());
        for edit in &edits {
            edit.apply(&mut input, &other);
        }
        check(name, *decoder, &input);
    }
}
