//! Checks the names and kinds of what a script defines.

use serde_json::Value;

use super::room_setting::{Flaw, flaw};

const OBJECTS: &str = "settings, inputs, types";
const HOOKS: &str = "state, checkCreate, onCreate, checkJoin, onJoin, onLeave, onDisconnect, onReconnect, onTick, onTimer, \
                     onStep, onMissedStep, onRemoteMessage, onRemoteRequest, onRestore, onDispose, onError, upgrade, \
                     view, viewFor";

/// The result of `outline` in `script/host.js`.
#[derive(Clone, Copy)]
pub(super) struct Outline<'a>(pub(super) &'a Value);

impl<'a> Outline<'a> {
    pub(super) fn has(self, hook: &str) -> bool {
        !self.0["parts"][hook].is_null()
    }

    /// Checks everything but the settings' values, and returns those as `--room` would have them. `keys` are its keys.
    pub(super) fn settings(self, keys: &str) -> Result<Vec<(String, String)>, Flaw> {
        let names = camel_case(keys);
        for (name, kind) in self.entries("parts") {
            check_part(name, kind, &names)?;
        }
        for (name, kind) in self.entries("inputs") {
            check_function(&format!("inputs.{name}"), kind)?;
        }
        if self.has("viewFor") && !self.has("view") {
            return Err(flaw(
                "with viewFor but no view, everybody sees the whole state",
                "add a view of what is public",
            ));
        }
        let setting = |(name, value): (&String, _)| {
            let key = keys.split(", ").find(|key| camel_case(key) == *name);
            Ok((key.ok_or_else(|| unknown("setting", name, &names))?.to_owned(), value_text(name, value)?))
        };
        self.entries("settings").map(setting).collect()
    }

    fn entries(self, part: &str) -> impl Iterator<Item = (&'a String, &'a Value)> + use<'a> {
        self.0[part].as_object().into_iter().flatten()
    }
}

/// Spells the keys of `--room` in `text` as a script does.
pub(super) fn camel_case(text: &str) -> String {
    let mut words = text.split('_').map(str::chars);
    let first = words.next().into_iter().flatten();
    first
        .chain(words.flat_map(|mut word| word.next().map(|c| c.to_ascii_uppercase()).into_iter().chain(word)))
        .collect()
}

fn check_part(name: &str, kind: &Value, settings: &str) -> Result<(), Flaw> {
    let is_in = |names: &str| names.split(", ").any(|known| known == name);
    if is_in(HOOKS) {
        check_function(name, kind)
    } else if is_in(OBJECTS) {
        (kind == "object")
            .then_some(())
            .ok_or_else(|| flaw(format!("{name} is no object"), format!("write {name}: {{ … }}")))
    } else if is_in(settings) {
        Err(flaw(format!("{name} is no hook"), "move it into settings"))
    } else if ["onMessage", "onInput", "onRequest"].contains(&name) {
        Err(flaw(format!("unknown hook {name:?}"), "give inputs a function for each type of message"))
    } else {
        Err(unknown("hook", name, &[OBJECTS, HOOKS].join(", ")))
    }
}

fn check_function(name: &str, kind: &Value) -> Result<(), Flaw> {
    match kind.as_str() {
        Some("function") => Ok(()),
        Some("async") => {
            let fix = "use room.setTimer to wait, and room.sendToService to reach a backend";
            Err(flaw(format!("{name} cannot be async or a generator"), fix))
        }
        _ => Err(flaw(format!("{name} is no function"), "write a function, such as state: () => ({ round: 0 })")),
    }
}

fn unknown(what: &str, name: &str, known: &str) -> Flaw {
    let distance = |known: &str| strsim::damerau_levenshtein(&known.to_lowercase(), &name.to_lowercase());
    let fix = match known.split(", ").map(|known| (distance(known), known)).min() {
        Some((distance, meant)) if distance <= name.len().div_ceil(3) => format!("did you mean {meant}?"),
        _ => format!("there are {known}"),
    };
    flaw(format!("unknown {what} {name:?}"), fix)
}

fn value_text(name: &str, value: &Value) -> Result<String, Flaw> {
    match (name, value.as_array().map(Vec::as_slice)) {
        ("matchSize", Some([least, most])) => Ok(format!("{least}-{most}")),
        ("shownTimers", timers) => timers
            .and_then(|timers| timers.iter().map(|timer| timer.as_str().filter(|name| !name.contains('+'))).collect())
            .map(|names: Vec<_>| names.join("+"))
            .ok_or_else(|| flaw(format!("shownTimers cannot be {value}"), "give an array of names without +")),
        _ => Ok(value.as_str().map_or_else(|| value.to_string(), str::to_owned)),
    }
}
