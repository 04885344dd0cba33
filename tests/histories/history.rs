//! The recorded requests and answers, with their times.

use std::{
    collections::BTreeMap,
    fmt,
    fs::File,
    io::{BufRead, BufReader, BufWriter, Write},
    path::Path,
    time::Duration,
};

use serde::{Deserialize, Serialize};

/// The target of a call. Objects are independent of each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Object {
    /// A lock.
    Lock(u32),
    /// The snapshot of a room.
    Snapshot(u32),
    /// The seats of a room.
    Seats(u32),
}

/// A client's request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// Acquire the lock.
    Acquire { ttl_ms: u64 },
    /// Extend the lock to `ttl_ms` from now.
    Extend { token: u64, ttl_ms: u64 },
    /// Release the lock.
    Release { token: u64 },
    /// Save a snapshot, whose content is the number of the call.
    Save { version: u64 },
    /// Load the snapshot.
    Load,
    /// Delete the snapshot.
    Delete,
    /// Reserve a seat. With `joined`, the room's owner makes the call and the player joins at once.
    Reserve { seat: u32, joined: bool },
    /// Turn a held seat into a joined one.
    Join { seat: u32 },
    /// Free a seat.
    Leave { seat: u32 },
    /// Count the seats taken.
    Count,
}

/// The response to a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// The call failed and changed nothing.
    Failed(String),
    /// An unexpected error, which no model allows.
    Refused(String),
    /// The call succeeded.
    Done,
    /// The client acquired the lock.
    Acquired { token: u64 },
    /// The lock is already held.
    Held,
    /// The token does not hold the lock.
    NotHeld,
    /// The save was rejected, because the stored version `kept` is at least as new.
    Outdated { kept: u64 },
    /// The loaded snapshot, if any: its version, and the number of the call that saved it.
    Loaded(Option<(u64, u32)>),
    /// The number of taken seats, and how many of their players have joined.
    Seats { taken: u32, joined: u32 },
    /// Every seat is taken.
    Full,
    /// There is no such seat.
    NoSeat,
}

/// One call. Times are microseconds since the start of the history, by one clock for all clients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Call {
    /// Identifies the call within the history.
    pub number: u32,
    /// The node that received the call.
    pub node: usize,
    pub object: Object,
    pub request: Request,
    pub begin_us: u64,
    /// The end time and answer. `None` means an unknown outcome: the call may take effect at any time after its start,
    /// or never.
    pub answer: Option<(u64, Answer)>,
}

impl Call {
    /// The answer, if the outcome is known.
    pub fn answer(&self) -> Option<&Answer> {
        self.answer.as_ref().map(|(_, answer)| answer)
    }

    /// Whether the call leaves every state unchanged.
    pub fn is_read(&self) -> bool {
        let asks = matches!(self.request, Request::Load | Request::Count);
        let refused = [Answer::Held, Answer::Full, Answer::NoSeat];
        let is_refused =
            |answer: &Answer| refused.contains(answer) || matches!(answer, Answer::Failed(_) | Answer::Outdated { .. });
        asks || self.answer().is_some_and(is_refused)
    }

    /// The end time, or `u64::MAX` if the outcome is unknown.
    pub fn end_us(&self) -> u64 {
        self.answer.as_ref().map_or(u64::MAX, |(end_us, _)| *end_us)
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = |us: u64| Duration::from_micros(us).as_secs_f64() * 1000.0;
        write!(f, "{:>9.2} ms  node {}  #{} {:?}", ms(self.begin_us), self.node, self.number, self.request)?;
        match &self.answer {
            Some((end_us, answer)) => write!(f, " = {answer:?} at {:.2} ms", ms(*end_us)),
            None => write!(f, ", outcome unknown"),
        }
    }
}

/// Groups calls by object.
pub fn by_object(calls: Vec<Call>) -> BTreeMap<Object, Vec<Call>> {
    let mut objects: BTreeMap<Object, Vec<Call>> = BTreeMap::new();
    for call in calls {
        objects.entry(call.object).or_default().push(call);
    }
    objects
}

/// Writes a history as JSON, one call per line.
pub fn write(path: &Path, calls: &[Call]) {
    let mut file = BufWriter::new(File::create(path).expect("a new file"));
    for call in calls {
        writeln!(file, "{}", serde_json::to_string(call).expect("plain data")).expect("space on the disk");
    }
    file.flush().expect("space on the disk");
}

/// Reads a history written by [`write`].
pub fn read(path: &Path) -> Vec<Call> {
    let file = BufReader::new(File::open(path).unwrap_or_else(|error| panic!("{}: {error}", path.display())));
    file.lines().map(|line| serde_json::from_str(&line.expect("text")).expect("a call")).collect()
}

/// Shorthand for a call in model tests. Times are in milliseconds.
#[cfg(test)]
pub type Made = (u64, Request, Option<(u64, Answer)>);

/// Expands the shorthand in `made` into numbered calls on `object`.
#[cfg(test)]
pub fn calls(object: Object, made: &[Made]) -> Vec<Call> {
    let call = |(number, (begin_ms, request, answer)): (u32, &Made)| Call {
        number,
        node: 0,
        object,
        request: request.clone(),
        begin_us: begin_ms * 1000,
        answer: answer.clone().map(|(end_ms, answer)| (end_ms * 1000, answer)),
    };
    (0..).zip(made).map(call).collect()
}
