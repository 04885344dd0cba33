//! Finds the parts of a state that are saved without an error, but come back as something else.
//!
//! This is slower than `walk`, so it runs only at the load and in `dev`. The state must have passed `walk`.

use rquickjs::{Array, Atom, Filter, Function, Object, Result, Value, atom::PredefinedAtom, function::This};

use super::{limits::DEPTH_MAX, warnings::Warning};

const GETTER: &str = "is a getter, and will not be one after a restore: compute the value in a function or in `view`";
const SUBCLASS: &str = "is a subclass of Array, and will lose its methods in a restore: use a plain array";
const NAMED_KEY: &str = "is a named key of an array, and will be lost in a restore: use an object instead of the array";

/// Returns a warning for the first part of each kind.
pub(super) fn changed_by_restore(state: &Object<'_>) -> Result<Vec<Warning>> {
    let js = state.ctx();
    let plain = Object::new(js.clone())?;
    let mut check = Check {
        array_prototype: Array::new(js.clone())?.as_object().get_prototype(),
        getter_of: plain.get("__lookupGetter__")?,
        is_enumerable: plain.get("propertyIsEnumerable")?,
        path: Vec::new(),
        found: Vec::new(),
    };
    check.container(state)?;
    Ok(check.found)
}

struct Check<'js> {
    array_prototype: Option<Object<'js>>,
    getter_of: Function<'js>,
    is_enumerable: Function<'js>,
    path: Vec<String>,
    found: Vec<Warning>,
}

impl<'js> Check<'js> {
    fn container(&mut self, object: &Object<'js>) -> Result<()> {
        // A getter may have changed the state since its walk.
        if self.path.len() > DEPTH_MAX || object.is_proxy() {
            Ok(())
        } else if object.is_array() {
            self.list(object)
        } else {
            self.map(object)
        }
    }

    fn list(&mut self, array: &Object<'js>) -> Result<()> {
        if array.get_prototype() != self.array_prototype {
            self.note("", SUBCLASS);
        }
        let length: u32 = array.get(PredefinedAtom::Length)?;
        for key in array.keys::<Atom>() {
            let key = key?;
            let name = key.to_string_lossy()?;
            let value: Value = array.get(key)?;
            if !name.parse::<u32>().is_ok_and(|index| index < length && index.to_string() == name) {
                if !value.is_undefined() {
                    self.note(&format!(".{name:.64}"), NAMED_KEY);
                }
            } else if let Some(item) = value.as_object() {
                self.descend(format!("[{name}]"), item)?;
            }
        }
        Ok(())
    }

    fn map(&mut self, object: &Object<'js>) -> Result<()> {
        for key in object.own_keys::<Atom>(Filter::new().string()) {
            let key = key?;
            let name = key.to_value()?;
            let arguments = || (This(object.clone()), name.clone());
            let step = || key.to_string_lossy().map(|name| format!(".{name:.64}"));
            if self.getter_of.call::<_, Value>(arguments())?.is_function() {
                self.note(&step()?, GETTER);
            } else if let Some(field) = object.get::<_, Value>(key.clone())?.as_object()
                && self.is_enumerable.call::<_, bool>(arguments())?
            {
                self.descend(step()?, field)?;
            }
        }
        Ok(())
    }

    fn descend(&mut self, step: String, object: &Object<'js>) -> Result<()> {
        self.path.push(step);
        self.container(object)?;
        self.path.pop();
        Ok(())
    }

    fn note(&mut self, step: &str, problem: &str) {
        if self.found.iter().all(|warning| warning.topic != problem) {
            let text = format!("state{}{step} {problem}", self.path.concat());
            self.found.push(Warning { topic: problem.to_owned(), text });
        }
    }
}
