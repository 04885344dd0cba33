//! Removes the definitions that a script does not use.
//!
//! Redis runs a script from its first line on every call, so each definition costs time, and Lua allows only 200.
//! The linker relies on the layout of the sources: a top-level statement begins in the first column, and its further
//! lines are indented or close it. Any word that equals a name counts as its use.

use std::collections::HashSet;

/// Ends the first line of a function that most calls do not run. Its parameters must not hide top-level names.
const RARE: &str = " -- rare";

/// A top-level `if` without `else`, or a [`RARE`] function. Functions and constants that only branches use are
/// defined inside them.
struct Branch<'a> {
    position: usize,
    used: HashSet<&'a str>,
}

/// Returns `source` without comment lines and without the top-level `local`s that nothing uses.
pub(super) fn link(source: &str) -> String {
    let statements = statements(source);
    let mut kept = vec![Vec::new(); statements.len()];
    let mut used = HashSet::new();
    let mut branches = Vec::<Branch>::new();
    // A definition precedes its uses, so one backward pass finds them all.
    for (position, lines) in statements.iter().enumerate().rev() {
        let names = defined_names(lines[0]);
        let is_in = |used: &HashSet<&str>| names.iter().any(|name| used.contains(name));
        if is_plain_if(lines) || (lines[0].ends_with(RARE) && is_in(&used)) {
            used.extend(words(&lines[..1]));
            branches.push(Branch { position, used: words(lines).collect() });
            kept[position].clone_from(lines);
        } else if is_stateless(lines[0]) && !is_in(&used) {
            for branch in branches.iter_mut().filter(|branch| is_in(&branch.used)) {
                branch.used.extend(words(lines));
                kept[branch.position].splice(1..1, lines.iter().copied());
            }
        } else if names.is_empty() || is_in(&used) || branches.iter().any(|branch| is_in(&branch.used)) {
            used.extend(words(lines));
            kept[position].clone_from(lines);
        }
    }
    kept.concat().join("\n")
}

/// Splits `source` into its top-level statements, each with at least one line.
fn statements(source: &str) -> Vec<Vec<&str>> {
    let mut statements: Vec<Vec<&str>> = Vec::new();
    for line in source.lines().filter(|line| !line.is_empty() && !line.trim_start().starts_with("--")) {
        let continues = matches!(line.split(is_separator).next(), Some("" | "end" | "else" | "elseif" | "until"));
        match statements.last_mut() {
            Some(statement) if continues => statement.push(line),
            _ => statements.push(vec![line]),
        }
    }
    statements
}

fn defined_names(line: &str) -> Vec<&str> {
    let definition = line.strip_prefix("local function ").or_else(|| line.strip_prefix("local "));
    let names = definition.and_then(|rest| rest.split(['(', '=']).next());
    names.map_or_else(Vec::new, |names| names.split(',').map(str::trim).collect())
}

/// Whether a line defines a function or constants, of which each branch can have its own copy.
fn is_stateless(line: &str) -> bool {
    let rest = line.strip_prefix("local ");
    rest.is_some_and(|rest| rest.starts_with("function ") || rest.starts_with(char::is_uppercase))
}

fn is_plain_if(lines: &[&str]) -> bool {
    lines[0].starts_with("if ") && lines[0].ends_with(" then") && !lines.iter().any(|line| line.starts_with("else"))
}

fn words<'a>(lines: &[&'a str]) -> impl Iterator<Item = &'a str> {
    lines.iter().flat_map(|line| line.split(is_separator)).filter(|word| !word.is_empty())
}

fn is_separator(letter: char) -> bool {
    !letter.is_ascii_alphanumeric() && letter != '_'
}

#[cfg(test)]
mod tests {
    use super::*;

    const STATE: &str = "local other, count = 0, 0\n";
    const ADD: &str = "local function add()\n  count = count + 1\nend\n";

    #[test]
    fn unused_definitions_are_removed() {
        let source = format!("{STATE}local MAX = 1\n{ADD}local function max()\n  return MAX\nend\n-- max\nadd()");
        assert_eq!(link(&source), format!("{STATE}{ADD}add()"));
    }

    #[test]
    fn functions_move_into_a_rare_caller() {
        let head = "local function once() -- rare\n";
        let rest = "  add()\nend\nonce()";
        assert_eq!(link(&format!("{STATE}{ADD}{head}{rest}")), format!("{STATE}{head}{ADD}{rest}"));
    }

    #[test]
    fn constants_move_into_their_only_branch() {
        assert_eq!(link("local MAX = 1\nif due then\n  use(MAX)\nend"), "if due then\nlocal MAX = 1\n  use(MAX)\nend");
    }

    #[test]
    fn functions_move_into_their_only_branch() {
        let source = format!("{STATE}{ADD}if due then\n  add()\nend");
        assert_eq!(link(&source), format!("{STATE}if due then\n{ADD}  add()\nend"));
        for rest in
            ["if add() then\n  add()\nend", "if due then\nelse\n  add()\nend", "if due then\n  add()\nend\nadd()"]
        {
            let source = format!("{STATE}{ADD}{rest}");
            assert_eq!(link(&source), source);
        }
    }
}
