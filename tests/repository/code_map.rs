//! Checks the code map in `src/README.md`: every top-level module is listed and depends only on lower rows. Also checks
//! that files have no import cycles.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use proc_macro2::{Ident, TokenStream, TokenTree};

const MAP: &str = include_str!("../../src/README.md");

/// Returns the module names in each row of the code map in `src/README.md`, top row first.
fn rows() -> Vec<Vec<&'static str>> {
    let map = MAP.split("# Code map").nth(1).and_then(|rest| rest.split("```").nth(1)).expect("a map in a fence");
    let names = |line: &'static str| line.split_once('|').map(|(names, _)| names);
    map.lines().filter_map(names).map(|names| names.split_whitespace().collect()).collect()
}

fn source_files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").path());
    let files = entries.flat_map(|path| if path.is_dir() { source_files(&path) } else { vec![path] });
    files.filter(|path| path.extension().is_some_and(|extension| extension == "rs")).collect()
}

/// A module's path segments, starting at the crate root.
type Module = Vec<String>;

/// Maps each module of the crate to its source file.
fn modules() -> BTreeMap<Module, PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let module = |file: &Path| {
        let inside = file.strip_prefix(&root).expect("a file of the crate").with_extension("");
        let names = inside.iter().map(|name| name.to_string_lossy().into_owned());
        names.filter(|name| name != "mod" && name != "lib").collect()
    };
    source_files(&root).into_iter().map(|file| (module(&file), file)).collect()
}

/// Returns every `crate::` and `super::` path in a file's imports, code and macros, relative to the crate root.
fn used_paths(module: &[String], file: &Path, with_tests: bool) -> Vec<Module> {
    let mut used = Vec::new();
    let tokens = fs::read_to_string(file).expect("readable").parse().expect("it compiles");
    find_paths(tokens, module, with_tests, &mut used);
    used
}

fn find_paths(tokens: TokenStream, module: &[String], with_tests: bool, used: &mut Vec<Module>) {
    let tokens: Vec<TokenTree> = tokens.into_iter().collect();
    let word = |place: Option<usize>| place.map_or_default(|place| tokens[place].to_string());
    for (place, token) in tokens.iter().enumerate() {
        match token {
            TokenTree::Group(body) if word(place.checked_sub(2)) == "mod" => {
                let name = word(place.checked_sub(1));
                if with_tests || name != "tests" {
                    find_paths(body.stream(), &[module, &[name]].concat(), with_tests, used);
                }
            }
            TokenTree::Group(group) => find_paths(group.stream(), module, with_tests, used),
            TokenTree::Ident(name) if name == "crate" => read_path(&tokens[place + 1..], Vec::new(), used),
            TokenTree::Ident(name) if name == "super" => {
                read_path(&tokens[place + 1..], module[..module.len().saturating_sub(1)].to_vec(), used);
            }
            _ => {}
        }
    }
}

/// Parses the rest of a path: `::name…`, `::{a::…, b}`, or nothing.
fn read_path(rest: &[TokenTree], path: Module, used: &mut Vec<Module>) {
    let is = |token: &TokenTree, mark| matches!(token, TokenTree::Punct(found) if found.as_char() == mark);
    let longer = |name: &Ident| [&path[..], &[name.to_string()]].concat();
    match rest {
        [colon, _, TokenTree::Ident(name), rest @ ..] if is(colon, ':') => read_path(rest, longer(name), used),
        [colon, _, TokenTree::Group(list), ..] if is(colon, ':') => {
            for item in list.stream().into_iter().collect::<Vec<_>>().split(|token| is(token, ',')) {
                if let [TokenTree::Ident(name), rest @ ..] = item {
                    read_path(rest, longer(name), used);
                }
            }
        }
        _ => used.push(path),
    }
}

#[test]
fn modules_depend_only_on_lower_layers() {
    let rows = rows();
    let row_of = |name: &str| rows.iter().position(|row| row.contains(&name));
    let mut wrong = Vec::new();
    for (module, file) in modules() {
        let Some(top) = module.first() else { continue };
        let Some(own) = row_of(top) else {
            wrong.push(format!("`{top}` is not in the code map of src/README.md: add it to the row where it belongs"));
            continue;
        };
        for used in used_paths(&module, &file, true).iter().filter_map(|path| path.first()) {
            // The manager's public names are in `room`.
            let is_export = module == ["room"] && used == "manager";
            if used != top && !is_export && row_of(used).is_some_and(|row| row <= own) {
                wrong.push(format!(
                    "{} uses `{used}`, which is not below `{top}` in the code map of src/README.md: move what it needs \
                     to `{top}` or below, or have the caller pass it in",
                    file.display()
                ));
            }
        }
    }
    wrong.sort();
    wrong.dedup();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn code_map_lists_only_existing_modules() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    for name in rows().into_iter().flatten() {
        let exists = root.join(name).is_dir() || root.join(format!("{name}.rs")).is_file();
        assert!(exists, "the code map names `{name}`, which is neither a folder nor a file of src");
    }
}

/// Maps each name that a module imports at its top level to where it comes from.
fn imported_names(modules: &BTreeMap<Module, PathBuf>) -> BTreeMap<Module, Module> {
    let mut sources = BTreeMap::new();
    for (module, file) in modules {
        let tokens: TokenStream = fs::read_to_string(file).expect("readable").parse().expect("it compiles");
        let tokens: Vec<TokenTree> = tokens.into_iter().collect();
        let mut paths = Vec::new();
        for (place, _) in tokens.iter().enumerate().filter(|(_, token)| token.to_string() == "use") {
            let colons: TokenStream = "::".parse().expect("two tokens");
            let rest = tokens[place + 1..].iter().take_while(|token| token.to_string() != ";").cloned();
            read_path(&colons.into_iter().chain(rest).collect::<Vec<_>>(), Vec::new(), &mut paths);
        }
        for path in paths.into_iter().filter(|path| !path.is_empty()) {
            let source = match path[0].as_str() {
                "crate" => path[1..].to_vec(),
                "super" => [&module[..module.len() - 1], &path[1..]].concat(),
                "self" => [module, &path[1..]].concat(),
                _ if modules.contains_key(&[module, &path[..1]].concat()) => [&module[..], &path].concat(),
                _ => continue,
            };
            let name = [module, &path[path.len() - 1..]].concat();
            if !modules.contains_key(&name) {
                sources.insert(name, source);
            }
        }
    }
    sources
}

/// Follows re-exports to the place where an item is defined.
fn definition(path: &[String], sources: &BTreeMap<Module, Module>) -> Module {
    let source = (1..=path.len()).find_map(|length| sources.get(&path[..length]));
    source.map_or_else(|| path.to_vec(), |source| definition(source, sources))
}

/// Whether a file has an `impl` block with methods of this type.
fn adds_methods(text: &str, type_name: &str) -> bool {
    let blocks = text.lines().filter(|line| line.starts_with("impl") && !line.contains(" for "));
    blocks.filter_map(|line| line.rsplit(' ').nth(1)?.split('<').next()).any(|name| name == type_name)
}

/// A type's methods may span several files, so these are exempt: imports between parent and child modules, and the
/// import of a type to which the file adds methods.
#[test]
fn files_have_no_import_cycles() {
    let modules = modules();
    let file_of = |path: &Module| (0..=path.len()).rev().find_map(|length| modules.get_key_value(&path[..length]));
    let sources = imported_names(&modules);
    let mut imports: BTreeMap<&Module, BTreeSet<&Module>> = BTreeMap::new();
    for (module, file) in &modules {
        let text = fs::read_to_string(file).expect("readable");
        let mut paths: Vec<_> = used_paths(module, file, false).iter().map(|path| definition(path, &sources)).collect();
        paths.retain(|path| path.last().is_none_or(|name| !adds_methods(&text, name)));
        // These types are recursive: a player sends effects, and the work in an effect names the player that caused it.
        paths.retain(|path| module != &["room", "work"] || path != &["room", "faults", "blame", "Cause"]);
        paths.retain(|path| module != &["room"] || path.first().is_none_or(|first| first != "manager"));
        let used = paths.iter().filter_map(file_of).map(|(used, _)| used);
        imports.insert(module, used.filter(|used| !module.starts_with(used) && !used.starts_with(module)).collect());
    }
    // Repeatedly remove modules without imports or without importers. Only cycles remain.
    loop {
        let before = imports.clone();
        imports.retain(|module, used| {
            used.iter().any(|used| before.contains_key(used)) && before.values().any(|others| others.contains(module))
        });
        if imports.len() == before.len() {
            break;
        }
    }
    let names: Vec<String> = imports.keys().map(|module| module.join("::")).collect();
    assert!(names.is_empty(), "these files import each other; move what they share into one of them: {names:#?}");
}

/// `deny` can be overridden by an attribute, unlike `forbid`.
#[test]
fn only_the_two_allocators_may_be_unsafe() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    assert!(include_str!("../../Cargo.toml").contains("\nunsafe_code = \"deny\"\n"));
    let files = ["src", "examples", "bench", "tests"].into_iter().flat_map(|folder| source_files(&root.join(folder)));
    let names_lint = |file: &PathBuf| fs::read_to_string(file).expect("readable").contains("unsafe_code");
    let is_checked = |file: &PathBuf| !file.ends_with(file!()) && !file.starts_with(root.join("tests/simulation"));
    let mut exceptions: Vec<_> = files.filter(is_checked).filter(names_lint).collect();
    exceptions.sort();
    assert_eq!(exceptions, [root.join("src/platform/allocator.rs"), root.join("src/script/memory.rs")]);
}

/// Any other caller could give a real node's scripts predictable random numbers.
#[test]
fn only_the_node_of_a_test_turns_the_test_mode_on() {
    let is_caller = |file: &PathBuf| {
        let text = fs::read_to_string(file).expect("readable");
        text.contains("test_mode") && text.contains("turn_on")
    };
    let callers: Vec<_> = modules().into_iter().filter(|(_, file)| is_caller(file)).map(|(module, _)| module).collect();
    assert_eq!(callers, [["node", "test_node"]]);
}
