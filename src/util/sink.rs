//! Receives plain data whose shape is known only at run time, such as a script's state.
//!
//! Unlike a serde serializer, a sink cannot fail, and one object can have both names and other keys.

use std::{fmt, rc::Rc};

/// Takes the parts of one value in the order of its JSON.
pub(crate) trait Sink {
    /// What `close` needs to know of its `open`.
    type Opened;

    fn null(&mut self);
    fn flag(&mut self, flag: bool);
    /// Takes an integer that JavaScript holds exactly.
    fn integer(&mut self, number: i64);
    /// Takes any other finite number.
    fn float(&mut self, number: f64);
    fn text(&mut self, text: &str);
    /// Precedes each value of an object.
    fn key(&mut self, key: &Key);
    fn open(&mut self, container: Container) -> Self::Opened;
    fn close(&mut self, opened: Self::Opened, children: u32);
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Container {
    List,
    Object,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Key {
    /// Like the field of a struct, it is compared by its address.
    Name(&'static str),
    Index(u32),
    Text(Rc<str>),
}

impl Key {
    /// The length of its text.
    #[inline]
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Name(name) => name.len(),
            Self::Index(index) => index.checked_ilog10().unwrap_or(0) as usize + 1,
            Self::Text(text) => text.len(),
        }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => name.fmt(f),
            Self::Index(index) => index.fmt(f),
            Self::Text(text) => text.fmt(f),
        }
    }
}
