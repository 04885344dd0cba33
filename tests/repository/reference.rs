//! Generates the manual's reference from the code. Fails if a page is stale, unless `UPDATE` is set.

use std::{collections::BTreeSet, fmt::Write, path::Path, process::Command};

use roomraft::internals::ProblemKind;
use serde_json::Value;

use crate::manual::{GENERATED, ROOT, between, pages, read};

#[test]
fn reference_is_current() {
    let pages = [
        ("Settings", settings()),
        ("Commands", commands()),
        ("Metrics", metrics()),
        ("Problems", problems()),
        ("Routes", routes()),
    ];
    for (title, text) in pages {
        assert_current(
            &format!("src/guide/{}.md", title.to_lowercase()),
            &format!("# {title}\n\n{GENERATED}\n\n{text}"),
        );
    }
    assert_current("src/guide/links.txt", &rustdoc_links());
}

fn assert_current(file: &str, text: &str) {
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(Path::new(ROOT).join(file), text).expect("a writable file");
    }
    assert!(read(file) == text, "{file} is stale: run UPDATE=1 cargo test --test repository reference");
}

fn table<const N: usize>(header: [&str; N], rows: impl IntoIterator<Item = [String; N]>) -> String {
    let line = |cells: [String; N]| format!("| {} |\n", cells.map(|cell| cell.replace('|', "\\|")).join(" | "));
    line(header.map(str::to_owned)) + &"|---".repeat(N) + "|\n" + &rows.into_iter().map(line).collect::<String>()
}

fn help(command: &str) -> String {
    let mut binary = Command::new(env!("CARGO_BIN_EXE_roomraft"));
    let output = binary.args(command.split_whitespace()).arg("--help").env_clear().output();
    String::from_utf8(output.expect("the binary runs").stdout).expect("text")
}

/// Splits a help text into its headings, each with the names and descriptions of its entries.
fn sections(help: &str) -> Vec<(&str, Vec<(&str, String)>)> {
    let mut sections: Vec<(_, Vec<(_, String)>)> = Vec::new();
    for line in help.lines().skip_while(|line| !line.starts_with("Usage:")).filter(|line| !line.trim().is_empty()) {
        if let Some(heading) = line.strip_suffix(':').filter(|_| !line.starts_with(' ')) {
            sections.push((heading, Vec::new()));
        } else if let Some((_, entries)) = sections.last_mut() {
            if line.starts_with("        ") {
                write!(entries.last_mut().expect("an entry").1, " {}", line.trim()).expect("a string");
            } else {
                let (name, text) = line.trim().split_once("  ").unwrap_or((line.trim(), ""));
                entries.push((name, text.to_owned()));
            }
        }
    }
    for (_, entries) in &mut sections {
        entries.retain(|(name, _)| !name.contains("help") && !name.contains("--version"));
    }
    sections.retain(|(_, entries)| !entries.is_empty());
    sections
}

fn flag_table(entries: &[(&str, String)]) -> String {
    let row = |(name, text): &(&str, String)| {
        let note = |start| between(text, start, "]").next().unwrap_or_default().to_owned();
        let meaning = text
            .replace(&format!("[env: {}]", note("[env: ")), "")
            .replace(&format!("[default: {}]", note("[default: ")), "");
        [format!("`{name}`"), note("[default: "), meaning.split_whitespace().collect::<Vec<_>>().join(" ")]
    };
    table(["Flag", "Default", "Meaning"], entries.iter().map(row))
}

fn settings() -> String {
    let mut page = "A setting is a flag of `roomraft node` or of your game, a variable, or a key in the TOML file of `--config`: \
        `--server-id s1`, `ROOMRAFT_SERVER_ID=s1` or `server-id = \"s1\"`. Flags override variables, which override the file. \
        Secrets have [variables without a flag][operation#secrets-and-certificates].\n"
        .to_owned();
    for (heading, entries) in sections(&help("node")) {
        write!(page, "\n## {heading}\n{}", flag_table(&entries)).expect("a string");
    }
    page + "\n[operation#secrets-and-certificates]: operation.md#secrets-and-certificates\n"
}

fn commands() -> String {
    "`roomraft node` takes the [settings][settings]. A game that starts with `Game::from_args` has these commands too, except \
     `demo` and `loadtest`.\n"
        .to_owned()
        + &describe_commands("")
        + "\n[settings]: settings.md\n"
}

fn describe_commands(parent: &str) -> String {
    let (mut text, parent_help) = (String::new(), help(parent));
    let commands = sections(&parent_help).into_iter().filter(|(heading, _)| *heading == "Commands");
    for (name, about) in commands.flat_map(|(_, entries)| entries).filter(|(name, _)| *name != "node") {
        let name = format!("{parent} {name}").trim().to_owned();
        write!(text, "\n## {name}\n{}.\n", about.trim()).expect("a string");
        let help = help(&name);
        let flags: Vec<_> = sections(&help)
            .into_iter()
            .filter(|(heading, _)| *heading != "Commands")
            .flat_map(|(_, entries)| entries)
            .collect();
        text += &if flags.is_empty() { describe_commands(&name) } else { "\n".to_owned() + &flag_table(&flags) };
    }
    text
}

/// Reads a constant that is a table of names and descriptions.
fn described(file: &str, constant: &str) -> Vec<[String; 2]> {
    let (source, start) = (read(file), format!("const {constant}:"));
    let body = between(&source, &start, "\n];").next().expect("the constant");
    let texts: Vec<_> = body.split('"').skip(1).step_by(2).collect();
    texts.chunks(2).map(|pair| [format!("`{}`", pair[0]), pair[1].to_owned()]).collect()
}

fn metrics() -> String {
    let kinds =
        [("GAUGES", "gauge"), ("COUNTERS", "counter"), ("OTHER_COUNTERS", "counter"), ("HISTOGRAMS", "histogram")];
    let rows = kinds.iter().flat_map(|(constant, kind)| {
        described("src/ops/metric_names.rs", constant)
            .into_iter()
            .map(|[name, meaning]| [name, (*kind).to_owned(), meaning])
    });
    "`GET /metrics` of the ops listener has these. `examples/deploy` has alerts and a dashboard for them.\n\n"
        .to_owned()
        + &table(["Metric", "Type", "Meaning"], rows.collect::<BTreeSet<_>>())
}

fn problems() -> String {
    let source = read("src/health.rs");
    let variants = between(&source, "pub enum ProblemKind {\n", "\n}").next().expect("the enum").split("    /// ");
    let text = variants.collect::<String>().replace("    #[serde(other)]\n", "");
    let (mut rows, mut docs, mut definitions) = (Vec::new(), String::new(), BTreeSet::new());
    for line in text.lines() {
        if let Some(variant) = line.strip_prefix("    ").and_then(|line| line.strip_suffix(',')) {
            let kind: String = variant
                .chars()
                .flat_map(|letter| [letter.is_uppercase().then_some('_'), Some(letter)])
                .flatten()
                .collect();
            let (condition, remedy) = docs.split_once("///").expect("a condition and a remedy");
            let kind = kind[1..].to_lowercase();
            let (label, target) = runbook_link(&kind);
            rows.push([format!("[`{kind}`][{label}]"), condition.trim().to_owned(), remedy.trim().to_owned()]);
            definitions.insert(format!("[{label}]: {target}\n"));
            docs.clear();
        } else {
            write!(docs, " {}", line.trim()).expect("a string");
        }
    }
    "`roomraft status`, the operators' page and the metric `roomraft_problems` show these. Each fails `status --check`, except `failing_view` and `overloaded_server`, so that a rollback or an update can continue.\n\n".to_owned()
        + &table(["Kind", "Condition", "Remedy"], rows)
        + "\n"
        + &definitions.into_iter().collect::<String>()
}

/// Returns the label and the target of the link to a problem's section, which must name that problem.
fn runbook_link(kind: &str) -> (String, &'static str) {
    let parsed: ProblemKind = serde_json::from_value(kind.into()).expect("a kind");
    let target = parsed.runbook().trim_start_matches("src/guide/");
    if let Some((_, anchor)) = target.split_once('#') {
        let (page, heading) = (read("src/guide/runbook.md").to_lowercase(), anchor.replace('-', " ") + "\n");
        let section = page.split("\n## ").find(|section| section.starts_with(&heading));
        assert!(section.is_some_and(|text| text.contains(&format!("`{kind}`"))), "{target} does not name {kind}");
    }
    (target.replace(".md", ""), target)
}

fn routes() -> String {
    let mut page = format!(
        "All are on the ops listener. Errors have the form `{{\"error\": …}}`. Only the page's files, the probes, \
         `/metrics` and `openapi.json` need no operators' token, and on loopback `/status`.\n\n## For operators\n{}\n{}",
        table(["Route", "Response"], described("src/ops/route_names.rs", "ROUTES")),
        table(["Action", "Effect"], described("src/ops/route_names.rs", "ACTIONS")),
    );
    let api: Value = serde_json::from_str(&read("src/ops/backend/openapi.json")).expect("JSON");
    let resolve =
        |value: &Value| value["$ref"].as_str().and_then(|path| api.pointer(&path[1..])).unwrap_or(value).clone();
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let members = |value: &Value| value.as_object().cloned().unwrap_or_default();
    for (path, route) in members(&api["paths"]) {
        let operation = &route["post"];
        let body = resolve(&operation["requestBody"]["content"]["application/json"]["schema"]);
        let fields = members(&body["properties"]).into_iter().map(|(name, field)| {
            let is_required = body["required"].as_array().is_some_and(|names| names.contains(&name.as_str().into()));
            let meaning = text(field.get("description").unwrap_or(&resolve(&field)["description"]));
            [format!("`{name}`"), if is_required { "yes" } else { "" }.to_owned(), meaning]
        });
        let statuses = members(&operation["responses"])
            .into_iter()
            .map(|(status, response)| [status, text(&resolve(&response)["description"])]);
        let about =
            format!("{}. {}", text(&operation["summary"]).trim_end_matches('.'), text(&operation["description"]));
        let (fields, statuses) =
            (table(["Field", "Required", "Meaning"], fields), table(["Status", "Meaning"], statuses));
        write!(page, "\n## `POST {path}`\n{}\n\n{fields}\n{statuses}", about.trim()).expect("a string");
    }
    page
}

/// Defines each link's label for rustdoc: `rooms#calls` is a section of a page.
fn rustdoc_links() -> String {
    let texts: Vec<_> = pages().filter(|page| page.starts_with(Path::new(ROOT).join("src"))).map(read).collect();
    let labels = texts
        .iter()
        .flat_map(|text| text.lines())
        .filter_map(|line| Some(line.strip_prefix('[')?.split_once("]: ")?.0));
    let define = |label: &str| {
        let folder = if label.split('#').next() == Some("protocol") { "" } else { "guide::" };
        format!("[{label}]: crate::{folder}{label}\n")
    };
    labels.collect::<BTreeSet<_>>().into_iter().map(define).collect::<String>() + "\n"
}
