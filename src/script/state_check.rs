//! Finds the parts of a state that are saved without an error, but come back as something else.
//!
//! This is slower than `walk`, so it runs only at the load and in `dev`. The state must have passed `walk`.

use std::{collections::HashSet, fmt};

use rquickjs::{Array, Atom, Filter, Function, Object, Result, Value, atom::PredefinedAtom, function::This};

use super::{
    keys::Names,
    limits::{DEPTH_MAX, VALUES_MAX},
    objects::{
        address::{Address, AddressSet},
        table::{Classes, Form},
    },
    warnings::Warning,
};

const GETTER: &str = "is a getter, and will not be one after a restore: compute the value in a function or in `view`";
const SUBCLASS: &str = "is a subclass of Array, and will lose its methods in a restore: list it in `classes`";
const NAMED_KEY: &str = "is a named key of an array, and will be lost in a restore: use an object instead of the array, or give its class `save` and `load`";
const HIDDEN_KEY: &str = "is a symbol or a hidden key, and will be lost in a restore: use an ordinary key";
const HALF_KEY: &str =
    "has a key with half of an emoji, which a restore will replace: call `toWellFormed()` on the key";
/// The keys of a table can all be words of the script, and would flood the log.
const WARNINGS_MAX: usize = 100;

/// Returns a warning for each field and problem.
pub(super) fn changed_by_restore(state: &Object<'_>, names: &Names, constants: &AddressSet) -> Result<Vec<Warning>> {
    let js = state.ctx();
    let plain = Object::new(js.clone())?;
    let mut check = Check {
        names,
        constants,
        classes: Classes::default(),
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
    constants: &'a AddressSet,
    classes: Classes<'js>,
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
        let is_skipped =
            self.path.len() > DEPTH_MAX || object.is_proxy() || self.constants.contains(&Address::of(object));
        if is_skipped || !self.seen.insert(object.clone()) {
            return Ok(());
        }
        let class = self.classes.of(object)?;
        match class.as_ref().and_then(|class| Some((class.form, class.save.as_ref()?))) {
            Some((Form::TypedArray, _)) => Ok(()),
            Some((_, save)) => self.container(&save.call((object.clone(),))?),
            None if object.is_array() => {
                if class.is_none() && object.get_prototype() != self.array_prototype {
                    self.note(SUBCLASS);
                }
                self.list(object)
            }
            None => self.map(object),
        }
    }

    fn list(&mut self, array: &Object<'js>) -> Result<()> {
        let length: u32 = array.get(PredefinedAtom::Length)?;
        for index in (0..length).take(VALUES_MAX) {
            self.child(Step::Index(index), &array.get(index)?)?;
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
        for key in object.own_keys::<Atom>(Filter::new().string().symbol()) {
            let key = key?;
            let name = key.to_value()?;
            let arguments = || (This(object.clone()), name.clone());
            if self.getter_of.call::<_, Value>(arguments())?.is_function() {
                self.note_key(key.to_string_lossy()?, GETTER);
            } else if name.is_symbol() || !self.is_enumerable.call::<_, bool>(arguments())? {
                self.note_key(key.to_string_lossy()?, HIDDEN_KEY);
            } else {
                if str::from_utf8(key.to_js_string()?.to_cstring()?.as_bytes()).is_err() {
                    self.note(HALF_KEY);
                }
                self.child(Step::Key(key.to_string_lossy()?), &object.get(key)?)?;
            }
        }
        Ok(())
    }

    fn child(&mut self, step: Step, value: &Value<'js>) -> Result<()> {
        self.path.push(step);
        if let Some(object) = value.as_object() {
            self.container(object)?;
        }
        self.path.pop();
        Ok(())
    }

    fn note_key(&mut self, name: String, problem: &str) {
        self.path.push(Step::Key(name));
        self.note(problem);
        self.path.pop();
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
