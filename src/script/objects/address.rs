//! Tells objects apart by their addresses.

use std::{
    collections::{HashMap, HashSet},
    hash::{BuildHasherDefault, Hash, Hasher},
};

use rquickjs::Value;

pub(in crate::script) type AddressMap<T> = HashMap<Address, T, BuildHasherDefault<LastWord>>;
pub(in crate::script) type AddressSet = HashSet<Address, BuildHasherDefault<LastWord>>;

/// Valid only while something holds its object, since a later one may get the same address.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(in crate::script) struct Address(u64);

impl Address {
    #[inline]
    pub(in crate::script) fn of(object: &Value<'_>) -> Self {
        let mut word = LastWord(0);
        object.hash(&mut word);
        Self(word.0)
    }
}

/// rquickjs shows an object's address only to a hasher.
#[derive(Default)]
pub(in crate::script) struct LastWord(u64);

impl Hasher for LastWord {
    #[inline]
    fn write(&mut self, _: &[u8]) {}

    #[inline]
    fn write_u64(&mut self, word: u64) {
        self.0 = word;
    }

    /// No player chooses an address, so one multiplication is enough.
    #[inline]
    fn finish(&self) -> u64 {
        self.0.wrapping_mul(0x9E37_79B9_7F4A_7C15).rotate_left(26)
    }
}
