//! Decides which of the web's globals a script gets, by running its module without them.
//!
//! A polyfill that first tests for its name would give way to ours, which may do less: its `TextDecoder` may read other
//! encodings, and its `crypto` may have `subtle`. One that waits for a hook cannot be tried, so the script's text
//! decides: see `web::is_visible`.

use std::sync::Arc;

use super::mentions::Own;
use crate::script::{engine::Engine, fault::FaultKind, program::Program, warnings::Warning, web::NAMES};

/// Leaves out each global that the script defines itself, or that keeps it from loading.
pub(in crate::script) fn choose_web_globals(program: &Arc<Program>) {
    if !NAMES.iter().any(|name| program.mentions[name].is_mentioned) {
        return;
    }
    let start_with = |names: &[&'static str]| {
        *program.web_globals.lock() = names.to_vec();
        let engine = Engine::start(program, None);
        program.log.warnings.discard_held();
        engine
    };
    let throws_with = |names: &[&'static str]| start_with(names).is_err_and(|fault| fault.kind == FaultKind::Thrown);
    let mut names = NAMES.to_vec();
    let mut harmful = Vec::new();
    let mut needed = Vec::new();
    if let Ok(bare) = start_with(&[]) {
        names.retain(|name| !bare.has_global(name));
        if throws_with(&names) {
            harmful = names.extract_if(.., |name| throws_with(&[*name])).collect();
        }
    } else if !throws_with(&NAMES) {
        let without = |name| NAMES.into_iter().filter(|other| *other != name).collect::<Vec<_>>();
        needed.extend(
            NAMES.into_iter().filter(|name| program.mentions[name].own.is_some() && throws_with(&without(*name))),
        );
    }
    let warn = |name: &str, text| program.log.warn_once("", Warning { topic: name.to_owned(), text });
    for name in harmful {
        warn(
            name,
            format!("the script gets no {name}, since it loads only without ours: it may need more than ours has"),
        );
    }
    names.retain(|name| {
        let mentions = &program.mentions[name];
        let Some(own) = mentions.own.filter(|_| !needed.contains(name)) else { return true };
        let is_kept = own != Own::Polyfill && !mentions.is_looked_up;
        warn(name, describe_guess(name, own, is_kept));
        is_kept
    });
    *program.web_globals.lock() = names;
}

fn describe_guess(name: &str, own: Own, is_kept: bool) -> String {
    let effect = if is_kept { "a test for it finds nothing" } else { "it does not get ours" };
    let call = if name == "crypto" { "crypto.randomUUID()".to_owned() } else { format!("new {name}()") };
    let sign = match own {
        Own::Polyfill => "assigns that global",
        Own::Indirect => "has that name as a key or string, and may set it on globalThis",
        Own::Fallback if name == "crypto" => "defines and reads a key `subtle`",
        Own::Fallback => "names an encoding other than UTF-8",
    };
    format!(
        "the script seems to bring its own {name}, since it {sign}: {effect}. To get ours, call {call} at its top level"
    )
}
