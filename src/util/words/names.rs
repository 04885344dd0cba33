//! Numbers the names of fields and variants. They are found by their address, which is cheaper than by their text.

const SLOTS: usize = 1024;
/// Leaves enough slots free for a search to end soon.
pub(super) const NAMES_MAX: usize = SLOTS / 4 * 3;
/// The rest is for the structs around a quoted value, whose names cannot be written as text.
const SPARE_NAMES_MAX: usize = NAMES_MAX / 2;
const FREE: u16 = u16::MAX;

#[derive(Debug)]
pub(super) struct Names {
    pub(super) all: Vec<&'static str>,
    /// A hash table of positions in `all`, with linear probing.
    slots: [u16; SLOTS],
}

impl Default for Names {
    fn default() -> Self {
        Self { all: Vec::new(), slots: [FREE; SLOTS] }
    }
}

impl Names {
    /// Returns `None` if there are too many names.
    #[inline]
    pub(super) fn number(&mut self, name: &'static str) -> Option<u16> {
        self.find_or_add(name, NAMES_MAX)
    }

    /// Like [`number`](Self::number), for a name that can do without one.
    #[inline]
    pub(super) fn number_if_spare(&mut self, name: &'static str) -> Option<u16> {
        self.find_or_add(name, SPARE_NAMES_MAX)
    }

    #[inline]
    fn find_or_add(&mut self, name: &'static str, names_max: usize) -> Option<u16> {
        let mut slot = name.as_ptr().addr() % SLOTS;
        while let Some(known) = self.all.get(usize::from(self.slots[slot])) {
            if std::ptr::eq(*known, name) {
                return Some(self.slots[slot]);
            }
            slot = (slot + 1) % SLOTS;
        }
        self.add(name, slot, names_max)
    }

    #[cold]
    fn add(&mut self, name: &'static str, slot: usize, names_max: usize) -> Option<u16> {
        self.slots[slot] = u16::try_from(self.all.len()).ok().filter(|_| self.all.len() < names_max)?;
        self.all.push(name);
        Some(self.slots[slot])
    }
}
