//! Writes a script's value straight into a serializer, and checks that it is plain data.
//!
//! `JSON.stringify` is several times slower, and would silently turn a `Map` into `{}`.

use std::{
    borrow::Cow,
    cell::{Cell, RefCell},
    collections::HashSet,
};

use rquickjs::{Atom, Ctx, Object, Value, atom::PredefinedAtom};
use serde::{
    Serialize, Serializer,
    ser::{Error, SerializeMap, SerializeSeq},
};

use super::{
    fault::{Fault, FaultKind, OrFault},
    limits::{DEPTH_MAX, TEXT_BYTES_MAX, VALUES_MAX},
};
use crate::state::{hundredths, tenths};

/// How many steps of a path an error names.
const PATH_STEPS_MAX: usize = 12;
/// How many keys of an object are kept for the next one at its depth.
const KEPT_KEYS_MAX: usize = 32;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    Exact,
    /// To this many decimals.
    Rounded(u8),
    /// Fails at a value that would be restored as null.
    FindNulls,
    /// Fails at the second reference to an object.
    FindShared,
}

/// Serializes `value`, which errors call `name`. The inner error is the serializer's own.
pub(super) fn write<S: Serializer>(
    value: &Value<'_>,
    name: &str,
    mode: Mode,
    serializer: S,
) -> Result<Result<S::Ok, S::Error>, Fault> {
    let walk = Walk::new(value.ctx(), mode)?;
    let written = Node { walk: &walk, value, depth: 0 }.serialize(serializer);
    match walk.fault.into_inner() {
        None => Ok(written),
        Some(Fault { kind: FaultKind::NotData, message, .. }) => {
            let path: String = walk.path.into_inner().into_iter().rev().take(PATH_STEPS_MAX).collect();
            Err(Fault::new(FaultKind::NotData, format!("{name}{path} {message}")))
        }
        Some(fault) => Err(fault),
    }
}

/// Returns `value` as JSON text, with its keys in their order.
pub(super) fn json(value: &Value<'_>, name: &str, mode: Mode) -> Result<String, Fault> {
    let mut bytes = Vec::new();
    let written = write(value, name, mode, &mut serde_json::Serializer::new(&mut bytes))?;
    let text = written.ok().and_then(|()| String::from_utf8(bytes).ok());
    text.ok_or_else(|| Fault::new(FaultKind::NotData, format!("{name} cannot be written as JSON")))
}

pub(super) fn text(string: rquickjs::String<'_>) -> rquickjs::Result<String> {
    Ok(well_formed(string.to_cstring()?.as_bytes()).into_owned())
}

/// Replaces each half of a surrogate pair, which `slice` can leave, by one U+FFFD. The string keeps its length.
fn well_formed(wtf8: &[u8]) -> Cow<'_, str> {
    let replaced = |invalid: &[u8]| if invalid.starts_with(&[0xed]) { "\u{fffd}" } else { "" };
    str::from_utf8(wtf8).map_or_else(
        |_| wtf8.utf8_chunks().flat_map(|chunk| [chunk.valid(), replaced(chunk.invalid())]).collect(),
        Cow::Borrowed,
    )
}

type Keys<'js> = Vec<(Atom<'js>, String)>;

struct Walk<'js> {
    js: Ctx<'js>,
    mode: Mode,
    object_prototype: Option<Object<'js>>,
    values: Cell<usize>,
    text_bytes: Cell<usize>,
    /// The keys of the last object at each depth. The items of a list mostly have the same.
    keys: [RefCell<Keys<'js>>; DEPTH_MAX],
    seen: RefCell<HashSet<Value<'js>>>,
    fault: RefCell<Option<Fault>>,
    /// From the faulty value outwards.
    path: RefCell<Vec<String>>,
}

impl<'js> Walk<'js> {
    fn new(js: &Ctx<'js>, mode: Mode) -> Result<Self, Fault> {
        Ok(Self {
            js: js.clone(),
            mode,
            object_prototype: Object::new(js.clone()).or_fault(js)?.get_prototype(),
            values: Cell::new(0),
            text_bytes: Cell::new(0),
            keys: [const { RefCell::new(Vec::new()) }; DEPTH_MAX],
            seen: RefCell::default(),
            fault: RefCell::default(),
            path: RefCell::default(),
        })
    }

    #[cold]
    fn fail<E: Error>(&self, fault: Fault) -> E {
        self.fault.replace(Some(fault));
        E::custom("the walk has the cause")
    }

    #[cold]
    fn refuse<E: Error>(&self, problem: &str) -> E {
        self.fail(Fault::new(FaultKind::NotData, problem))
    }

    #[inline]
    fn check<T, E: Error>(&self, outcome: rquickjs::Result<T>) -> Result<T, E> {
        outcome.map_err(|error| self.fail(Fault::caught(&self.js, &error)))
    }

    #[inline]
    fn count<E: Error>(&self, text_bytes: usize, values: usize) -> Result<(), E> {
        self.text_bytes.update(|sum| sum + text_bytes);
        self.values.update(|sum| sum + values);
        if self.values.get() > VALUES_MAX {
            Err(self.refuse("is beyond the limit of 500,000 values"))
        } else if self.text_bytes.get() > TEXT_BYTES_MAX {
            Err(self.refuse("is beyond the limit of 32 MiB of text"))
        } else {
            Ok(())
        }
    }
}

struct Node<'a, 'js> {
    walk: &'a Walk<'js>,
    value: &'a Value<'js>,
    depth: usize,
}

impl Serialize for Node<'_, '_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { walk, value, .. } = *self;
        if let Some(number) = value.as_int() {
            serializer.serialize_i32(number)
        } else if let Some(number) = value.as_float() {
            self.float(number, serializer)
        } else if let Some(flag) = value.as_bool() {
            serializer.serialize_bool(flag)
        } else if value.is_undefined() && walk.mode == Mode::FindNulls {
            Err(walk.refuse("is undefined, and will be null after a restore"))
        } else if value.is_null() || value.is_undefined() {
            serializer.serialize_unit()
        } else if let Some(object) = value.as_object() {
            self.container(object, serializer)
        } else if let Some(string) = value.as_string() {
            let string = walk.check(string.clone().to_cstring())?;
            walk.count(string.len(), 0)?;
            serializer.serialize_str(&well_formed(string.as_bytes()))
        } else {
            Err(self.not_plain())
        }
    }
}

impl<'js> Node<'_, 'js> {
    #[expect(clippy::cast_possible_truncation, clippy::cast_precision_loss, reason = "the result is compared")]
    fn float<S: Serializer>(&self, number: f64, serializer: S) -> Result<S::Ok, S::Error> {
        let number = if self.walk.mode == Mode::Rounded(0) { number.round() } else { number };
        // The engine has any large or computed integer as a float, but clients with types need an integer.
        let whole = number as i64;
        if (whole as f64).to_bits() == (number + 0.0).to_bits() && whole.unsigned_abs() < 1 << 53 {
            return serializer.serialize_i64(whole);
        }
        match self.walk.mode {
            Mode::Rounded(1) => tenths(&number, serializer),
            Mode::Rounded(2) => hundredths(&number, serializer),
            Mode::FindNulls if !number.is_finite() => {
                let name = if number.is_nan() { "NaN" } else { "infinite" };
                Err(self.walk.refuse(&format!("is {name}, and will be null after a restore")))
            }
            _ => serializer.serialize_f64(number),
        }
    }

    fn container<S: Serializer>(&self, object: &Object<'js>, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { walk, value, depth } = *self;
        let is_plain = || object.get_prototype().is_none_or(|own| Some(own) == walk.object_prototype);
        if depth == DEPTH_MAX {
            Err(walk.refuse("is more than 64 levels deep, or contains itself"))
        } else if walk.mode == Mode::FindShared && !walk.seen.borrow_mut().insert(value.clone()) {
            Err(walk.refuse("is an object that the state has twice, and will be two objects after a restore"))
        } else if value.is_array() {
            self.list(object, serializer)
        } else if !value.is_proxy() && is_plain() {
            self.map(object, serializer)
        } else {
            Err(self.not_plain())
        }
    }

    fn list<S: Serializer>(&self, array: &Object<'js>, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { walk, depth, .. } = *self;
        // `Array::len` panics from 2^31 on.
        let length: u32 = walk.check(array.get(PredefinedAtom::Length))?;
        walk.count(0, length as usize)?;
        let mut list = serializer.serialize_seq(None)?;
        for index in 0..length {
            let value = &walk.check(array.get(index))?;
            list.serialize_element(&Node { walk, value, depth: depth + 1 })
                .inspect_err(|_| walk.path.borrow_mut().push(format!("[{index}]")))?;
        }
        list.end()
    }

    fn map<S: Serializer>(&self, object: &Object<'js>, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { walk, depth, .. } = *self;
        let mut map = serializer.serialize_map(None)?;
        let mut keys = walk.keys[depth].borrow_mut();
        for (index, atom) in object.keys::<Atom>().enumerate() {
            let atom = walk.check(atom)?;
            let index = index.min(KEPT_KEYS_MAX);
            if keys.get(index).is_none_or(|(known, _)| *known != atom) {
                keys.truncate(index);
                keys.push((atom.clone(), walk.check(atom.to_js_string().and_then(text))?));
            }
            let key = &keys[index].1;
            let value: &Value = &walk.check(object.get(atom))?;
            walk.count(key.len(), 1)?;
            if !value.is_undefined() {
                map.serialize_entry(key, &Node { walk, value, depth: depth + 1 })
                    .inspect_err(|_| walk.path.borrow_mut().push(format!(".{key:.64}")))?;
            }
        }
        map.end()
    }

    #[cold]
    fn not_plain<E: Error>(&self) -> E {
        let class = self.value.as_object().filter(|_| !self.value.is_proxy()).and_then(|object| {
            let name = object.get::<_, Object>("constructor").and_then(|class| class.get::<_, String>("name"));
            name.or_fault(&self.walk.js).ok()
        });
        let kind = class.as_deref().unwrap_or(if self.value.is_big_int() { "BigInt" } else { self.value.type_name() });
        self.walk.refuse(&format!("is a {kind}, not plain data: use objects, arrays, strings, numbers and booleans"))
    }
}
