//! Writes a state for a snapshot or a copy, with [`Notes`] of what its JSON cannot say.
//!
//! While the state is plain data, the JSON is usable without them: an object that it has twice is written twice.

use std::{cell::Cell, collections::hash_map::Entry, hash::BuildHasherDefault};

use rquickjs::{Array, Atom, Coerced, Ctx, Filter, Function, Object, Value, atom::PredefinedAtom, function::This};

use super::{Audience, Walk, Walked, caught, refuse, refuse_kind};
use crate::{
    script::{
        fault::{Fault, OrFault},
        keys::Names,
        limits::DEPTH_MAX,
        objects::{
            address::{Address, AddressMap, AddressSet},
            notes::{Notes, Reference},
            table::{self, Class, Form},
        },
        well_formed::replaced_units,
    },
    util::sink::{Container, Key, Sink},
};

/// An object that would lie deeper moves to a list at the top. The levels below are for what `save` returns, whose
/// parts cannot move.
const LINKED_DEPTH_MAX: usize = 40;
/// After about so many bytes of repeated objects, the JSON has `null` for further references.
const REPEATED_BYTES_MAX: usize = 512 << 10;
const BYTES_OF_A_VALUE: usize = 4;

// Indices of `Saver::found`.
const HOLDER: usize = 0;
const MOVED: usize = 1;
const STATE: usize = 2;

const GETTER: &str = "is a getter, and would not be one after a restore: compute the value in a function or in `view`";
const NAMED_KEY: &str = "is a named key of an array, and would be lost: use an object instead of the array, or copy the result of a regular expression with `[...match]`";
const HIDDEN_KEY: &str = "is a symbol or a hidden key, and would be lost: use an ordinary key";
const HALF_KEY: &str =
    "is a key with half of an emoji, which a restore would replace: call `toWellFormed()` on the key";
const PRIVATE: &str = "has private or hidden fields, or its constructor adds it to a WeakMap or WeakSet. A restore would lose that: give its class `save` and `load`";

/// What a walk must know of its script.
#[derive(Clone, Copy)]
pub(in crate::script) struct Risks<'a> {
    /// Whether to look for getters and hidden keys, which takes a call for each key.
    pub(in crate::script) has_descriptors: bool,
    /// The listed classes that keep fields outside their instances.
    pub(in crate::script) hiding_classes: &'a [String],
}

/// What an engine keeps between the walks of its state.
#[derive(Default)]
pub(in crate::script) struct StateWriter {
    pub(in crate::script) constants: AddressSet,
    /// How many objects the last walk has found.
    objects: Cell<usize>,
}

pub(in crate::script) struct WrittenState {
    pub(in crate::script) values: usize,
    pub(in crate::script) notes: Notes,
}

impl StateWriter {
    pub(in crate::script) fn new(js: &Ctx<'_>) -> rquickjs::Result<Self> {
        Ok(Self { constants: table::constants(js)?, objects: Cell::new(0) })
    }

    /// After an error, the sink has only a part of the state.
    pub(in crate::script) fn write(
        &self,
        state: Value<'_>,
        Risks { has_descriptors, hiding_classes }: Risks<'_>,
        names: &Names,
        sink: &mut impl Sink,
    ) -> Result<WrittenState, Fault> {
        let js = &state.ctx().clone();
        let objects = self.objects.get();
        let getter_of = has_descriptors.then(|| Object::new(js.clone())?.get("__lookupGetter__"));
        let mut saver = Saver {
            getter_of: getter_of.transpose().or_fault(js)?,
            hiding_classes,
            walk: Walk::new(js, names, Audience::Snapshot, sink)?,
            array_prototype: Array::new(js.clone()).or_fault(js)?.as_object().get_prototype(),
            constants: &self.constants,
            seen: AddressMap::with_capacity_and_hasher(objects, BuildHasherDefault::new()),
            held: Vec::with_capacity(objects),
            found: Vec::with_capacity(objects),
            buffers: AddressSet::default(),
            moved: Vec::new(),
            places: Vec::new(),
            notes: Notes::default(),
            open_loads: 0,
            deepest: 0,
            repeated_bytes: 0,
        };
        saver.found.push(Found { place: Some(0), ..Found::at(HOLDER, Key::Index(0)) });
        saver.found.push(Found::at(STATE, Key::Index(0)));
        saver.object(state, HOLDER, &Key::Name("state"), 0).map_err(|failure| failure.into_fault("state"))?;
        self.objects.set(saver.found.len());
        Ok(saver.finish())
    }
}

/// Where an object is written.
struct Found {
    parent: usize,
    key: Key,
    /// Of a list.
    length: u32,
    /// The levels of objects below it.
    height: u8,
    /// Its number in the notes, once one has needed it.
    place: Option<u32>,
    /// Set while its parts are written.
    open_as: Option<Form>,
}

impl Found {
    #[inline]
    fn at(parent: usize, key: Key) -> Self {
        Self { parent, key, length: 0, height: 0, place: None, open_as: Some(Form::Fields) }
    }
}

struct Saver<'a, 'js, S> {
    walk: Walk<'a, 'js, S>,
    array_prototype: Option<Object<'js>>,
    /// Set if the walk looks for getters.
    getter_of: Option<Function<'js>>,
    hiding_classes: &'a [String],
    constants: &'a AddressSet,
    /// The index of each object in `found`.
    seen: AddressMap<usize>,
    /// Keeps an object that a getter or `save` has built from passing its address on.
    held: Vec<Value<'js>>,
    found: Vec<Found>,
    buffers: AddressSet,
    moved: Vec<(Value<'js>, usize)>,
    /// The objects that have a place, in its order.
    places: Vec<usize>,
    notes: Notes,
    open_loads: usize,
    /// The greatest depth so far within the object that is being written.
    deepest: usize,
    repeated_bytes: usize,
}

impl<'js, S: Sink> Saver<'_, 'js, S> {
    fn object(&mut self, value: Value<'js>, parent: usize, key: &Key, depth: usize) -> Walked {
        let address = Address::of(&value);
        if !self.constants.is_empty() && self.constants.contains(&address) {
            return self.constant(&value, parent, key);
        }
        let own = self.found.len();
        match self.seen.entry(address) {
            Entry::Occupied(first) => {
                let first = *first.get();
                return self.again(&value, first, parent, key, depth);
            }
            Entry::Vacant(entry) => entry.insert(own),
        };
        if depth >= LINKED_DEPTH_MAX && self.must_move(&value, parent, depth)? {
            self.found.push(Found::at(MOVED, Key::Index(u32::try_from(self.moved.len()).unwrap_or(u32::MAX))));
            self.moved.push((value.clone(), own));
            return self.again(&value, own, parent, key, depth);
        }
        self.found.push(Found::at(parent, key.clone()));
        let deepest_outside = std::mem::replace(&mut self.deepest, depth);
        self.first_time(&value, own, depth)?;
        self.found[own].height = u8::try_from(self.deepest - depth).unwrap_or(u8::MAX);
        self.deepest = self.deepest.max(deepest_outside);
        self.held.push(value);
        Ok(())
    }

    #[inline]
    fn first_time(&mut self, value: &Value<'js>, own: usize, depth: usize) -> Walked {
        let Some(object) = value.as_object().filter(|_| depth < DEPTH_MAX && !value.is_proxy()) else {
            return self.walk.container(value, depth);
        };
        let prototype = object.get_prototype();
        let array = if value.is_array() { value.as_array() } else { None };
        match array {
            Some(array) if prototype == self.array_prototype => self.list(array, own, depth + 1)?,
            None if prototype == self.walk.object_prototype => self.fields(object, own, depth + 1)?,
            _ => self.instance(object, own, depth)?,
        }
        self.found[own].open_as = None;
        Ok(())
    }

    #[inline]
    fn list(&mut self, array: &Array<'js>, own: usize, depth: usize) -> Walked {
        self.walk.output.count(0, array.len())?;
        let length = u32::try_from(array.len()).unwrap_or(u32::MAX);
        self.found[own].length = length;
        self.refuse_named_keys(array)?;
        let opened = self.walk.output.sink.open(Container::List);
        for index in 0..length {
            let value: Value = caught(self.walk.output.js, array.get(index as usize))?;
            let written = if is_json_scalar(&value) {
                let written = self.walk.output.scalar(&value);
                if self.walk.output.has_replaced {
                    written.and(self.halves(&value, own, &Key::Index(index)))
                } else {
                    written
                }
            } else if value.is_undefined() {
                self.undefined_item(array, own, index)
            } else {
                self.other(value, own, &Key::Index(index), depth)
            };
            written.map_err(|failure| failure.within(format!("[{index}]")))?;
        }
        self.walk.output.sink.close(opened, length);
        Ok(())
    }

    #[inline]
    fn fields(&mut self, object: &Object<'js>, own: usize, depth: usize) -> Walked {
        let js = self.walk.output.js;
        let opened = self.walk.output.sink.open(Container::Object);
        let mut children = 0;
        if let Some(getter_of) = &self.getter_of {
            refuse_changing_keys(object, getter_of)?;
        }
        for (position, atom) in object.keys::<Atom>().enumerate() {
            let atom = caught(js, atom)?;
            let key = caught(js, self.walk.keys.get(&atom, position))?;
            if matches!(key, Key::Text(text) if text.contains('\u{fffd}')) {
                refuse_half(&atom).map_err(|failure| failure.under(key))?;
            }
            let value: Value = caught(js, object.get(atom))?;
            self.walk.output.count(key.bytes(), 1)?;
            if value.is_undefined() {
                let key = key.clone();
                let place = self.place(own);
                self.notes.add_absent(place, &key, position);
                continue;
            }
            children += 1;
            self.walk.output.sink.key(key);
            if is_json_scalar(&value) {
                self.walk.output.scalar(&value).map_err(|failure| failure.under(key))?;
                if self.walk.output.has_replaced {
                    let key = key.clone();
                    self.halves(&value, own, &key)?;
                }
            } else {
                // Its own keys may replace this one in the cache.
                let key = key.clone();
                self.other(value, own, &key, depth).map_err(|failure| failure.under(&key))?;
            }
        }
        if own == STATE {
            children += self.counters(object)? + self.moved_objects(object)?;
        }
        self.walk.output.sink.close(opened, children);
        Ok(())
    }

    #[inline]
    fn other(&mut self, value: Value<'js>, parent: usize, key: &Key, depth: usize) -> Walked {
        if value.is_object() { self.object(value, parent, key, depth) } else { self.noted_scalar(&value, parent, key) }
    }

    #[inline(never)]
    fn instance(&mut self, object: &Object<'js>, own: usize, depth: usize) -> Walked {
        let js = self.walk.output.js;
        let Some(class) = caught(js, self.walk.classes.of(object))? else { return self.unlisted(object, own, depth) };
        self.check(&class, object)?;
        let save = class.save.as_ref().map(|save| save.call::<_, Object>((object.clone(),)));
        let saved = caught(js, save.transpose())?;
        self.notes.are_needed = true;
        self.found[own].open_as = Some(class.form);
        self.open_loads += usize::from(class.form.is_loaded());
        self.parts(saved.as_ref().unwrap_or(object), own, depth + 1)?;
        self.open_loads -= usize::from(class.form.is_loaded());
        self.note_object(own, &class.kind);
        Ok(())
    }

    fn unlisted(&mut self, object: &Object<'js>, own: usize, depth: usize) -> Walked {
        if object.get_prototype().is_some() {
            return refuse_kind(object, Audience::Snapshot);
        }
        self.parts(object, own, depth + 1)?;
        self.note_object(own, "bare");
        Ok(())
    }

    /// An array's own keys are its indices, `length`, and then all others.
    fn refuse_named_keys(&self, array: &Object<'js>) -> Walked {
        let js = self.walk.output.js;
        let length = Atom::from_predefined(js.clone(), PredefinedAtom::Length);
        for key in array.own_keys::<Atom>(Filter::new().string().symbol()).rev() {
            let key = caught(js, key)?;
            if key == length {
                break;
            }
            if !caught(js, array.get::<_, Value>(key.clone()))?.is_undefined() {
                return refuse_key(js, &key, NAMED_KEY);
            }
        }
        Ok(())
    }

    fn parts(&mut self, object: &Object<'js>, own: usize, depth: usize) -> Walked {
        match if object.is_array() { object.as_array() } else { None } {
            Some(array) => self.list(array, own, depth),
            None => self.fields(object, own, depth),
        }
    }

    /// Refuses an instance that would come back as something else.
    fn check(&mut self, class: &Class<'js>, object: &Object<'js>) -> Walked {
        if class.form == Form::TypedArray {
            let buffer: Value = caught(self.walk.output.js, object.get("buffer"))?;
            if !self.buffers.insert(Address::of(&buffer)) {
                return refuse("shares its buffer with another typed array, and would not after a restore: copy it");
            }
            let js = self.walk.output.js;
            let last = caught(js, object.own_keys::<Atom>(Filter::new().string().symbol()).next_back().transpose())?;
            if let Some(key) = last.filter(|key| !key.to_string_lossy().is_ok_and(|name| name.parse::<u32>().is_ok())) {
                return refuse_key(js, &key, NAMED_KEY);
            }
        } else if class.form != Form::Loaded && !class.is_checked.replace(true) {
            let all = object.own_keys::<Atom>(Filter::new().string().symbol().private()).count();
            let name = class.kind.split_once(' ').map(|(_, name)| name);
            if all > object.keys::<Atom>().count() + usize::from(object.is_array())
                || self.hiding_classes.iter().any(|hiding| Some(hiding.as_str()) == name)
            {
                return refuse(PRIVATE);
            }
        }
        Ok(())
    }

    /// Writes a further reference to the object `first`.
    #[inline(never)]
    fn again(&mut self, value: &Value<'js>, first: usize, parent: usize, key: &Key, depth: usize) -> Walked {
        let open_as = self.found[first].open_as;
        if open_as.is_some_and(Form::is_loaded) {
            return refuse("leads back to an object whose `load` needs it: leave it out in `save`");
        }
        let deepest = depth + usize::from(self.found[first].height);
        self.notes.are_needed |= open_as.is_some() || deepest >= DEPTH_MAX || self.repeated_bytes > REPEATED_BYTES_MAX;
        let reference = Reference { place: self.place(first), is_repeated: !self.notes.are_needed };
        let place = self.place(parent);
        self.notes.add(place, key, reference.mark());
        if !reference.is_repeated {
            self.walk.output.sink.null();
            return Ok(());
        }
        let bytes = |walk: &Walk<S>| walk.output.text_bytes + BYTES_OF_A_VALUE * walk.output.values;
        let before = bytes(&self.walk);
        self.walk.container(value, depth)?;
        self.repeated_bytes += bytes(&self.walk) - before;
        self.deepest = self.deepest.max(deepest);
        Ok(())
    }

    #[inline(never)]
    fn constant(&mut self, value: &Value<'js>, parent: usize, key: &Key) -> Walked {
        let Some((name, kind)) = caught(self.walk.output.js, table::saved_constant(value))? else {
            return self.walk.output.scalar(value);
        };
        self.notes.are_needed = true;
        self.note(parent, key, &kind);
        self.walk.output.scalar(&name)
    }

    /// Notes the halves of surrogate pairs that the JSON of a string lacks.
    #[cold]
    fn halves(&mut self, value: &Value<'js>, parent: usize, key: &Key) -> Walked {
        self.walk.output.has_replaced = false;
        let Some(string) = value.as_string() else { return Ok(()) };
        let string = caught(self.walk.output.js, string.clone().to_cstring())?;
        let units: Vec<String> = replaced_units(string.as_bytes()).map(|unit| unit.to_string()).collect();
        if !units.is_empty() {
            self.note(parent, key, &format!("halves {}", units.join(" ")));
        }
        Ok(())
    }

    #[cold]
    fn undefined_item(&mut self, array: &Array<'js>, own: usize, index: u32) -> Walked {
        let is_present = caught(self.walk.output.js, array.as_object().contains_key(index))?;
        self.note(own, &Key::Index(index), if is_present { "undefined" } else { "hole" });
        self.walk.output.sink.null();
        Ok(())
    }

    #[cold]
    fn noted_scalar(&mut self, value: &Value<'js>, parent: usize, key: &Key) -> Walked {
        if value.is_big_int() {
            self.notes.are_needed = true;
            self.note(parent, key, "BigInt");
            let Coerced(digits) = caught(self.walk.output.js, value.get::<Coerced<rquickjs::String>>())?;
            let before = self.walk.output.text_bytes;
            self.walk.output.scalar(&digits)?;
            return self.walk.output.check_time(self.walk.output.text_bytes - before);
        }
        let kind = match value.as_float() {
            Some(number) if number.is_nan() => "NaN",
            Some(number) if number > 0.0 => "Infinity",
            Some(number) if number < 0.0 => "-Infinity",
            Some(_) => "-0",
            None => return self.constant(value, parent, key),
        };
        self.note(parent, key, kind);
        self.walk.output.scalar(value)
    }

    /// Plain data moves only where it could not be written otherwise. A restore builds an object from its saved parts
    /// and a collection from its lists as soon as they end, so those must stay.
    #[cold]
    fn must_move(&mut self, value: &Value<'js>, parent: usize, depth: usize) -> Walked<bool> {
        let form = caught(self.walk.output.js, self.walk.classes.of(value))?.map(|class| class.form);
        let may_move = self.open_loads == 0
            && self.found[parent].open_as != Some(Form::Collection)
            && !form.is_some_and(Form::is_loaded);
        Ok(may_move && (self.notes.are_needed || form.is_some() || depth >= DEPTH_MAX))
    }

    /// Adds the changed counters to the state's JSON. Returns the number of new keys.
    fn counters(&mut self, state: &Object<'js>) -> Walked<u32> {
        let Some(counters) = caught(self.walk.output.js, table::changed_counters(self.walk.output.js))? else {
            return Ok(0);
        };
        let key = self.add_key(state, "$counters")?;
        self.object(counters, STATE, &key, 1)?;
        self.note(STATE, &key, "counters");
        Ok(1)
    }

    /// Adds the objects that would have lain too deep. Returns the number of new keys.
    fn moved_objects(&mut self, state: &Object<'js>) -> Walked<u32> {
        if self.moved.is_empty() {
            return Ok(0);
        }
        let key = self.add_key(state, "$deep")?;
        let opened = self.walk.output.sink.open(Container::List);
        let mut length = 0;
        while let Some((value, own)) = self.moved.get(length as usize).cloned() {
            self.first_time(&value, own, 2).map_err(|failure| failure.within("…".to_owned()))?;
            length += 1;
        }
        self.walk.output.sink.close(opened, length);
        self.note(STATE, &key, "deep");
        self.found[MOVED].key = key;
        self.found[MOVED].length = length;
        Ok(1)
    }

    /// Writes a key that the state does not have.
    fn add_key(&mut self, state: &Object<'js>, name: &str) -> Walked<Key> {
        let mut name = name.to_owned();
        while caught(self.walk.output.js, state.contains_key(name.as_str()))? {
            name.push('$');
        }
        let key = Key::Text(name.into());
        self.notes.are_needed = true;
        self.walk.output.sink.key(&key);
        Ok(key)
    }

    fn note_object(&mut self, object: usize, kind: &str) {
        let key = self.found[object].key.clone();
        self.note(self.found[object].parent, &key, kind);
    }

    fn note(&mut self, parent: usize, key: &Key, kind: &str) {
        let place = self.place(parent);
        let mark = self.notes.mark_of(kind);
        self.notes.add(place, key, mark);
    }

    fn place(&mut self, object: usize) -> u32 {
        if let Some(place) = self.found[object].place {
            return place;
        }
        self.place(self.found[object].parent);
        self.places.push(object);
        *self.found[object].place.insert(u32::try_from(self.places.len()).unwrap_or(u32::MAX))
    }

    fn finish(mut self) -> WrittenState {
        for object in self.places {
            let Found { parent, ref key, length, .. } = self.found[object];
            self.notes.add_place(self.found[parent].place.unwrap_or(0), key, length);
        }
        WrittenState { values: self.walk.output.values, notes: self.notes }
    }
}

/// Refuses a getter, and a key that is a symbol or not enumerable.
fn refuse_changing_keys<'js>(object: &Object<'js>, getter_of: &Function<'js>) -> Walked {
    let js = object.ctx();
    let mut written = object.keys::<Atom>();
    for key in object.own_keys::<Atom>(Filter::new().string().symbol()) {
        let key = caught(js, key)?;
        if caught(js, written.next().transpose())?.as_ref() != Some(&key) {
            return refuse_key(js, &key, HIDDEN_KEY);
        }
        if caught(js, key.to_value().and_then(|name| getter_of.call::<_, Value>((This(object.clone()), name))))?
            .is_function()
        {
            return refuse_key(js, &key, GETTER);
        }
    }
    Ok(())
}

#[cold]
fn refuse_half(key: &Atom<'_>) -> Walked {
    let is_whole = key.to_js_string().and_then(|text| Ok(str::from_utf8(text.to_cstring()?.as_bytes()).is_ok()));
    if is_whole.unwrap_or(true) { Ok(()) } else { refuse(HALF_KEY) }
}

#[cold]
fn refuse_key(js: &Ctx<'_>, key: &Atom<'_>, problem: &str) -> Walked {
    let name = caught(js, key.to_string_lossy())?;
    refuse(problem).map_err(|failure| failure.within(format!(".{name:.64}")))
}

#[expect(clippy::inline_always, reason = "a call costs as much as a number")]
#[inline(always)]
fn is_json_scalar(value: &Value<'_>) -> bool {
    if value.is_int() {
        return true;
    }
    match value.as_float() {
        Some(number) => number.is_finite() && number.to_bits() != (-0.0_f64).to_bits(),
        None => value.is_string() || value.is_bool() || value.is_null(),
    }
}
