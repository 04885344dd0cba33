//! Keeps the keys of a view's objects in the order that players have.
//!
//! A patch names keys by position, and cannot move one towards the front: it would remove and add all keys between the
//! two places. So the move is undone here, before anything is encoded, and a full state has the same order as the
//! patches yield.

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
                self.order_pairs(old, children, if pairs > FIELDS_MAX { VALUE_NODES_MIN } else { 1 });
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

    /// Also orders the values that have at least `nodes_min` nodes.
    fn order_pairs(&mut self, old: &Self, mut rest: Children, nodes_min: usize) {
        let order_value = |tape: &mut Self, key: usize, place: usize| {
            if tape.node(key + 1).descendants() >= nodes_min {
                tape.order_at(key + 1, old, place + 1);
            }
        };
        while !rest.old.is_empty() && !rest.new.is_empty() && self.is_same_node(rest.new.start, old, rest.old.start) {
            order_value(self, rest.new.start, rest.old.start);
            (rest.old.start, rest.new.start) = (old.after(rest.old.start + 1), self.after(rest.new.start + 1));
        }
        if rest.old.is_empty() || rest.new.is_empty() {
            return;
        }
        let mut pairs = counterparts(old, self, &rest);
        let mut last_place = None;
        for (key, place) in &mut pairs {
            if let Some(place) = *place {
                order_value(self, *key, place);
            }
            last_place = place.or(last_place);
            *place = last_place;
        }
        if pairs.is_sorted_by_key(|(_, place)| *place) {
            return;
        }
        pairs.sort_by_key(|(_, place)| *place);
        let mut ordered = Vec::with_capacity(rest.new.len());
        for (key, _) in pairs {
            ordered.extend_from_slice(&self.nodes[key..self.after(key + 1)]);
        }
        self.nodes[rest.new].copy_from_slice(&ordered);
        self.is_reordered = true;
    }
}

#[cfg(test)]
#[path = "order_tests.rs"]
mod tests;
