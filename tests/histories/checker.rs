//! Checks whether a history is linearizable: each call must appear to take effect atomically between its start and end.
//!
//! The search follows Wing and Gong ("Testing and verifying concurrent objects", 1993), with Lowe's memoization and
//! just-in-time linearization ("Testing for linearizability", 2017). It linearizes calls in completion order, and moves
//! another call earlier only if an answer requires that. A call with an unknown outcome may take effect at any time
//! after its start, or never. Of two linearizations that reach the same state, the search keeps the one that uses fewer
//! such calls.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, BinaryHeap},
    fmt::Debug,
    rc::Rc,
};

use crate::history::{Answer, Call, Request};

/// The sequential specification of an object. `Default` is its initial state.
pub trait Model: Clone + Default + Ord + Debug {
    /// Returns the state after `call`, or `None` if the call's answer is impossible in this state. For an unanswered
    /// call, any answer is allowed, and the model may return `None` if the call has no relevant effect.
    fn after(&self, call: &Call) -> Option<Self>;
}

/// The result of a check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// The history is linearizable.
    Fine,
    /// The history is not linearizable.
    Wrong {
        /// Number of the first call, in completion order, that cannot be linearized.
        call: u32,
        /// The possible states before the call that cannot be linearized.
        before: BTreeSet<String>,
    },
    /// The search reached its effort limit.
    Undecided,
}

impl Verdict {
    pub fn is_wrong(&self) -> bool {
        matches!(self, Self::Wrong { .. })
    }
}

/// Checks the calls of one object. Gives up after `effort` partial linearizations.
pub fn check<M: Model>(calls: &[Call], effort: usize) -> Verdict {
    let search = Search::new(calls);
    let mut seen = Seen::default();
    let mut waiting = BinaryHeap::new();
    let mut furthest = (0, BTreeSet::new());
    let start = Rc::new(search.with_reads(0, Past::<M>::default()));
    waiting.push(Partial { explained: 0, before: Vec::new(), order: Reverse(0), from: Rc::clone(&start), past: start });
    for looked_at in 0.. {
        let Some(partial) = waiting.pop() else { break };
        let Some(ending) = search.by_end.get(partial.explained) else { return Verdict::Fine };
        if looked_at == effort {
            return Verdict::Undecided;
        }
        if partial.before.is_empty() && partial.explained >= furthest.0 {
            if partial.explained > furthest.0 {
                furthest = (partial.explained, BTreeSet::new());
            }
            furthest.1.insert(format!("{:?}", partial.past.state));
        }
        for next in search.next(&partial, *ending) {
            if seen.insert(next.explained, &next.past) {
                waiting.push(Partial { order: Reverse(seen.count), ..next });
            }
        }
    }
    let call = search.by_end[furthest.0];
    Verdict::Wrong { call: search.calls[call].number, before: furthest.1 }
}

/// The model state and the calls linearized so far.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Past<M> {
    state: M,
    /// Calls that are linearized but have not yet returned.
    done: BTreeSet<usize>,
    /// The calls of unknown outcome that have taken effect.
    used: BTreeSet<usize>,
}

/// A linearization of a prefix of the history. The search prefers longer prefixes, then fewer calls in `before`.
#[derive(Debug)]
struct Partial<M> {
    explained: usize,
    /// Concurrent calls that are linearized before the call that returns next.
    before: Vec<usize>,
    order: Reverse<usize>,
    /// The state without the calls in `before`.
    from: Rc<Past<M>>,
    past: Rc<Past<M>>,
}

impl<M> Partial<M> {
    fn rank(&self) -> (usize, Reverse<usize>, Reverse<usize>) {
        (self.explained, Reverse(self.before.len()), self.order)
    }
}

impl<M> PartialEq for Partial<M> {
    fn eq(&self, other: &Self) -> bool {
        self.rank() == other.rank()
    }
}

impl<M> Eq for Partial<M> {}

impl<M> PartialOrd for Partial<M> {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl<M> Ord for Partial<M> {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.rank().cmp(&other.rank())
    }
}

/// Visited search states, keyed by prefix length, model state and `Past::done`.
#[derive(Debug)]
struct Seen<M> {
    pasts: BTreeMap<(usize, M, BTreeSet<usize>), Vec<BTreeSet<usize>>>,
    count: usize,
}

impl<M> Default for Seen<M> {
    fn default() -> Self {
        Self { pasts: BTreeMap::new(), count: 0 }
    }
}

impl<M: Model> Seen<M> {
    /// Records `past` as visited. Returns `false` if `past` is redundant: the search has already reached the same state
    /// using only a subset of the unanswered calls in `past.used`.
    fn insert(&mut self, explained: usize, past: &Past<M>) -> bool {
        let others = self.pasts.entry((explained, past.state.clone(), past.done.clone())).or_default();
        let is_new = !others.iter().any(|other| other.is_subset(&past.used));
        if is_new {
            others.retain(|other| !past.used.is_subset(other));
            others.push(past.used.clone());
            self.count += 1;
        }
        is_new
    }
}

struct Search<'a> {
    /// All calls, sorted by start time.
    calls: Vec<&'a Call>,
    /// Indexes of the calls with a known outcome, sorted by end time.
    by_end: Vec<usize>,
    /// For each call in `by_end`, the calls that may take effect before it returns.
    open: Vec<Vec<usize>>,
    older: Vec<Option<usize>>,
}

impl<'a> Search<'a> {
    fn new(calls: &'a [Call]) -> Self {
        let mut calls: Vec<&Call> = calls.iter().filter(|call| !(call.is_read() && call.answer.is_none())).collect();
        calls.sort_by_key(|call| call.begin_us);
        let mut by_end: Vec<usize> = (0..calls.len()).filter(|at| calls[*at].answer.is_some()).collect();
        by_end.sort_by_key(|at| calls[*at].end_us());
        let mut has_ended = BTreeSet::new();
        let open = by_end.iter().map(|ending| {
            let begun = calls.partition_point(|call| call.begin_us <= calls[*ending].end_us());
            let open = (0..begun).filter(|at| !has_ended.contains(at)).collect();
            has_ended.insert(*ending);
            open
        });
        Self { open: open.collect(), older: previous_equal_calls(&calls), by_end, calls }
    }

    /// Returns all ways to extend `partial` by one call. The added call is either `ending` (the next call to complete)
    /// or a concurrent call.
    fn next<M: Model>(&self, partial: &Partial<M>, ending: usize) -> Vec<Partial<M>> {
        let Partial { explained, before, from, past, .. } = partial;
        let mut all = Vec::new();
        let mut ended = if past.done.contains(&ending) { Some(Past::clone(past)) } else { None };
        if ended.is_none() {
            ended = self.take_effect(*explained, past, ending).filter(|past| !self.could_wait(partial, ending, past));
            for at in self.open[*explained].iter().copied().filter(|at| *at != ending) {
                let Some(next) = self.take_effect(*explained, past, at) else { continue };
                let before = before.iter().copied().chain([at]).collect();
                let (from, past) = (Rc::clone(from), Rc::new(next));
                all.push(Partial { explained: *explained, before, order: Reverse(0), from, past });
            }
        }
        if let Some(mut past) = ended {
            past.done.remove(&ending);
            let past = Rc::new(self.with_reads(explained + 1, past));
            let (explained, from) = (explained + 1, Rc::clone(&past));
            all.push(Partial { explained, before: Vec::new(), order: Reverse(0), from, past });
        }
        all
    }

    /// Whether a call in `partial.before` could instead take effect after `ending` with the same result. The search
    /// defers such a call until an answer depends on it.
    fn could_wait<M: Model>(&self, partial: &Partial<M>, ending: usize, ended: &Past<M>) -> bool {
        let Partial { explained, before, from, .. } = partial;
        let leads_there = |order: [&[usize]; 4]| {
            let past = order.concat().into_iter().try_fold(Past::clone(from), |past, at| {
                if past.done.contains(&at) { Some(past) } else { self.take_effect(*explained, &past, at) }
            });
            past.is_some_and(|past| past.state == ended.state && past.done.is_superset(&ended.done))
        };
        (0..before.len()).any(|at| {
            let (first, rest) = before.split_at(at);
            let (one, others) = rest.split_at(1);
            leads_there([first, &[ending], one, others]) || leads_there([first, others, &[ending], one])
        })
    }

    fn take_effect<M: Model>(&self, explained: usize, past: &Past<M>, at: usize) -> Option<Past<M>> {
        let call = self.calls[at];
        let older_is_used = self.older[at].is_none_or(|older| past.used.contains(&older));
        if call.is_read() || past.done.contains(&at) || past.used.contains(&at) || !older_is_used {
            return None;
        }
        let mut next = Past { state: past.state.after(call)?, ..past.clone() };
        if call.answer.is_some() {
            next.done.insert(at);
        } else if next.state == past.state {
            return None;
        } else {
            next.used.insert(at);
        }
        Some(self.with_reads(explained, next))
    }

    /// Linearizes every pending read whose answer matches the state. This is always safe, because reads change nothing.
    fn with_reads<M: Model>(&self, explained: usize, mut past: Past<M>) -> Past<M> {
        for at in self.open.get(explained).into_iter().flatten() {
            let call = self.calls[*at];
            let fits = || matches!(call.answer(), Some(Answer::Failed(_))) || past.state.after(call).is_some();
            if call.is_read() && !past.done.contains(at) && fits() {
                past.done.insert(*at);
            }
        }
        past
    }
}

/// For each unanswered call, returns the index of the previous unanswered call with an equal request. The two calls are
/// interchangeable, so the search uses the older call first. Saves are excluded, because each save has unique content.
fn previous_equal_calls(calls: &[&Call]) -> Vec<Option<usize>> {
    let is_alike = |at: usize| calls[at].answer.is_none() && !matches!(calls[at].request, Request::Save { .. });
    let is_equal = |at: usize, other: usize| is_alike(other) && calls[other].request == calls[at].request;
    let older = |at| if is_alike(at) { (0..at).rev().find(|other| is_equal(at, *other)) } else { None };
    (0..calls.len()).map(older).collect()
}
