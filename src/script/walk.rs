//! Writes a script's value straight into a sink, and checks that it is plain data.
//!
//! `JSON.stringify` is several times slower, and would silently turn a `Map` into `{}`.

use rquickjs::{Array, Atom, Ctx, Object, Value};

use super::{
    fault::{Fault, FaultKind, OrFault},
    json_sinks::TextSink,
    keys::{Keys, Names},
    limits::{DEPTH_MAX, TEXT_BYTES_MAX, VALUES_MAX},
    well_formed::well_formed,
};
use crate::util::sink::{Container, Key, Sink};

/// How many steps of a path an error names.
const PATH_STEPS_MAX: usize = 12;

/// Writes `value`, which errors call `name`. After an error, the sink has only a part of it.
pub(super) fn write(value: &Value<'_>, name: &str, names: &Names, sink: &mut impl Sink) -> Result<(), Fault> {
    write_and_count(value, name, names, sink).map(drop)
}

/// Like [`write`], and returns the number of values.
pub(super) fn write_and_count(
    value: &Value<'_>,
    name: &str,
    names: &Names,
    sink: &mut impl Sink,
) -> Result<usize, Fault> {
    let js = value.ctx();
    let mut walk = Walk {
        output: Output { js, sink, values: 0, text_bytes: 0 },
        keys: Keys::new(names),
        object_prototype: Object::new(js.clone()).or_fault(js)?.get_prototype(),
    };
    walk.value(value, 0).map_err(|failure| failure.into_fault(name))?;
    Ok(walk.output.values)
}

/// Returns `value` as JSON text, with its keys in their order.
pub(super) fn json(value: &Value<'_>, name: &str) -> Result<String, Fault> {
    let mut sink = TextSink::default();
    write(value, name, &Names::default(), &mut sink)?;
    Ok(sink.finish())
}

pub(super) fn text(string: rquickjs::String<'_>) -> rquickjs::Result<String> {
    Ok(well_formed(string.to_cstring()?.as_bytes()).into_owned())
}

/// The box keeps the result of each step in a register.
type Walked<T = ()> = Result<T, Box<Failure>>;

struct Walk<'a, 'js, S> {
    output: Output<'a, 'js, S>,
    keys: Keys<'a, 'js>,
    object_prototype: Option<Object<'js>>,
}

impl<'js, S: Sink> Walk<'_, 'js, S> {
    #[expect(clippy::inline_always, reason = "a call costs as much as a number")]
    #[inline(always)]
    fn value(&mut self, value: &Value<'js>, depth: usize) -> Walked {
        if value.is_object() { self.container(value, depth) } else { self.output.scalar(value) }
    }

    fn container(&mut self, value: &Value<'js>, depth: usize) -> Walked {
        let is_plain = |object: &&Object<'js>| {
            !value.is_proxy() && object.get_prototype().is_none_or(|own| Some(own) == self.object_prototype)
        };
        if depth == DEPTH_MAX {
            refuse("is more than 64 levels deep, or contains itself")
        } else if value.is_array()
            // Alone, this would ask the engine for each other class of an object.
            && let Some(array) = value.as_array()
        {
            self.list(array, depth + 1)
        } else if let Some(object) = value.as_object().filter(is_plain) {
            self.object(object, depth + 1)
        } else {
            not_plain(value)
        }
    }

    fn list(&mut self, array: &Array<'js>, depth: usize) -> Walked {
        let length = array.len();
        self.output.count(0, length)?;
        let opened = self.output.sink.open(Container::List);
        for index in 0..length {
            let value = caught(self.output.js, array.get(index))?;
            self.value(&value, depth).map_err(|failure| failure.within(format!("[{index}]")))?;
        }
        self.output.sink.close(opened, u32::try_from(length).unwrap_or(u32::MAX));
        Ok(())
    }

    fn object(&mut self, object: &Object<'js>, depth: usize) -> Walked {
        let opened = self.output.sink.open(Container::Object);
        let mut children = 0;
        for (position, atom) in object.keys::<Atom>().enumerate() {
            let atom = caught(self.output.js, atom)?;
            let key = caught(self.output.js, self.keys.get(&atom, position))?;
            let value: Value = caught(self.output.js, object.get(atom))?;
            self.output.count(key.bytes(), 1)?;
            if value.is_undefined() {
                continue;
            }
            children += 1;
            self.output.sink.key(key);
            if value.is_object() {
                // Its own keys may replace this one in the cache.
                let key = key.clone();
                self.container(&value, depth).map_err(|failure| failure.under(&key))?;
            } else {
                self.output.scalar(&value).map_err(|failure| failure.under(key))?;
            }
        }
        self.output.sink.close(opened, children);
        Ok(())
    }
}

/// The part of a walk that can be used while a key is borrowed.
struct Output<'a, 'js, S> {
    js: &'a Ctx<'js>,
    sink: &'a mut S,
    values: usize,
    text_bytes: usize,
}

impl<'js, S: Sink> Output<'_, 'js, S> {
    #[expect(clippy::inline_always, reason = "a call costs as much as a number")]
    #[inline(always)]
    fn scalar(&mut self, value: &Value<'js>) -> Walked {
        if let Some(number) = value.as_int() {
            self.sink.integer(number.into());
            Ok(())
        } else if let Some(number) = value.as_float() {
            self.float(number);
            Ok(())
        } else {
            self.other(value)
        }
    }

    #[expect(clippy::cast_possible_truncation, clippy::cast_precision_loss, reason = "the result is compared")]
    #[inline]
    fn float(&mut self, number: f64) {
        // The engine has any large or computed integer as a float, but clients with types need an integer.
        let whole = number as i64;
        if (whole as f64).to_bits() == (number + 0.0).to_bits() && whole.unsigned_abs() < 1 << 53 {
            self.sink.integer(whole);
        } else if number.is_finite() {
            self.sink.float(number);
        } else {
            self.sink.null();
        }
    }

    fn other(&mut self, value: &Value<'js>) -> Walked {
        if let Some(flag) = value.as_bool() {
            self.sink.flag(flag);
        } else if value.is_null() || value.is_undefined() {
            self.sink.null();
        } else {
            let Some(string) = value.as_string() else { return not_plain(value) };
            let string = caught(self.js, string.clone().to_cstring())?;
            self.count(string.len(), 0)?;
            self.sink.text(&well_formed(string.as_bytes()));
        }
        Ok(())
    }

    #[inline]
    fn count(&mut self, text_bytes: usize, values: usize) -> Walked {
        self.text_bytes += text_bytes;
        self.values += values;
        if self.values > VALUES_MAX {
            refuse("is beyond the limit of 500,000 values")
        } else if self.text_bytes > TEXT_BYTES_MAX {
            refuse("is beyond the limit of 32 MiB of text")
        } else {
            Ok(())
        }
    }
}

struct Failure {
    fault: Fault,
    /// From the faulty value outwards.
    path: Vec<String>,
}

#[expect(clippy::unnecessary_box_returns, reason = "see `Walked`")]
impl Failure {
    #[cold]
    fn new(fault: Fault) -> Box<Self> {
        Box::new(Self { fault, path: Vec::new() })
    }

    #[cold]
    fn within(mut self: Box<Self>, step: String) -> Box<Self> {
        self.path.push(step);
        self
    }

    #[cold]
    fn under(self: Box<Self>, key: &Key) -> Box<Self> {
        self.within(format!(".{key:.64}"))
    }

    fn into_fault(self, name: &str) -> Fault {
        let Self { fault, path } = self;
        let path: String = path.into_iter().rev().take(PATH_STEPS_MAX).collect();
        let message = match fault.kind {
            FaultKind::NotData => format!("{name}{path} {}", fault.message),
            FaultKind::Thrown if !path.is_empty() => format!("{} (in {name}{path})", fault.message),
            _ => return fault,
        };
        Fault { stack: fault.stack, causes: fault.causes, ..Fault::new(fault.kind, message) }
    }
}

#[inline]
fn caught<T>(js: &Ctx<'_>, outcome: rquickjs::Result<T>) -> Walked<T> {
    outcome.map_err(|error| Failure::new(Fault::caught(js, &error)))
}

#[cold]
fn refuse(problem: &str) -> Walked {
    Err(Failure::new(Fault::new(FaultKind::NotData, problem)))
}

#[cold]
fn not_plain(value: &Value<'_>) -> Walked {
    let class = value.as_object().filter(|_| !value.is_proxy()).and_then(|object| {
        let name = object.get::<_, Object>("constructor").and_then(|class| class.get::<_, String>("name"));
        name.or_fault(value.ctx()).ok()
    });
    let kind = class.as_deref().unwrap_or(if value.is_big_int() { "BigInt" } else { value.type_name() });
    refuse(&format!("is a {kind}, not plain data: use objects, arrays, strings, numbers and booleans"))
}
