//! Writes a script's value straight into a sink, and refuses what its readers could not get.
//!
//! `JSON.stringify` is several times slower, and would silently turn a `Map` into `{}`.

pub(super) mod state;

use std::{borrow::Cow, time::Duration};

use rquickjs::{Array, Atom, Coerced, Ctx, Object, Value};

use super::{
    fault::{Fault, FaultKind, OrFault},
    json_sinks::TextSink,
    keys::{Keys, Names},
    limits::{DEPTH_MAX, HOOK_TIME, TEXT_BYTES_MAX, VALUES_MAX},
    objects::table::{self, Class, Classes, Entries},
    well_formed::well_formed,
};
use crate::{
    platform::process::thread_cpu_time,
    util::sink::{Container, Key, Sink},
};

/// How many steps of a path an error names.
const PATH_STEPS_MAX: usize = 12;
/// The time to write a `BigInt` grows faster than its length, so the limit of text bounds it only for shorter ones.
const QUICK_DIGITS_MAX: usize = 200;

/// Who reads a value. That decides what becomes of a `Map`, a `Set` or an instance of a listed class.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Audience {
    /// They get it as plain data.
    Players,
    /// It is refused, since a hook or a backend would get it back without its class.
    Servers,
    /// [`state`] writes it with a note.
    Snapshot,
}

/// Writes `value`, which errors call `name`, for players. After an error, the sink has only a part of it.
pub(super) fn write(value: &Value<'_>, name: &str, names: &Names, sink: &mut impl Sink) -> Result<(), Fault> {
    Walk::new(value.ctx(), names, Audience::Players, sink)?.value(value, 0).map_err(|failure| failure.into_fault(name))
}

/// Returns `value` as JSON text, with its keys in their order.
pub(super) fn json(value: &Value<'_>, name: &str, audience: Audience) -> Result<String, Fault> {
    let mut sink = TextSink::default();
    let written = Walk::new(value.ctx(), &Names::default(), audience, &mut sink)?.value(value, 0);
    written.map(|()| sink.finish()).map_err(|failure| failure.into_fault(name))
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
    classes: Classes<'js>,
}

impl<'a, 'js, S: Sink> Walk<'a, 'js, S> {
    fn new(js: &'a Ctx<'js>, names: &'a Names, audience: Audience, sink: &'a mut S) -> Result<Self, Fault> {
        Ok(Self {
            output: Output { js, sink, audience, values: 0, text_bytes: 0, has_replaced: false, slow_since: None },
            keys: Keys::new(names),
            object_prototype: Object::new(js.clone()).or_fault(js)?.get_prototype(),
            classes: Classes::default(),
        })
    }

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
            self.instance(value, depth + 1)
        }
    }

    #[inline(never)]
    fn instance(&mut self, value: &Value<'js>, depth: usize) -> Walked {
        let js = self.output.js;
        let class = caught(js, self.classes.of(value))?.filter(|_| self.output.audience == Audience::Players);
        let Some((class, object)) = class.zip(value.as_object()) else { return self.output.not_json(value) };
        if let Some(entries) = caught(js, class.entries_of(object))? {
            return self.entries(&entries, depth);
        }
        match &class.show {
            Some(show) => self.value(&caught(js, show.call((value.clone(),)))?, depth),
            None => self.fields_and_getters(object, &class, depth),
        }
    }

    fn entries(&mut self, entries: &Entries<'js>, depth: usize) -> Walked {
        let js = self.output.js;
        let opened = self.output.sink.open(Container::Object);
        let mut children = 0;
        for (position, key) in entries.keys.iter().enumerate() {
            let value: Value = caught(js, entries.values.get(position))?;
            self.output.count(key.bytes(), 1)?;
            if !value.is_undefined() {
                children += 1;
                self.output.sink.key(key);
                self.value(&value, depth).map_err(|failure| failure.under(key))?;
            }
        }
        self.output.sink.close(opened, children);
        Ok(())
    }

    /// Writes what TypeScript gives an instance, apart from its functions.
    fn fields_and_getters(&mut self, object: &Object<'js>, class: &Class<'js>, depth: usize) -> Walked {
        let js = self.output.js;
        let fields: Vec<Atom> = caught(js, object.keys().collect())?;
        // A vector's getter may return a vector, and so on without end.
        let was_in_getter = class.is_in_getter.get();
        let getters = class.getters.iter().filter(|getter| !was_in_getter && !fields.contains(getter));
        let opened = self.output.sink.open(Container::Object);
        let mut children = 0;
        for (position, atom) in fields.iter().chain(getters).enumerate() {
            class.is_in_getter.set(was_in_getter || position >= fields.len());
            let key = caught(js, self.keys.get(atom, position))?.clone();
            let value: Value = caught(js, object.get(atom.clone())).map_err(|failure| failure.under(&key))?;
            self.output.count(key.bytes(), 1)?;
            if !value.is_undefined() && !value.is_function() {
                children += 1;
                self.output.sink.key(&key);
                self.value(&value, depth).map_err(|failure| failure.under(&key))?;
            }
        }
        class.is_in_getter.set(was_in_getter);
        self.output.sink.close(opened, children);
        Ok(())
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
    audience: Audience,
    values: usize,
    text_bytes: usize,
    /// Set when a string has lost half of a surrogate pair.
    has_replaced: bool,
    /// The CPU time after the first long `BigInt`.
    slow_since: Option<Duration>,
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
            let Some(string) = value.as_string() else { return self.not_json(value) };
            let string = caught(self.js, string.clone().to_cstring())?;
            self.count(string.len(), 0)?;
            let text = well_formed(string.as_bytes());
            self.has_replaced = matches!(text, Cow::Owned(_));
            self.sink.text(&text);
        }
        Ok(())
    }

    /// Players get a constant function's name, and a `BigInt` like any integer of Rust.
    #[cold]
    fn not_json(&mut self, value: &Value<'js>) -> Walked {
        if self.audience != Audience::Players {
            return refuse_kind(value, self.audience);
        }
        if value.is_big_int() {
            let Coerced(digits) = caught(self.js, value.get::<Coerced<String>>())?;
            self.count(digits.len(), 0)?;
            self.check_time(digits.len())?;
            match digits.parse::<i64>() {
                Ok(number) if number.unsigned_abs() < 1 << 53 => self.sink.integer(number),
                _ => self.sink.text(&digits),
            }
            return Ok(());
        }
        let name = caught(self.js, table::constant_name(value))?.filter(|_| value.is_function() || value.is_symbol());
        name.map_or_else(|| refuse_kind(value, Audience::Players), |name| self.other(&name))
    }

    /// Call after each `BigInt`. The engine does not interrupt its conversion.
    fn check_time(&mut self, digits: usize) -> Walked {
        if digits > QUICK_DIGITS_MAX {
            let now = thread_cpu_time();
            if now.saturating_sub(*self.slow_since.get_or_insert(now)) > HOOK_TIME.cpu_time {
                return Err(Failure::new(Fault::new(FaultKind::Stopped, HOOK_TIME.problem)));
            }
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
fn refuse_kind(value: &Value<'_>, audience: Audience) -> Walked {
    let class = value.as_object().filter(|_| !value.is_proxy()).and_then(|object| {
        let name = object.get::<_, Object>("constructor").and_then(|class| class.get::<_, String>("name"));
        name.or_fault(value.ctx()).ok()
    });
    let kind = class.as_deref().unwrap_or(if value.is_big_int() { "BigInt" } else { value.type_name() });
    let problem = if audience == Audience::Servers || value.is_proxy() {
        "not plain data: use objects, arrays, strings, numbers and booleans"
    } else if value.is_function() || value.is_symbol() {
        "which `constants` does not list: declare it at the top of a module, and add it there"
    } else {
        "which `classes` does not list: add it there, or use plain data"
    };
    refuse(&format!("is a {kind}, {problem}"))
}
