//! Remembers the keys of objects during one walk, because reading a key's text out of the engine is slow.
//!
//! A key that is a word of the script's source becomes a name, which tapes and copies treat like the field of a struct.
//! Names are never freed, so no other key may become one: a player may have chosen it.

use std::{
    collections::HashSet,
    hash::{Hash, Hasher},
};

use rquickjs::{Atom, Result};

use super::well_formed::well_formed;
use crate::util::sink::Key;

const SOURCE_NAMES_MAX: usize = 16_384;
const NAME_BYTES_MAX: usize = 32;
/// The compact encoding searches a message's names one by one.
pub(super) const WALK_NAMES_MAX: usize = 128;
/// An object with more keys is a table. Its further keys are unlikely to recur, and would displace those that do.
const FIELDS_MAX: usize = 64;
const SLOTS: usize = 128;
/// The engine sets this bit in an atom that is an integer. The other bits are that integer.
const INDEX_BIT: u32 = 1 << 31;

/// The words of a script's source.
#[derive(Default)]
pub(super) struct Names(HashSet<&'static str>);

impl Names {
    pub(super) fn of(source: &str) -> Self {
        // A bundle has its libraries first, and the author's code last.
        let words = source.rsplit(|letter: char| !letter.is_alphanumeric() && letter != '_');
        let mut seen = HashSet::new();
        let names = words.filter(|word| word.len() <= NAME_BYTES_MAX && seen.insert(*word));
        let names: Vec<_> = names.take(SOURCE_NAMES_MAX).collect();
        Self(names.join(" ").leak().split(' ').collect())
    }

    pub(super) fn contains(&self, word: &str) -> bool {
        self.0.contains(word)
    }
}

pub(super) struct Keys<'a, 'js> {
    names: &'a Names,
    used_names: Vec<&'static str>,
    /// The last key for each remainder of an atom's number. While its atom is held, no other key gets that number.
    slots: Box<[(Option<Atom<'js>>, Key); SLOTS]>,
    /// The last key that has no slot.
    uncached: Key,
}

impl<'a, 'js> Keys<'a, 'js> {
    pub(super) fn new(names: &'a Names) -> Self {
        Self {
            names,
            used_names: Vec::new(),
            slots: Box::new([const { (None, Key::Index(0)) }; SLOTS]),
            uncached: Key::Index(0),
        }
    }

    /// Returns the key that an object has at `position`.
    #[expect(clippy::inline_always, reason = "a call costs more than finding a cached key")]
    #[inline(always)]
    pub(super) fn get(&mut self, atom: &Atom<'js>, position: usize) -> Result<&Key> {
        let number = AtomNumber::of(atom);
        if number & INDEX_BIT != 0 || position >= FIELDS_MAX {
            return self.read_uncached(atom, number);
        }
        let slot = number as usize % SLOTS;
        if self.slots[slot].0.as_ref() != Some(atom) {
            self.learn(atom, slot)?;
        }
        Ok(&self.slots[slot].1)
    }

    fn read_uncached(&mut self, atom: &Atom<'js>, number: u32) -> Result<&Key> {
        self.uncached = if number & INDEX_BIT == 0 { read(atom, |_| None)? } else { Key::Index(number ^ INDEX_BIT) };
        Ok(&self.uncached)
    }

    #[cold]
    fn learn(&mut self, atom: &Atom<'js>, slot: usize) -> Result<()> {
        self.slots[slot] = (Some(atom.clone()), read(atom, |text| self.name(text))?);
        Ok(())
    }

    fn name(&mut self, text: &str) -> Option<&'static str> {
        let name = *self.names.0.get(text)?;
        if !self.used_names.iter().any(|used| std::ptr::eq(*used, name)) {
            if self.used_names.len() == WALK_NAMES_MAX {
                return None;
            }
            self.used_names.push(name);
        }
        Some(name)
    }
}

fn read(atom: &Atom<'_>, name_of: impl FnOnce(&str) -> Option<&'static str>) -> Result<Key> {
    let wtf8 = atom.to_js_string()?.to_cstring()?;
    let text = well_formed(wtf8.as_bytes());
    Ok(name_of(&text).map_or_else(|| Key::Text(text.into()), Key::Name))
}

/// rquickjs shows an atom's number only to a hasher. If it no longer does, all keys share a slot, which is only slow.
struct AtomNumber(u32);

impl AtomNumber {
    #[inline]
    fn of(atom: &Atom<'_>) -> u32 {
        let mut number = Self(0);
        atom.hash(&mut number);
        number.0
    }
}

impl Hasher for AtomNumber {
    fn write(&mut self, _: &[u8]) {}

    fn write_u32(&mut self, number: u32) {
        self.0 = number;
    }

    fn finish(&self) -> u64 {
        self.0.into()
    }
}
