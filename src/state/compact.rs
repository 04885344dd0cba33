//! The compact binary encoding of states and patches, for clients that request it.
//!
//! [The protocol](crate::protocol#the-compact-format) specifies the bytes.

use std::ops::Range;

use super::{
    changes::{Both, Change},
    counterparts::Children,
    motion::{EVEN_PACE, Mark, Motion, Predictor, Tracker},
    pattern::{Edit, Pattern, Scalars},
    shifts::{CostliestPair, Shifts},
    tape::{DOUBLE, INT, Node, Number, SINGLE, Tape},
};

/// The prefix of every compact message.
pub(super) const MARK: &[u8] = b"$rf";

/// Added to the type of a patch that has codes.
pub(super) const WITH_MOTION: u8 = 4;
pub(super) const TICK: u8 = 8;

pub(super) const END: u8 = 0;
pub(super) const SET: u8 = 1;
pub(super) const INTO: u8 = 2;
pub(super) const NUMBERS: u8 = 3;
pub(super) const REMOVE: u8 = 4;
pub(super) const ADD: u8 = 5;
pub(super) const AGAIN: u8 = 6;
/// The largest count that fits in the upper 5 bits of a byte.
const COUNT_MAX: u8 = 31;

impl Tape {
    /// Encodes the full value as one message. `own` marks it as a player's private state.
    pub fn to_compact(&self, own: bool) -> Vec<u8> {
        let mut encoder = Encoder::new(Both::new(self, self), ());
        encoder.value(0);
        [MARK, &[if own { 2 } else { 0 }], &encoder.data].concat()
    }

    /// Whether this value must be sent in full because no patch can turn `old` into it. A patch can only describe
    /// changes between two lists or between two objects. Returns `false` for equal values.
    pub fn replaces(&self, old: &Self) -> bool {
        !self.is_alike(old) && !self.is_same(old)
    }

    fn is_alike(&self, old: &Self) -> bool {
        matches!(
            (old.node(0), self.node(0)),
            (Node::List { .. }, Node::List { .. }) | (Node::Object { .. }, Node::Object { .. })
        )
    }

    /// Encodes the patch from `old` to this value. Returns `None` if nothing has changed.
    pub fn compact_changes(&self, old: &Self, own: bool) -> Option<Vec<u8>> {
        self.patch(old, own, false)
    }

    /// Encodes a patch like [`compact_changes`](Self::compact_changes), for clients that ask for `listShifts`. If the
    /// items of a list have shifted, the patch removes and inserts items where that takes fewer bytes than changing
    /// each in place.
    pub fn compact_changes_with_shifts(&self, old: &Self, own: bool) -> Option<Vec<u8>> {
        self.patch(old, own, true)
    }

    /// Encodes a patch with shifts for clients that ask for `motion`, and updates `motion`, which must be that of the
    /// patch that has led to `old`. With `has_newcomers`, it also returns the patch for viewers who lack that one.
    pub fn compact_changes_with_motion(
        &self,
        old: &Self,
        own: bool,
        motion: &mut Motion,
        has_newcomers: bool,
    ) -> Option<(Vec<u8>, Option<Vec<u8>>)> {
        if !self.is_alike(old) {
            motion.forget();
            return self.patch(old, own, true).map(|whole| (whole.clone(), has_newcomers.then_some(whole)));
        }
        let encode = |writes_codes| {
            let predictor = Predictor::new(old, self, &motion.0, writes_codes);
            let mut encoder = Encoder { finds_shifts: true, ..Encoder::new(Both::new(old, self), predictor) };
            let has_steps = encoder.changes(0, 0);
            let codes = encoder.tracker.finish();
            (has_steps || codes.is_some()).then(|| (encoder.message(own, codes), encoder.tracker.moving))
        };
        let (patch, moving) = encode(true)?;
        // Without codes, it suits newcomers too.
        let has_codes = patch[MARK.len()] & WITH_MOTION != 0;
        let first =
            has_newcomers.then(|| if has_codes { encode(false).map(|(first, _)| first) } else { Some(patch.clone()) });
        motion.0 = moving;
        Some((patch, first.flatten()))
    }

    fn patch(&self, old: &Self, own: bool, finds_shifts: bool) -> Option<Vec<u8>> {
        if !self.is_alike(old) {
            return (!self.is_same(old)).then(|| self.to_compact(own));
        }
        let mut encoder = Encoder { finds_shifts, ..Encoder::new(Both::new(old, self), ()) };
        encoder.changes(0, 0).then(|| encoder.message(own, None))
    }
}

/// Encodes the numbers of a `$tick`.
pub(crate) fn compact_tick(numbers: impl Iterator<Item = u64>) -> Vec<u8> {
    let mut message = [MARK, &[TICK]].concat();
    numbers.for_each(|number| append(number, &mut message));
    message
}

struct Encoder<'a, T> {
    tracker: T,
    both: Both<'a>,
    steps: Vec<u8>,
    data: Vec<u8>,
    names: Vec<&'static str>,
    finds_shifts: bool,
}

/// The lengths of the encoder's output at one moment.
#[derive(Clone, Copy)]
struct Lengths {
    steps: usize,
    data: usize,
    names: usize,
    tracker: Mark,
}

/// The encoder's state within one list or object.
#[derive(Default)]
struct Level {
    /// The number of unchanged children since the last step.
    skipped: u64,
    /// The operation of the last patch step and the offset of its count byte; `None` if that step has no count.
    counted: Option<(u8, usize)>,
    /// The byte range of the steps nested in the most recent `INTO` step.
    last: Option<Range<usize>>,
    /// The pattern that the steps of `last` stand for, if it is known.
    pattern: Option<Pattern>,
    costliest: CostliestPair,
}

impl<'a, T: Tracker> Encoder<'a, T> {
    fn new(both: Both<'a>, tracker: T) -> Self {
        // Preallocate roughly enough for a patch in which every value has changed.
        let steps = Vec::with_capacity(64);
        let data = Vec::with_capacity(both.new.nodes.len() * 4);
        Self { tracker, both, steps, data, names: Vec::new(), finds_shifts: false }
    }

    /// `codes` has the pace too.
    fn message(&self, own: bool, codes: Option<(i64, Vec<u8>)>) -> Vec<u8> {
        let code_bytes = codes.as_ref().map_or(0, |(_, codes)| codes.len());
        let mut message = Vec::with_capacity(MARK.len() + 10 + code_bytes + self.steps.len() + self.data.len());
        message.extend_from_slice(MARK);
        message.push(if own { 3 } else { 1 } + if codes.is_some() { WITH_MOTION } else { 0 });
        if let Some((pace, codes)) = codes {
            append(Number::whole(INT, pace - EVEN_PACE).bits, &mut message);
            append_text(&codes, &mut message);
        }
        if !self.steps.is_empty() {
            append_text(&self.steps, &mut message);
            message.extend_from_slice(&self.data);
        }
        message
    }

    /// The bytes of the changed values so far. A code counts like its number, so that newcomers get the same shifts.
    #[inline]
    fn value_bytes(&self) -> usize {
        self.data.len() + self.tracker.unwritten()
    }

    /// Writes the steps that turn one list or object into another. Returns `false` if none is needed.
    fn changes(&mut self, old_at: usize, new_at: usize) -> bool {
        let both = self.both;
        let before = both.old.node(old_at);
        let now = both.new.node(new_at);
        let is_object = matches!(now, Node::Object { .. });
        let tracker = self.tracker.mark();
        let start = Lengths { steps: self.steps.len(), data: self.data.len(), names: self.names.len(), tracker };
        let bytes_before = self.value_bytes();
        let mut level = Level::default();
        let mut children = both.children(old_at, new_at);
        if is_object || before.count() == now.count() {
            self.same_places(&mut level, &mut children, is_object);
        }
        let step = |change| self.change(&mut level, change, is_object);
        if children.old.is_empty() && children.new.is_empty() {
        } else if is_object {
            both.pairs(&children, now.count(), step);
        } else {
            both.items(&children, step);
        }
        if self.finds_shifts
            && !is_object
            && let Some(shifts) =
                Shifts::suspected(both, (old_at, new_at), &level.costliest, self.value_bytes() - bytes_before)
        {
            self.rewrite_shifted(shifts, start);
        }
        if self.steps.len() == start.steps {
            return false;
        }
        self.steps.push(END);
        true
    }

    /// Fast path for small structs and tuples of scalars, such as `[x, y]`. Writes the changed values, but no steps.
    /// Writes nothing and returns `None` for other values.
    #[inline]
    fn changed_scalars(&mut self, old_at: usize, new_at: usize) -> Option<Pattern> {
        let Both { old, new, .. } = self.both;
        let now = Scalars::at(new, new_at)?;
        let before = Scalars::at(old, old_at)?;
        if before.nodes.len() != now.nodes.len() {
            return None;
        }
        // Items are often unchanged, and a loop that only compares is faster.
        let Some(same) = before.first_difference(now) else { return Some(Pattern::UNCHANGED) };
        let (start, bytes_before, mark) = (self.data.len(), self.value_bytes(), self.tracker.mark());
        let mut pattern = Pattern::UNCHANGED;
        for (place, pair) in (same..).zip(before.nodes[same..].iter().zip(&now.nodes[same..])) {
            match pair {
                (Node::Name(first), Node::Name(second)) if std::ptr::eq(*first, *second) => {}
                (Node::Number(first), Node::Number(second)) if first == second => {}
                (_, Node::Number(number)) => {
                    if let Some(number) = self.tracker.number(old_at + 1 + place, new_at + 1 + place, number.readable())
                    {
                        self.number(number);
                        pattern.set(now.child(place), Edit::Number(number.kind));
                    }
                }
                _ if old.is_same_node(old_at + 1 + place, new, new_at + 1 + place) => {}
                _ if now.is_key(place) => {
                    self.data.truncate(start);
                    self.tracker.split_off(mark);
                    return None;
                }
                _ => {
                    self.tracker.replaced(old_at + 1 + place);
                    self.value(new_at + 1 + place);
                    pattern.set(now.child(place), Edit::Other);
                }
            }
        }
        // A short list may shift too.
        let lists = (old_at, new_at);
        let bytes = self.value_bytes() - bytes_before;
        if self.finds_shifts
            && !now.is_object
            && Shifts::suspected(self.both, lists, &CostliestPair::default(), bytes).is_some()
        {
            self.data.truncate(start);
            self.tracker.split_off(mark);
            return None;
        }
        Some(pattern)
    }

    fn steps_of(&mut self, pattern: Pattern) {
        let mut level = Level::default();
        for edit in pattern.edits() {
            match edit {
                Edit::Unchanged => level.skipped += 1,
                Edit::Number(kind) => self.count(&mut level, NUMBERS, kind),
                Edit::Other => self.step(&mut level, SET),
            }
        }
        self.steps.push(END);
    }

    /// Writes the list that began at `start` again with its shifts, and keeps the shorter of both.
    #[cold]
    fn rewrite_shifted(&mut self, shifts: Shifts<'_>, start: Lengths) {
        let bytes = self.shift_cost();
        let tracked = self.tracker.split_off(start.tracker);
        let steps = self.steps.split_off(start.steps);
        let data = self.data.split_off(start.data);
        let names = self.names.split_off(start.names);
        // Otherwise each level of nested lists could double the time.
        self.finds_shifts = false;
        let mut level = Level::default();
        shifts.report(|change| self.change(&mut level, change, false));
        self.finds_shifts = true;
        if self.shift_cost() >= bytes {
            self.tracker.restore(start.tracker, tracked);
            self.steps.splice(start.steps.., steps);
            self.data.splice(start.data.., data);
            self.names.splice(start.names.., names);
        }
    }

    /// With motion the steps do not count, since newcomers get other ones.
    fn shift_cost(&self) -> usize {
        self.value_bytes() + if T::PREDICTS { 0 } else { self.steps.len() }
    }

    fn change(&mut self, level: &mut Level, change: Change, is_pair: bool) {
        match change {
            Change::Kept { old, new } if is_pair => self.child(level, old, new),
            Change::Kept { old, new } => self.item(level, old, new),
            Change::Unchanged => level.skipped += 1,
            Change::Removed { old } => {
                self.tracker.replaced(old);
                self.count(level, REMOVE, 0);
            }
            Change::Added { new } => {
                self.step(level, ADD);
                if is_pair {
                    self.key(new - 1);
                }
                self.value(new);
            }
        }
    }

    #[inline]
    fn item(&mut self, level: &mut Level, old_at: usize, new_at: usize) {
        let start = self.value_bytes();
        self.child(level, old_at, new_at);
        level.costliest.note((old_at, new_at), self.value_bytes() - start);
    }

    /// Fast path for the common case: compares children pairwise until their keys differ.
    #[inline]
    fn same_places(&mut self, level: &mut Level, children: &mut Children, are_pairs: bool) {
        let Both { old, new, .. } = self.both;
        let old_end = children.old.end;
        let new_end = children.new.end;
        let mut before = old.nodes.get(children.old.clone()).unwrap_or_default();
        let mut now = new.nodes.get(children.new.clone()).unwrap_or_default();
        loop {
            if are_pairs {
                let [old_key, old_rest @ ..] = before else { break };
                let [new_key, new_rest @ ..] = now else { break };
                if !self.both.is_same_key(old_key, new_key) {
                    break;
                }
                (before, now) = (old_rest, new_rest);
            }
            match (before, now) {
                ([Node::Number(first), old_rest @ ..], [Node::Number(second), new_rest @ ..]) => {
                    if first == second {
                        level.skipped += 1;
                    } else {
                        self.set_number(level, old_end - before.len(), new_end - now.len(), *second);
                    }
                    (before, now) = (old_rest, new_rest);
                }
                ([first, old_rest @ ..], [second, new_rest @ ..]) => {
                    let old_at = old_end - before.len();
                    let new_at = new_end - now.len();
                    if are_pairs {
                        self.child(level, old_at, new_at);
                    } else {
                        self.item(level, old_at, new_at);
                    }
                    (before, now) = (&old_rest[first.descendants()..], &new_rest[second.descendants()..]);
                }
                _ => break,
            }
        }
        (children.old.start, children.new.start) = (old_end - before.len(), new_end - now.len());
    }

    #[expect(clippy::inline_always, reason = "a call for each number adds a tenth to a patch's time")]
    #[inline(always)]
    fn set_number(&mut self, level: &mut Level, old_at: usize, new_at: usize, number: Number) {
        let Some(number) = self.tracker.number(old_at, new_at, number.readable()) else { return level.skipped += 1 };
        self.count(level, NUMBERS, number.kind);
        self.number(number);
    }

    #[inline]
    fn child(&mut self, level: &mut Level, old_at: usize, new_at: usize) {
        let Both { old, new, .. } = self.both;
        match (&old.nodes[old_at], &new.nodes[new_at]) {
            (Node::List { .. }, Node::List { .. }) | (Node::Object { .. }, Node::Object { .. }) => {
                self.inner(level, old_at, new_at);
            }
            (before, now) if old.are_same(before, new, now) => level.skipped += 1,
            (_, Node::Number(number)) => self.set_number(level, old_at, new_at, *number),
            _ => {
                self.tracker.replaced(old_at);
                self.step(level, SET);
                self.value(new_at);
            }
        }
    }

    fn inner(&mut self, level: &mut Level, old_at: usize, new_at: usize) {
        let pattern = self.changed_scalars(old_at, new_at);
        match pattern {
            Some(Pattern::UNCHANGED) => {
                level.skipped += 1;
                return;
            }
            Some(_) if pattern == level.pattern => return self.count(level, AGAIN, 0),
            _ => {}
        }
        let start = self.steps.len();
        append(level.skipped << 3 | u64::from(INTO), &mut self.steps);
        let inner = self.steps.len();
        if let Some(pattern) = pattern {
            self.steps_of(pattern);
        } else if !self.changes(old_at, new_at) {
            self.steps.truncate(start);
            level.skipped += 1;
            return;
        }
        level.pattern = pattern;
        // Similar children, such as moving players, often repeat the previous child's steps.
        if level.last.clone().is_some_and(|last| self.steps.get(last) == self.steps.get(inner..)) {
            self.steps.truncate(start);
            return self.count(level, AGAIN, 0);
        }
        level.skipped = 0;
        level.counted = None;
        level.last = Some(inner..self.steps.len());
    }

    fn step(&mut self, level: &mut Level, step: u8) {
        append(level.skipped << 3 | u64::from(step), &mut self.steps);
        level.skipped = 0;
        level.counted = None;
    }

    /// Writes a step that has a count byte. If the previous step has the same operation and kind, increments that
    /// step's count instead.
    #[expect(clippy::inline_always, reason = "a call for each number adds a tenth to a patch's time")]
    #[inline(always)]
    fn count(&mut self, level: &mut Level, step: u8, kind: u8) {
        if level.skipped == 0
            && let Some((last, at)) = level.counted
            && last == step
            && let Some(count) = self.steps.get_mut(at)
            && *count & 7 == kind
            && *count >> 3 < COUNT_MAX
        {
            *count += 1 << 3;
            return;
        }
        self.step(level, step);
        level.counted = Some((step, self.steps.len()));
        self.steps.push(1 << 3 | kind);
    }

    fn value(&mut self, at: usize) {
        let tape = self.both.new;
        match tape.node(at) {
            Node::Number(number) => {
                let number = number.readable();
                self.data.push(number.kind);
                self.number(number);
            }
            Node::Null => self.data.push(5),
            Node::Bool(value) => self.data.push(if value { 7 } else { 6 }),
            Node::Text { .. } | Node::Name(_) => {
                self.data.push(8);
                append_text(tape.text(at), &mut self.data);
            }
            Node::List { items, .. } => {
                self.data.push(9);
                append(items.into(), &mut self.data);
                let mut item = at + 1;
                while item < tape.after(at) {
                    self.value(item);
                    item = tape.after(item);
                }
            }
            Node::Object { pairs, .. } => {
                self.data.push(10);
                append(pairs.into(), &mut self.data);
                let mut key = at + 1;
                while key < tape.after(at) {
                    self.key(key);
                    self.value(key + 1);
                    key = tape.after(key + 1);
                }
            }
        }
    }

    fn key(&mut self, at: usize) {
        let tape = self.both.new;
        let Node::Name(name) = tape.node(at) else {
            let text = tape.text(at);
            append((text.len() as u64) << 1, &mut self.data);
            return self.data.extend_from_slice(text);
        };
        let known = self.names.iter().position(|known| std::ptr::eq(*known, name));
        append((known.unwrap_or(self.names.len()) as u64) << 1 | 1, &mut self.data);
        if known.is_none() {
            self.names.push(name);
            append_text(name.as_bytes(), &mut self.data);
        }
    }

    #[expect(clippy::inline_always, reason = "a call for each number adds a tenth to a patch's time")]
    #[inline(always)]
    fn number(&mut self, number: Number) {
        match number.kind {
            SINGLE => {
                let [a, b, c, d, ..] = number.bits.to_le_bytes();
                self.data.extend_from_slice(&[a, b, c, d]);
            }
            DOUBLE => self.data.extend_from_slice(&number.bits.to_le_bytes()),
            _ => append(number.bits, &mut self.data),
        }
    }
}

/// Appends a varint.
#[inline]
fn append(mut number: u64, bytes: &mut Vec<u8>) {
    while number > 0x7f {
        bytes.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    bytes.push(number.to_le_bytes()[0]);
}

fn append_text(text: &[u8], bytes: &mut Vec<u8>) {
    append(text.len() as u64, bytes);
    bytes.extend_from_slice(text);
}

#[cfg(test)]
#[path = "compact_tests.rs"]
pub(super) mod tests;
