//! Asks `table.js` about the script's classes, constants and counters.

use std::{cell::Cell, rc::Rc};

use rquickjs::{Array, Atom, Ctx, FromJs, Function, Object, Result, Value, convert::List, function::IntoArgs};

use super::address::{Address, AddressSet};
use crate::{script::well_formed::well_formed, util::sink::Key};

/// The result of `classOf`.
pub(in crate::script) struct Class<'js> {
    /// What the notes call its instances.
    pub(in crate::script) kind: Rc<str>,
    pub(in crate::script) form: Form,
    /// Returns what a snapshot holds, if that is not the instance's own fields.
    pub(in crate::script) save: Option<Function<'js>>,
    /// Returns what a player gets, if that is not its fields and getters.
    pub(in crate::script) show: Option<Function<'js>>,
    pub(in crate::script) getters: Vec<Atom<'js>>,
    /// Whether this walk has searched an instance for fields that would be lost.
    pub(in crate::script) is_checked: Cell<bool>,
    /// Whether this walk is within the result of one of its getters.
    pub(in crate::script) is_in_getter: Cell<bool>,
}

/// The entries of a `Map`.
pub(in crate::script) struct Entries<'js> {
    pub(in crate::script) keys: Vec<Key>,
    pub(in crate::script) values: Array<'js>,
}

/// How a restore builds an instance.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::script) enum Form {
    Fields,
    /// A `Map` or a `Set`, which exists before its items.
    Collection,
    /// From its finished parts.
    Loaded,
    /// The same, and it has a buffer.
    TypedArray,
}

impl Form {
    pub(in crate::script) fn is_loaded(self) -> bool {
        matches!(self, Self::Loaded | Self::TypedArray)
    }
}

/// The classes that one walk has met, by their prototypes.
#[derive(Default)]
pub(in crate::script) struct Classes<'js>(Vec<(Object<'js>, Option<Rc<Class<'js>>>)>);

impl<'js> Classes<'js> {
    /// Returns `None` if the class is neither built in nor listed.
    pub(in crate::script) fn of(&mut self, value: &Value<'js>) -> Result<Option<Rc<Class<'js>>>> {
        let object = value.as_object().filter(|_| !value.is_proxy());
        let Some(prototype) = object.and_then(Object::get_prototype) else { return Ok(None) };
        if let Some((_, class)) = self.0.iter().find(|(known, _)| *known == prototype) {
            return Ok(class.clone());
        }
        let entry: Option<Object> = ask(value.ctx(), "classOf", (prototype.clone(),))?;
        let class = entry.as_ref().map(Class::read).transpose()?.map(Rc::new);
        self.0.push((prototype, class.clone()));
        Ok(class)
    }
}

impl<'js> Class<'js> {
    /// Reads a `Map` whose keys are all strings, which is faster than building an object with them.
    pub(in crate::script) fn entries_of(&self, instance: &Object<'js>) -> Result<Option<Entries<'js>>> {
        let Some(save) = self.save.as_ref().filter(|_| &*self.kind == "Map") else { return Ok(None) };
        let saved: Object = save.call((instance.clone(),))?;
        let given: Array = saved.get("keys")?;
        let mut keys = Vec::with_capacity(given.len());
        for key in given.iter::<Value>() {
            let Some(text) = key?.into_string() else { return Ok(None) };
            keys.push(Key::Text(well_formed(text.to_cstring()?.as_bytes()).into()));
        }
        Ok(Some(Entries { keys, values: saved.get("values")? }))
    }

    fn read(entry: &Object<'js>) -> Result<Self> {
        let form = match entry.get::<_, String>("form")?.as_str() {
            "instance" => Form::Fields,
            "Map" | "Set" => Form::Collection,
            "saved" | "Date" => Form::Loaded,
            _ => Form::TypedArray,
        };
        let getters: Vec<Value> = entry.get("getters")?;
        Ok(Self {
            kind: entry.get::<_, String>("kind")?.into(),
            form,
            save: entry.get("save")?,
            show: entry.get("show")?,
            getters: getters.iter().map(|name| Atom::from_value(entry.ctx().clone(), name)).collect::<Result<_>>()?,
            is_checked: Cell::new(false),
            is_in_getter: Cell::new(false),
        })
    }
}

/// The addresses of the constants, which the table holds for as long as the engine lives.
pub(in crate::script) fn constants(js: &Ctx<'_>) -> Result<AddressSet> {
    let constants: Option<Vec<Value>> = ask(js, "constants", ())?;
    Ok(constants.iter().flatten().map(Address::of).collect())
}

pub(in crate::script) fn constant_name<'js>(value: &Value<'js>) -> Result<Option<Value<'js>>> {
    ask(value.ctx(), "constantName", (value.clone(),))
}

/// Returns what stands for a constant in a snapshot, and the kind of its note.
pub(in crate::script) fn saved_constant<'js>(value: &Value<'js>) -> Result<Option<(Value<'js>, String)>> {
    Ok(ask(value.ctx(), "savedConstant", (value.clone(),))?.map(|List(saved)| saved))
}

pub(in crate::script) fn changed_counters<'js>(js: &Ctx<'js>) -> Result<Option<Value<'js>>> {
    ask(js, "changedCounters", ())
}

fn ask<'js, T: FromJs<'js>>(js: &Ctx<'js>, function: &str, arguments: impl IntoArgs<'js>) -> Result<Option<T>> {
    // The tests of the walk have no `host.js`.
    let Some(host) = js.userdata::<Object<'js>>().map(|host| host.clone()) else { return Ok(None) };
    host.get::<_, Object>("table")?.get::<_, Function>(function)?.call(arguments)
}
