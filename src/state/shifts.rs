//! Finds the items of a list that have shifted, because others were removed or inserted before them.
//!
//! Items have no ids, so they are recognised by their values. A wrong guess costs time, but never changes the result.

use std::ops::Range;

use super::{
    changes::{Both, Change},
    counterparts::Children,
    tape::{Node, Tape},
};

/// A list's patch with fewer bytes than this is not worth a search.
const BYTES_MIN: usize = 48;
/// Positions are compared by at least two items and this many nodes, since single numbers are often equal by chance.
const SAMPLE_NODES_MIN: usize = 16;
/// The most values of an item that are looked for in other items before a search.
const PROBES_MAX: usize = 32;
/// All searches in a list together compare at most this many times its nodes, and `SPARE_NODES` more.
const BUDGET_FACTOR: usize = 8;
const SPARE_NODES: usize = 4096;
/// A list with fewer items, or whose patch has fewer bytes, is searched only nearby.
const FAR_ITEMS_MIN: usize = 128;
const FAR_BYTES_MIN: usize = 1024;
/// A far search passes this part of a list's items, and compares at most this part of its nodes.
const FAR_PART: usize = 8;
/// A far search gives up on a value that this many items have.
const FAR_HITS_MAX: usize = 16;
/// Among many items, some are alike by chance. So a far shift must hold in a sample that is this many times as long.
const FAR_SAMPLE_FACTOR: usize = 8;

/// The nodes of an item in the old and in the new tape.
type Position = (usize, usize);

/// The two neighbouring items of a list whose changes take the most bytes. A shift changes many items in a row, so it
/// shows there if anywhere.
#[derive(Default)]
pub(super) struct CostliestPair {
    first: Option<Position>,
    /// The bytes of the cheaper of the two.
    bytes: usize,
    /// The first of the changed items in a row that lead up to the pair.
    run: Position,
    previous: (Position, usize),
    previous_run: Position,
}

impl CostliestPair {
    /// Call for each item in order, with the bytes that its changes take.
    #[inline]
    pub(super) fn note(&mut self, position: Position, bytes: usize) {
        let (previous, previous_bytes) = self.previous;
        if previous_bytes == 0 {
            self.previous_run = position;
        } else if bytes.min(previous_bytes) > self.bytes {
            self.first = Some(previous);
            self.run = self.previous_run;
            self.bytes = bytes.min(previous_bytes);
        }
        self.previous = (position, bytes);
    }
}

/// Aligns the items of two lists.
pub(super) struct Shifts<'a> {
    both: Both<'a>,
    children: Children,
    /// The most items that one shift skips.
    reach: usize,
    /// How many nodes searches may still compare.
    budget: usize,
}

/// The items by which a position is judged.
#[derive(Clone, Copy)]
struct Sample {
    nodes: usize,
    /// How many of the nodes differ without a shift.
    differences: usize,
    /// How many fewer must differ with one.
    gain_min: usize,
}

impl<'a> Shifts<'a> {
    /// Searches at one position of the `lists`, whose patch by position took `bytes`. Returns `None` if nothing has
    /// shifted there.
    #[inline]
    pub(super) fn suspected(both: Both<'a>, lists: Position, costliest: &CostliestPair, bytes: usize) -> Option<Self> {
        if bytes < BYTES_MIN { None } else { Self::find(both, lists, costliest, bytes) }
    }

    #[inline(never)]
    fn find(both: Both<'a>, lists: Position, costliest: &CostliestPair, bytes: usize) -> Option<Self> {
        let children = both.children(lists.0, lists.1);
        // Numbers are not noted. A series of them shifts from its start, where some may be equal by chance.
        let position = costliest.first.or_else(|| {
            let is_kept =
                |&(old, new): &Position| both.new.after(new) == new + 1 && both.old.is_same_node(old, both.new, new);
            children.old.clone().zip(children.new.clone()).take(SAMPLE_NODES_MIN).find(|position| !is_kept(position))
        })?;
        let budget = children.new.len() * BUDGET_FACTOR + SPARE_NODES;
        // A larger patch is worth a longer search: 3 items for the smallest, 50 for 10 KB.
        let mut shifts = Self { both, children, reach: bytes.isqrt() / 2, budget };
        let items = both.old.node(lists.0).count() as usize;
        // The pair itself may be among the new items at the list's end.
        let run = costliest.first.map(|_| costliest.run).or((shifts.children.old.len() == items).then_some(position));
        if items >= FAR_ITEMS_MIN
            && bytes >= FAR_BYTES_MIN
            && let Some(distance) = run.and_then(|run| shifts.far_shift(run, items.min(bytes) / FAR_PART))
        {
            return Some(Self { reach: shifts.reach.max(2 * distance), ..shifts });
        }
        // The first of a pair may be a new item.
        let second = costliest.first.map(|(old, new)| (both.old.after(old), both.new.after(new)));
        if !shifts.has_shifted_value(position) && !second.is_some_and(|second| shifts.has_shifted_value(second)) {
            return None;
        }
        shifts.search(position, shifts.sample(position))?;
        Some(Self { budget, ..shifts })
    }

    /// Returns by how many items the list has shifted at `position`, if that is within `reach`. Compares only the items
    /// that have one of the changed values.
    fn far_shift(&self, position: Position, reach: usize) -> Option<usize> {
        let sample = self.sample(position);
        let hits = self.far_hits(position, reach);
        let mut best = None;
        let mut limit = sample.differences.checked_sub(sample.gain_min)?;
        let mut budget = self.children.new.len() / FAR_PART;
        for (distance, candidate) in hits {
            let (differences, compared) = self.compare(candidate, sample.nodes, limit);
            budget = budget.saturating_sub(compared);
            if differences <= limit {
                best = Some((distance, candidate));
                limit = differences.saturating_sub(1);
            }
            if differences == 0 || budget == 0 {
                break;
            }
        }
        let (distance, found) = best?;
        let differences = |position| self.compare(position, sample.nodes * FAR_SAMPLE_FACTOR, usize::MAX).0;
        (differences(found) + sample.gain_min * FAR_SAMPLE_FACTOR / 2 <= differences(position)).then_some(distance)
    }

    /// The positions within `reach` at which an item has one of the values that changed at `position`, each after its
    /// distance in items.
    fn far_hits(&self, position: Position, reach: usize) -> Vec<(usize, Position)> {
        let Both { old, new, .. } = self.both;
        let (old_nodes, new_nodes) = (&old.nodes[..self.children.old.end], &new.nodes[..self.children.new.end]);
        let probe = |place| (place, old.node(position.0 + place), new.node(position.1 + place), [0, 0]);
        let mut probes: Vec<_> = self.changed_places(position).map(probe).collect();
        let mut hits = Vec::new();
        let (mut before, mut now) = position;
        // One walk serves both lists and all values, because each step has to wait for memory.
        for distance in 1..=reach {
            (before, now) = (old.after(before), new.after(now));
            if before >= old_nodes.len() && now >= new_nodes.len() {
                break;
            }
            let mut hit = |count: &mut usize, candidate| {
                *count += 1;
                if *count <= FAR_HITS_MAX {
                    hits.push((distance, candidate));
                }
            };
            for (place, old_value, new_value, [old_hits, new_hits]) in &mut probes {
                if old_nodes.get(before + *place).is_some_and(|node| new.are_same(new_value, old, node)) {
                    hit(old_hits, (before, position.1));
                }
                if new_nodes.get(now + *place).is_some_and(|node| old.are_same(old_value, new, node)) {
                    hit(new_hits, (position.0, now));
                }
            }
        }
        hits
    }

    /// Whether an item within reach has one of the values that changed at `position`. Items that change in place mostly
    /// fail this test, which is much cheaper than a search.
    fn has_shifted_value(&self, (before, now): Position) -> bool {
        let Both { old, new, .. } = self.both;
        self.changed_places((before, now)).any(|place| {
            self.occurs_in(old, before..self.children.old.end, place, (new, now + place))
                || self.occurs_in(new, now..self.children.new.end, place, (old, before + place))
        })
    }

    /// The offsets of the nodes that differ within the item at `position`.
    fn changed_places(&self, (before, now): Position) -> impl Iterator<Item = usize> {
        let Both { old, new, .. } = self.both;
        let is_changed = move |place: &usize| !old.is_same_node(before + place, new, now + place);
        (0..new.after(now) - now).filter(is_changed).take(PROBES_MAX)
    }

    /// Whether one of the `items` within reach of the first has the node `at` of `other` at this `place`.
    #[inline]
    fn occurs_in(&self, tape: &Tape, items: Range<usize>, place: usize, (other, at): (&Tape, usize)) -> bool {
        let wanted = other.node(at);
        let nodes = &tape.nodes[..items.end];
        let mut item = items.start;
        for _ in 0..self.reach {
            item += 1 + nodes.get(item).map_or(0, |node| node.descendants());
            let is_same = match (wanted, nodes.get(item + place)) {
                (_, None) => break,
                (Node::Number(one), Some(node)) => matches!(node, Node::Number(another) if one == *another),
                _ => other.is_same_node(at, tape, item + place),
            };
            if is_same {
                return true;
            }
        }
        false
    }

    /// Reports the changes of all items in order.
    pub(super) fn report(mut self, mut report: impl FnMut(Change)) {
        let Both { old, new, .. } = self.both;
        let mut before = self.children.old.start;
        let mut now = self.children.new.start;
        let ends = (self.children.old.end, self.children.new.end);
        // Items also change in place. This many differences have turned out to be no shift.
        let mut usual = 0;
        loop {
            let nodes = old.nodes[before..ends.0].iter().zip(&new.nodes[now..ends.1]);
            let same_end = now + nodes.take_while(|(one, another)| old.are_same(one, new, another)).count();
            while let next = new.after(now)
                && next <= same_end
            {
                report(Change::Unchanged);
                (before, now) = (before + next - now, next);
            }
            let is_over = before == ends.0 || now == ends.1;
            let kept = if is_over { ends } else { self.next_kept((before, now), &mut usual) };
            while before < kept.0 {
                report(Change::Removed { old: before });
                before = old.after(before);
            }
            while now < kept.1 {
                report(Change::Added { new: now });
                now = new.after(now);
            }
            if is_over {
                return;
            }
            report(Change::Kept { old: before, new: now });
            (before, now) = (old.after(before), new.after(now));
        }
    }

    fn next_kept(&mut self, position: Position, usual: &mut usize) -> Position {
        if self.budget == 0 {
            return position;
        }
        let sample = self.sample(position);
        if sample.differences <= *usual {
            return position;
        }
        self.search(position, sample).unwrap_or_else(|| {
            *usual = sample.differences;
            position
        })
    }

    fn sample(&self, position: Position) -> Sample {
        let mut end = position.1;
        let mut items = 0;
        while end < self.children.new.end && (items < 2 || end - position.1 < SAMPLE_NODES_MIN) {
            end = self.both.new.after(end);
            items += 1;
        }
        let nodes = end - position.1;
        Sample { nodes, differences: self.compare(position, nodes, usize::MAX).0, gain_min: (items / 2).max(2) }
    }

    /// Returns the position within reach at which the items are most alike, if they are more alike than at `position`.
    fn search(&mut self, position: Position, sample: Sample) -> Option<Position> {
        let mut limit = sample.differences.checked_sub(sample.gain_min)?;
        let mut best = None;
        let (mut before, mut now) = position;
        for _ in 0..self.reach {
            (before, now) = (self.both.old.after(before), self.both.new.after(now));
            for candidate in [(before, position.1), (position.0, now)] {
                if candidate.0 >= self.children.old.end || candidate.1 >= self.children.new.end {
                    continue;
                }
                let (differences, compared) = self.compare(candidate, sample.nodes, limit);
                self.budget = self.budget.saturating_sub(compared);
                if differences == 0 {
                    return Some(candidate);
                }
                if differences <= limit {
                    best = Some(candidate);
                    limit = differences - 1;
                }
            }
            if self.budget == 0 {
                break;
            }
        }
        best
    }

    /// Counts the nodes that differ, until they exceed `limit`. Nodes beyond a list differ. Also returns how many nodes
    /// it has compared.
    fn compare(&self, (before, now): Position, nodes: usize, limit: usize) -> (usize, usize) {
        let Both { old, new, .. } = self.both;
        let within = nodes.min(self.children.old.end - before).min(self.children.new.end - now);
        let mut differences = nodes - within;
        let mut compared = 0;
        for (one, another) in old.nodes[before..before + within].iter().zip(&new.nodes[now..]) {
            if differences > limit {
                break;
            }
            let is_same = match (one, another) {
                (Node::Number(one), Node::Number(another)) => one == another,
                _ => old.are_same(one, new, another),
            };
            differences += usize::from(!is_same);
            compared += 1;
        }
        (differences, compared)
    }
}

#[cfg(test)]
#[path = "shifts_tests.rs"]
mod tests;
