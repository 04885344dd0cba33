//! Turns the parts of a walk into JSON, as text or as a `Value`.

use serde::Serialize;
use serde_json::Value;

use crate::util::sink::{Container, Key, Sink};

/// Writes the text that `serde_json` would. Each value is followed by a comma until its container closes.
#[derive(Default)]
pub(super) struct TextSink(Vec<u8>);

impl TextSink {
    pub(super) fn finish(mut self) -> String {
        self.0.pop();
        // Only valid UTF-8 was appended.
        String::from_utf8(self.0).unwrap_or_default()
    }

    #[inline]
    fn write(&mut self, scalar: impl Serialize, next: u8) {
        // Writing a scalar to a `Vec` cannot fail.
        _ = serde_json::to_writer(&mut self.0, &scalar);
        self.0.push(next);
    }
}

impl Sink for TextSink {
    /// The closing bracket.
    type Opened = u8;

    fn null(&mut self) {
        self.write((), b',');
    }

    fn flag(&mut self, flag: bool) {
        self.write(flag, b',');
    }

    #[inline]
    fn integer(&mut self, number: i64) {
        self.write(number, b',');
    }

    fn float(&mut self, number: f64) {
        self.write(number, b',');
    }

    fn text(&mut self, text: &str) {
        self.write(text, b',');
    }

    fn key(&mut self, key: &Key) {
        match key {
            Key::Name(name) => self.write(name, b':'),
            Key::Text(text) => self.write(text, b':'),
            Key::Index(index) => {
                self.0.push(b'"');
                self.write(index, b'"');
                self.0.push(b':');
            }
        }
    }

    fn open(&mut self, container: Container) -> u8 {
        let [open, close] = if container == Container::List { *b"[]" } else { *b"{}" };
        self.0.push(open);
        close
    }

    fn close(&mut self, bracket: u8, children: u32) {
        if children > 0 {
            self.0.pop();
        }
        self.0.extend([bracket, b',']);
    }
}

/// Keeps keys and values on stacks until their container closes.
#[derive(Default)]
pub(super) struct ValueSink {
    keys: Vec<String>,
    values: Vec<Value>,
}

impl ValueSink {
    pub(super) fn finish(mut self) -> Value {
        self.values.pop().unwrap_or_default()
    }
}

impl Sink for ValueSink {
    type Opened = Container;

    fn null(&mut self) {
        self.values.push(Value::Null);
    }

    fn flag(&mut self, flag: bool) {
        self.values.push(flag.into());
    }

    fn integer(&mut self, number: i64) {
        self.values.push(number.into());
    }

    fn float(&mut self, number: f64) {
        self.values.push(number.into());
    }

    fn text(&mut self, text: &str) {
        self.values.push(text.into());
    }

    fn key(&mut self, key: &Key) {
        self.keys.push(key.to_string());
    }

    fn open(&mut self, container: Container) -> Container {
        container
    }

    fn close(&mut self, container: Container, children: u32) {
        let values = self.values.drain(self.values.len() - children as usize..);
        let closed = match container {
            Container::List => values.collect(),
            Container::Object => self.keys.drain(self.keys.len() - values.len()..).zip(values).collect(),
        };
        self.values.push(closed);
    }
}
