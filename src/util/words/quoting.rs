//! Records a value that stands for its JSON inside a string.
//!
//! Such a value comes from a [`Sink`], but belongs into a struct that serde writes. So it is recorded first, and then
//! moved to the place of its [`Quoted`].

use serde::{Serialize, Serializer};

use super::{
    NAME_SHIFT, tag,
    writer::{QUOTED, Writer},
};
use crate::util::sink::{Container, Key, Sink};

/// Marks the place of the value that was last given to [`Writer::quote`].
pub(crate) struct Quoted(());

impl Serialize for Quoted {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_unit_struct(QUOTED)
    }
}

pub(crate) struct WordSink<'a> {
    writer: &'a mut Writer,
    is_refused: bool,
}

impl Writer {
    /// Records the value that `write` gives its sink, which may have half the depth of a record. Returns `None` if
    /// `write` does, or if a text is beyond the limit.
    pub(crate) fn quote(&mut self, write: impl FnOnce(&mut WordSink) -> Option<()>) -> Option<Quoted> {
        let start = self.bytes.len();
        let mut sink = WordSink { writer: self, is_refused: false };
        write(&mut sink).filter(|()| !sink.is_refused)?;
        self.quoted = Some(self.bytes.split_off(start));
        Some(Quoted(()))
    }
}

impl Sink for WordSink<'_> {
    type Opened = ();

    fn null(&mut self) {
        self.writer.one_word(tag::NULL, 0);
    }

    fn flag(&mut self, flag: bool) {
        self.writer.one_word(tag::BOOL, flag.into());
    }

    #[inline]
    fn integer(&mut self, number: i64) {
        self.is_refused |= self.writer.serialize_i64(number).is_err();
    }

    #[inline]
    fn float(&mut self, number: f64) {
        self.is_refused |= self.writer.serialize_f64(number).is_err();
    }

    fn text(&mut self, text: &str) {
        self.is_refused |= self.writer.serialize_str(text).is_err();
    }

    #[inline]
    fn key(&mut self, key: &Key) {
        match key {
            Key::Name(name) => match self.writer.names.number_if_spare(name) {
                Some(number) => self.writer.field = (u32::from(number) + 1) << NAME_SHIFT,
                None => self.text(name),
            },
            Key::Index(index) => self.integer((*index).into()),
            Key::Text(text) => self.text(text),
        }
    }

    #[inline]
    fn open(&mut self, container: Container) {
        self.writer.one_word(if container == Container::List { tag::LIST } else { tag::MAP }, 0);
    }

    #[inline]
    fn close(&mut self, (): (), _: u32) {
        self.writer.one_word(tag::END, 0);
    }
}
