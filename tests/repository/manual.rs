//! Checks that the manual matches the code and that its links resolve.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

pub(crate) const ROOT: &str = env!("CARGO_MANIFEST_DIR");

pub(crate) const GENERATED: &str = "<!-- Generated from the code by tests/repository/reference.rs. -->";

#[test]
fn short_help_of_a_node_fits_on_two_screens() {
    let output = Command::new(env!("CARGO_BIN_EXE_roomraft")).args(["node", "-h"]).env("COLUMNS", "80").output();
    let help = String::from_utf8(output.expect("the binary runs").stdout).expect("text");
    assert!(help.contains("--peers") && help.lines().count() <= 48, "{help}");
}

#[test]
fn every_metric_is_described() {
    let code: String = files("src", "rs").iter().filter(|file| !file.ends_with("metric_names.rs")).map(read).collect();
    let names = between(&code, "\"roomraft_", "\"").filter(|name| !name.contains([' ', '{']));
    let metrics = names.map(|name| name.trim_end_matches("_sum").trim_end_matches("_count"));
    assert_same(metrics, between(&read("src/guide/metrics.md"), "| `roomraft_", "`"));
}

#[test]
fn every_event_is_described() {
    let (code, page) = (read("src/model/event.rs"), read("src/guide/adapters.md"));
    let names = between(&code, "const NAMES:", "\n];").flat_map(|list| list.split('"').skip(1).step_by(2));
    let table = between(&page, "| Event |", "\n\n").flat_map(|table| table.split('`').skip(1).step_by(2));
    assert_same(names, table.filter(|name| name.contains(':')));
}

#[test]
fn every_route_is_described() {
    let (ops, web, page) = (read("src/ops/mod.rs"), read("src/gateway/sdk_files.rs"), read("src/guide/routes.md"));
    let routes = between(&ops, ".route(\"", "(").map(|route| route.split_once("\", ").expect("a path and a method"));
    let routes: Vec<_> = routes.collect();
    assert_same(
        between(&web, "File::new(\"", "\""),
        between(&read("src/gateway/README.md"), "`GET ", "`").filter(|path| path.contains('.')),
    );
    for method in ["get", "post"] {
        let paths = routes.iter().filter(|route| route.1 == method).map(|route| route.0);
        assert_same(paths, between(&page, &format!("`{} ", method.to_uppercase()), "`"));
    }

    let admin = read("src/ops/admin.rs");
    let actions = admin.lines().filter_map(|line| Some(line.trim().strip_prefix('"')?.split_once("\" =>")?.0));
    assert_same(
        actions.flat_map(|names| names.split("\" | \"")),
        between(&page, "| `/admin/", "`").filter_map(|path| path.split('?').next()),
    );
}

#[test]
fn links_and_source_paths_resolve() {
    let mut broken = Vec::new();
    for page in pages() {
        let text = prose(&page);
        let links = links(&text).filter(|link| !resolves(&page, link));
        let labels = between(&text, "][", "]").filter(|label| !text.contains(&format!("\n[{label}]: ")));
        let paths = between(&text, "`src/", "`").filter(|path| !Path::new(ROOT).join("src").join(path).exists());
        broken.extend(links.chain(labels).chain(paths).map(|link| format!("{}: {link}", page.display())));
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

/// The modules' READMEs describe the design for contributors, so a user must not need them.
#[test]
fn manual_links_to_no_module_readme() {
    let source = Path::new(ROOT).join("src").canonicalize().expect("the sources");
    let allowed = [source.join("README.md"), source.join("protocol/README.md")];
    let mut found = Vec::new();
    for page in files("src/guide", "md").into_iter().chain([Path::new(ROOT).join("README.md")]) {
        let text = prose(&page);
        let targets = links(&text).filter_map(|link| page.with_file_name(link.split('#').next()?).canonicalize().ok());
        let readmes = targets.filter(|target| target.starts_with(&source) && target.ends_with("README.md"));
        found.extend(readmes.filter(|readme| !allowed.contains(readme)).map(|readme| (page.clone(), readme)));
    }
    assert!(found.is_empty(), "move what a user needs into the manual: {found:#?}");
}

/// Covers error messages, `--help`, API docs, the operators' page, the clients, alerts and the other deployment files.
#[test]
fn links_in_code_messages_and_alerts_resolve() {
    let sources = ["src", "examples"].into_iter().flat_map(all_files);
    let mut broken = Vec::new();
    for source in sources.filter(|source| !source.starts_with(Path::new(ROOT).join("src/guide"))) {
        let Ok(text) = fs::read_to_string(&source) else { continue }; // a picture
        let ends = |letter: char| !letter.is_alphanumeric() && !"/_-.#:".contains(letter);
        let after = |start: &'static str| text.split(start).skip(1).filter_map(|rest| rest.split(ends).next());
        let paths = after("src/guide/").map(|path| format!("src/guide/{}", path.trim_end_matches(['.', ':'])));
        // rustdoc checks the path of a link, but not its anchor.
        let anchors = after("(crate::").filter_map(|link| link.split_once('#')).map(|(module, anchor)| {
            match module.strip_prefix("guide::") {
                Some(page) => format!("src/guide/{page}.md#{anchor}"),
                None => format!("src/{module}/README.md#{anchor}"),
            }
        });
        let links = paths.chain(anchors).filter(|link| !resolves(&Path::new(ROOT).join("README.md"), link));
        broken.extend(links.map(|link| format!("{}: {link}", source.display())));
    }
    assert!(broken.is_empty(), "{broken:#?}");
}

/// A link to a page that the book lacks would be broken there.
#[test]
fn book_has_every_page() {
    let (pages, contents): (Vec<_>, _) = (pages().collect(), read("src/guide/book/contents.txt"));
    assert_same(pages.iter().filter_map(|page| page.strip_prefix(ROOT).ok()?.to_str()), between(&contents, "](", ")"));
}

#[test]
fn titles_in_the_contents_differ() {
    let (contents, mut seen) = (read("src/guide/book/contents.txt"), BTreeSet::new());
    let repeated: Vec<_> = between(&contents, "[", "](").filter(|title| !seen.insert(*title)).collect();
    assert!(repeated.is_empty(), "{repeated:#?}");
}

/// The book cuts longer lines off, even in a wide window.
#[test]
fn code_lines_fit_the_book() {
    let mut long = Vec::new();
    for page in pages() {
        let text = read(&page);
        let lines = text.split("```").skip(1).step_by(2).flat_map(str::lines);
        let lines = lines.filter(|line| line.replace('\t', "    ").chars().count() > 88);
        long.extend(lines.map(|line| format!("{}: {line}", page.display())));
    }
    assert!(long.is_empty(), "wrap these at 88 characters: {long:#?}");
}

/// The suite `sdk` plays the file.
#[test]
fn blocks_of_the_tutorial_make_its_file() {
    let page = read("src/guide/html_game.md");
    let blocks = page.split("```").filter_map(|block| block.strip_prefix("html\n").or(block.strip_prefix("js\n")));
    let file = read("examples/coins.html");
    assert!(
        blocks.flat_map(str::lines).filter(|line| !line.is_empty()).eq(file.lines().filter(|line| !line.is_empty()))
    );
}

/// The suite `sdk` plays both examples, and makes the starter's changes.
#[test]
fn excerpts_of_the_tutorials_are_in_their_examples() {
    let unindented = |code: &str| code.lines().map(str::trim).collect::<Vec<_>>().join("\n");
    for (name, heading) in [("typescript", "## Change it"), ("ranked", "## Test it")] {
        let sources: String = files(format!("examples/{name}/src"), "ts").iter().map(read).collect();
        let page = read(format!("src/guide/{name}.md"));
        let (tour, _) = page.split_once(heading).expect("the heading");
        for excerpt in between(tour, "```ts\n", "```") {
            assert!(unindented(&sources).contains(&unindented(excerpt)), "{excerpt}");
        }
    }
    let logins = read("src/guide/logins.md");
    let secret = logins.lines().find(|line| line.starts_with("localStorage.guest")).expect("the guest's line");
    assert!(read("examples/ranked/src/client.ts").contains(secret));
}

#[test]
fn every_member_of_a_script_is_described() {
    let types = read("src/gateway/web/roomraft-room.d.ts");
    let page = ["rooms", "views", "scripts"].map(|name| read(format!("src/guide/{name}.md"))).concat();
    let described: BTreeSet<_> = page.split('`').skip(1).step_by(2).flat_map(words).collect();
    let members = between(&types, "interface ", "\n}").flat_map(str::lines).filter_map(|line| line.strip_prefix("  "));
    let members = members.map(|line| line.trim_start_matches("readonly "));
    let names = members.filter(|line| line.starts_with(char::is_lowercase)).filter_map(|line| words(line).next());
    let missing: Vec<_> = names.filter(|name| !described.contains(name)).collect();
    assert!(missing.is_empty(), "{missing:#?}");
}

#[test]
fn samples_have_no_hidden_lines() {
    for page in pages() {
        let has_hidden = |sample: &str| sample.lines().any(|line| line.starts_with("# "));
        assert!(!between(&read(&page), "```rust", "```").any(has_hidden), "{}", page.display());
    }
}

#[test]
fn every_page_is_listed_in_the_contents_and_the_guide_module() {
    let pages = files("src/guide", "md");
    let names = || pages.iter().filter_map(|page| page.file_stem()?.to_str());
    let contents = read("src/guide/contents.md");
    let listed = between(&contents, "][", "]").filter(|label| *label != "protocol");
    assert_same(names(), listed.chain(["contents"]));
    let module = read("src/guide/mod.rs");
    assert_same(names(), between(&module, "\npages! {", "}").flat_map(str::split_whitespace));
}

#[test]
fn readme_is_short() {
    let readme = read("README.md");
    assert!(readme.len() <= 8500, "the README has {} bytes: move details to a page", readme.len());
}

#[test]
fn release_history_is_only_in_the_upgrade_notes() {
    let upgrades = read("src/guide/upgrades.md");
    let table = between(&upgrades, "| Release | Commit | Data format |\n|---|---|---|\n", "\n\n").next();
    let (newest, earlier) = table.and_then(|rows| rows.split_once('\n')).expect("a table of releases");
    assert_eq!(words(newest).next(), Some(env!("CARGO_PKG_VERSION")), "the first release in the table");

    let versions = earlier.lines().filter_map(|row| words(row).next());
    let names: BTreeSet<_> = versions.chain(between(earlier, "| `", "`")).collect();
    let mut mentions = Vec::new();
    for page in pages().filter(|page| !page.ends_with("upgrades.md")) {
        let text = read(&page);
        let formats = text.split("ata format ").skip(1).filter_map(|rest| words(rest).next()?.parse::<u8>().ok());
        mentions.extend(formats.map(|format| format!("{}: format {format}", page.display())));
        let found = words(&text).filter(|word| names.contains(word));
        mentions.extend(found.map(|name| format!("{}: {name}", page.display())));
    }
    assert!(mentions.is_empty(), "move these to upgrades.md: {mentions:#?}");
}

pub(crate) fn pages() -> impl Iterator<Item = PathBuf> {
    let pages =
        ["src", "examples", "bench", "tests", ".github"].into_iter().flat_map(|directory| files(directory, "md"));
    pages.chain([Path::new(ROOT).join("README.md")])
}

/// Returns a page without its code blocks.
fn prose(page: &Path) -> String {
    read(page).split("```").step_by(2).collect()
}

/// Returns the targets of the inline links and of the link definitions.
fn links(text: &str) -> impl Iterator<Item = &str> {
    let definitions = text.lines().filter_map(|line| Some(line.strip_prefix('[')?.split_once("]: ")?.1));
    between(text, "](", ")").chain(definitions)
}

/// Splits `text` into words. A version such as `1.2.3` counts as one word.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|letter: char| !letter.is_alphanumeric() && letter != '.');
    words.map(|word| word.trim_matches('.')).filter(|word| !word.is_empty())
}

fn resolves(page: &Path, link: &str) -> bool {
    if link.contains("://") {
        return true;
    }
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() { page.to_owned() } else { page.with_file_name(file) };
    let is_the_heading = |line: &str| {
        let words = line.replace(|letter: char| !letter.is_alphanumeric() && !" -_".contains(letter), "");
        line.starts_with('#') && words.trim().to_lowercase().replace(' ', "-") == anchor
    };
    target.exists() && (anchor.is_empty() || read(target).lines().any(is_the_heading))
}

#[track_caller]
fn assert_same<T: Ord + std::fmt::Debug>(actual: impl Iterator<Item = T>, documented: impl Iterator<Item = T>) {
    let (actual, documented): (BTreeSet<_>, BTreeSet<_>) = (actual.collect(), documented.collect());
    let missing: Vec<_> = actual.difference(&documented).collect();
    let stale: Vec<_> = documented.difference(&actual).collect();
    assert!(!actual.is_empty(), "nothing was found to compare");
    assert!(actual == documented, "not in the manual: {missing:#?}\nonly in the manual: {stale:#?}");
}

pub(crate) fn between<'a>(text: &'a str, start: &'a str, end: &'a str) -> impl Iterator<Item = &'a str> {
    text.split(start).skip(1).filter_map(move |rest| Some(rest.split_once(end)?.0))
}

pub(crate) fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(Path::new(ROOT).join(path)).expect("a readable file")
}

pub(crate) fn files(directory: impl AsRef<Path>, extension: &str) -> Vec<PathBuf> {
    let paths = all_files(directory).into_iter();
    paths.filter(|path| path.extension().is_some_and(|found| found == extension)).collect()
}

fn all_files(directory: impl AsRef<Path>) -> Vec<PathBuf> {
    let entries = fs::read_dir(Path::new(ROOT).join(directory)).expect("a directory");
    let paths = entries.map(|entry| entry.expect("an entry").path());
    paths
        .filter(|path| !path.ends_with("target") && !path.ends_with("node_modules"))
        .flat_map(|path| if path.is_dir() { all_files(path) } else { vec![path] })
        .collect()
}
