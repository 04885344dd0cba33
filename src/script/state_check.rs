//! Finds the parts of a state that are saved without an error, but come back as something else.
//!
//! This is slower than `walk`, so it runs only at the load and in `dev`. The state must have passed `walk`.

use std::{collections::HashSet, fmt};

use rquickjs::{Array, Atom, Filter, Function, Object, Result, Value, atom::PredefinedAtom, function::This};

use super::{
    keys::Names,
    limits::{DEPTH_MAX, VALUES_MAX},
    warnings::Warning,
};

const GETTER: &str = "is a getter, and will not be one after a restore: compute the value in a function or in `view`";
const SUBCLASS: &str = "is a subclass of Array, and will lose its methods in a restore: use a plain array";
const NAMED_KEY: &str = "is a named key of an array, and will be lost in a restore: use an object instead of the array";
const NAN: &str = "is NaN, and will be null after a restore";
const INFINITE: &str = "is infinite, and will be null after a restore";
const UNDEFINED_ITEM: &str = "is undefined, and will be null after a restore";
const UNDEFINED_KEY: &str = "is undefined, and its key will be lost in a restore: use null, or delete the key";
const SHARED: &str = "is an object that the state has twice, and will be two objects after a restore";
/// The keys of a table can all be words of the script, and would flood the log.
const WARNINGS_MAX: usize = 100;

/// Returns a warning for each field and problem. Lost values and shared objects are often harmless, so they count only
/// if `is_dev`.
pub(super) fn changed_by_restore(state: &Object<'_>, names: &Names, is_dev: bool) -> Result<Vec<Warning>> {
    let js = state.ctx();
    let plain = Object::new(js.clone())?;
    let mut check = Check {
        names,
        is_dev,
        array_prototype: Array::new(js.clone())?.as_object().get_prototype(),
        getter_of: plain.get("__lookupGetter__")?,
        is_enumerable: plain.get("propertyIsEnumerable")?,
        seen: HashSet::new(),
        path: Vec::new(),
        found: Vec::new(),
    };
    check.container(state)?;
    Ok(check.found)
}

struct Check<'a, 'js> {
    names: &'a Names,
    is_dev: bool,
    array_prototype: Option<Object<'js>>,
    getter_of: Function<'js>,
    is_enumerable: Function<'js>,
    seen: HashSet<Object<'js>>,
    path: Vec<Step>,
    found: Vec<Warning>,
}

impl<'js> Check<'_, 'js> {
    fn container(&mut self, object: &Object<'js>) -> Result<()> {
        // A getter may have changed the state since its walk.
        if self.path.len() > DEPTH_MAX || object.is_proxy() {
            Ok(())
        } else if !self.seen.insert(object.clone()) {
            self.note_in_dev(SHARED);
            Ok(())
        } else if object.is_array() {
            self.list(object)
        } else {
            self.map(object)
        }
    }

    fn list(&mut self, array: &Object<'js>) -> Result<()> {
        if array.get_prototype() != self.array_prototype {
            self.note(SUBCLASS);
        }
        let length: u32 = array.get(PredefinedAtom::Length)?;
        for index in (0..length).take(VALUES_MAX) {
            self.child(Step::Index(index), &array.get(index)?, UNDEFINED_ITEM)?;
        }
        for key in array.keys::<Atom>() {
            let key = key?;
            let name = key.to_string_lossy()?;
            let is_index = name.parse::<u32>().is_ok_and(|index| index < length && index.to_string() == name);
            if !is_index && !array.get::<_, Value>(key)?.is_undefined() {
                self.note_key(name, NAMED_KEY);
            }
        }
        Ok(())
    }

    fn map(&mut self, object: &Object<'js>) -> Result<()> {
        for key in object.own_keys::<Atom>(Filter::new().string()) {
            let key = key?;
            let name = key.to_value()?;
            let arguments = || (This(object.clone()), name.clone());
            if self.getter_of.call::<_, Value>(arguments())?.is_function() {
                self.note_key(key.to_string_lossy()?, GETTER);
            } else if self.is_enumerable.call::<_, bool>(arguments())? {
                self.child(Step::Key(key.to_string_lossy()?), &object.get(key)?, UNDEFINED_KEY)?;
            }
        }
        Ok(())
    }

    fn child(&mut self, step: Step, value: &Value<'js>, if_undefined: &str) -> Result<()> {
        self.path.push(step);
        if let Some(object) = value.as_object() {
            self.container(object)?;
        } else if value.is_undefined() {
            self.note_in_dev(if_undefined);
        } else if let Some(number) = value.as_float().filter(|number| !number.is_finite()) {
            self.note_in_dev(if number.is_nan() { NAN } else { INFINITE });
        }
        self.path.pop();
        Ok(())
    }

    fn note_key(&mut self, name: String, problem: &str) {
        self.path.push(Step::Key(name));
        self.note(problem);
        self.path.pop();
    }

    fn note_in_dev(&mut self, problem: &str) {
        if self.is_dev {
            self.note(problem);
        }
    }

    fn note(&mut self, problem: &str) {
        let mut topic = problem.to_owned();
        topic.extend(self.path.iter().flat_map(|step| [".", step.field(self.names).unwrap_or("*")]));
        if self.found.len() < WARNINGS_MAX && self.found.iter().all(|warning| warning.topic != topic) {
            let path: String = self.path.iter().map(Step::to_string).collect();
            self.found.push(Warning { topic, text: format!("state{path} {problem}") });
        }
    }
}

enum Step {
    Index(u32),
    Key(String),
}

impl Step {
    /// Returns `None` for an element of an array or a table, whose key is a number or no word of the script.
    fn field(&self, names: &Names) -> Option<&str> {
        match self {
            Self::Key(key) if names.contains(key) && key.parse::<u32>().is_err() => Some(key),
            _ => None,
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Index(index) => write!(f, "[{index}]"),
            Self::Key(key) => write!(f, ".{key:.64}"),
        }
    }
}
