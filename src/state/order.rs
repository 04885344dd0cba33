//! Keeps the keys of a view's objects in the order that players have.
//!
//! A patch names keys by position, and cannot move one towards the front: it would remove and add all keys between the
//! two places. So the move is undone here, before anything is encoded, and a full state has the same order as the
//! patches yield.

use std::ops::Range;

use super::{
    counterparts::{Children, counterparts},
    tape::{Node, Tape},
};

/// Smaller values in a list or in a large map are left as they are. They cost little to send again, and after a list's
/// shift they would take the order of another item.
const VALUE_NODES_MIN: usize = 64;
/// An object with more keys is a large map.
const FIELDS_MAX: u32 = 16;

impl Tape {
    /// Puts the keys that `old` also has into its order. A new key stays behind the one that it follows, so a sorted map
    /// remains sorted. The positions in `non_finite` do not follow.
    pub(crate) fn order_like(&mut self, old: &Self) {
        // The text has the keys of maps as they were written, so most patches of a ticking room end here.
        if old.is_reordered || self.text != old.text {
            self.order_at(0, old, 0);
        }
    }

    fn order_at(&mut self, at: usize, old: &Self, there: usize) {
        let children = Children { old: there + 1..old.after(there), new: at + 1..self.after(at) };
        match (self.node(at), old.node(there)) {
            (Node::List { items, nodes }, Node::List { .. }) if nodes as usize / VALUE_NODES_MIN >= items as usize => {
                self.order_items(old, children);
            }
            (Node::Object { pairs, .. }, Node::Object { .. }) => {
                self.order_pairs(old, children, pairs);
            }
            _ => {}
        }
    }

    fn order_items(&mut self, old: &Self, mut rest: Children) {
        while !rest.old.is_empty() && !rest.new.is_empty() {
            self.order_at(rest.new.start, old, rest.old.start);
            (rest.old.start, rest.new.start) = (old.after(rest.old.start), self.after(rest.new.start));
        }
    }

    fn order_pairs(&mut self, old: &Self, mut rest: Children, count: u32) {
        let nodes_min = if count > FIELDS_MAX { VALUE_NODES_MIN } else { 1 };
        while let ([before, old_value, ..], [now, value, ..]) =
            (&old.nodes[rest.old.clone()], &self.nodes[rest.new.clone()])
            && old.is_same_text(before, self, now)
        {
            let (place, key) = (rest.old.start, rest.new.start);
            let nodes = value.descendants();
            (rest.old.start, rest.new.start) = (place + 2 + old_value.descendants(), key + 2 + nodes);
            if nodes >= nodes_min {
                self.order_at(key + 1, old, place + 1);
            }
        }
        if rest.old.is_empty() || rest.new.is_empty() {
            return;
        }
        // Pairs that follow each other in both objects, with the new ones among them, by their old place.
        let mut runs = Vec::new();
        let (mut run_place, mut run_start) = (0, rest.new.start);
        let mut next_place = 0;
        for (key, place) in counterparts(old, self, rest.clone(), count as usize) {
            let Some(place) = place else { continue };
            if place != next_place {
                runs.push((run_place, run_start..key));
                (run_place, run_start) = (place, key);
            }
            next_place = old.after(place + 1);
            if self.node(key + 1).descendants() >= nodes_min {
                self.order_at(key + 1, old, place + 1);
            }
        }
        runs.push((run_place, run_start..rest.new.end));
        if !runs.is_sorted_by_key(|(place, _)| *place) {
            runs.sort_by_key(|(place, _)| *place);
            self.arrange(rest.new, &runs);
        }
    }

    /// Fills `nodes` with its `runs` in their order. The longest is copied only once, as it is often nearly all.
    fn arrange(&mut self, nodes: Range<usize>, runs: &[(usize, Range<usize>)]) {
        let Some((_, longest)) = runs.iter().max_by_key(|(_, run)| run.len()) else { return };
        let mut others = Vec::with_capacity(nodes.len() - longest.len());
        let mut before = 0;
        for (_, run) in runs {
            if run == longest {
                before = others.len();
            } else {
                others.extend_from_slice(&self.nodes[run.clone()]);
            }
        }
        self.nodes.copy_within(longest.clone(), nodes.start + before);
        self.nodes[nodes.start..][..before].copy_from_slice(&others[..before]);
        self.nodes[nodes][before + longest.len()..].copy_from_slice(&others[before..]);
        self.is_reordered = true;
    }
}

#[cfg(test)]
#[path = "order_tests.rs"]
mod tests;
