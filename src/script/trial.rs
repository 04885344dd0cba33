//! Decides which of the web's globals a script gets, by running its module without them.
//!
//! A polyfill that first tests for its name would give way to ours, which may do less: its `TextDecoder` may read other
//! encodings, and its `crypto` may have `subtle`.

use std::sync::Arc;

use super::{engine::Engine, fault::FaultKind, program::Program, warnings::Warning, web::NAMES};

/// Leaves out each global that the script defines itself, or that keeps it from loading.
pub(super) fn choose_web_globals(program: &Arc<Program>) {
    let start_with = |names: &[&'static str]| {
        *program.web_globals.lock() = names.to_vec();
        let engine = Engine::start(program, None);
        program.log.warnings.discard_held();
        engine
    };
    let throws_with = |names: &[&'static str]| start_with(names).is_err_and(|fault| fault.kind == FaultKind::Thrown);
    let mut names = NAMES.to_vec();
    let mut harmful = Vec::new();
    if let Ok(bare) = start_with(&[]) {
        names.retain(|name| !bare.has_global(name));
        if throws_with(&names) {
            harmful = names.extract_if(.., |name| throws_with(&[*name])).collect();
        }
    }
    *program.web_globals.lock() = names;
    for name in harmful {
        let text =
            format!("the script gets no {name}, since it loads only without ours: it may need more than ours has");
        program.log.warn_once("", Warning { topic: name.to_owned(), text });
    }
}
