//! `tests/run` and its cache, on a small project whose tests and lints record that they ran.

use std::{fs, path::PathBuf, process::Command};

use tempfile::TempDir;

use crate::manual::ROOT;

const MANIFEST: &str = r#"
[workspace]
[package]
name = "roomraft"
edition = "2024"
[lib]
test = false
[features]
default = []
internals = []
"#;

const LIBRARY: &str = r#"
/// ```
/// roomraft::ran("doctest");
/// ```
pub fn ran(name: &str) {
    let mut file = std::fs::File::options().append(true).open("ran").unwrap();
    std::io::Write::write_all(&mut file, format!("{name}\n").as_bytes()).unwrap();
    let is_in = |variable| std::env::var(variable).is_ok_and(|names| names.split(',').any(|it| it == name));
    assert!(!is_in("FAILING"));
    if is_in("EXITING") { std::process::exit(0) }
}
#[test] fn unit() { ran("unit") }
"#;

const ROOMS: &str = r#"
#[test] fn plain() { roomraft::ran("plain") }
#[test] #[ignore = "slow"] fn slow() { roomraft::ran("slow") }
#[test] #[ignore = "needs strace"] fn traced() { roomraft::ran("traced") }
#[test] #[ignore = "a child process of other tests"] fn serve() { roomraft::ran("serve") }
"#;

const REGISTRY: &str = r#"#[test] fn rule() { if cfg!(feature = "internals") { roomraft::ran("assertions") } }"#;

const LINTS: &str = r#"
lint() { echo "$1" >>ran; [[ ,${FAILING:-}, != *,$1,* ]]; }
quick_lint_format() { lint format; }
slow_lint_clippy() { lint clippy; }
release_check_platforms() { lint platforms; }
provide_strace() { [ -z "${NO_STRACE:-}" ]; }
"#;

const WHOLE: &str = "assertions clippy doctest format plain slow traced unit";

#[test]
#[ignore = "needs Linux and jq"]
fn parts_add_up_to_the_whole_check() {
    let project = Project::new();
    project.passes("tests/run", WHOLE);
    assert_eq!(project.ran()[0], "format", "quick lints come first");
    project.passes("for part in lint $(tests/run list | sed -n 's/^suites://p'); do tests/run $part; done", WHOLE);
    project.fails("tests/run rooms mistyped", "");
}

#[test]
#[ignore = "needs Linux and jq"]
fn failures_hide_nothing_and_are_repeated_until_they_pass() {
    let project = Project::new();
    project.fails("FAILING=format,plain,slow,doctest,clippy tests/run", WHOLE);
    project.passes("tests/run unit", "unit");
    project.fails("FAILING=slow tests/run failed", "clippy doctest format plain slow");
    project.passes("tests/run failed", "slow");
    project.passes("tests/run failed", "");
}

#[test]
#[ignore = "needs Linux and jq"]
fn failure_without_internals_is_repeated_on_that_build() {
    let project = Project::new();
    let flag = r#"#[test] fn flag() { assert!(cfg!(feature = "internals")) }"#;
    project.write("tests/registry.rs", &format!("{REGISTRY}{flag}"));
    project.fails("tests/run", WHOLE);
    project.fails("tests/run failed", "doctest plain");
}

#[test]
#[ignore = "needs Linux and jq"]
fn single_failure_in_any_phase_fails_the_check() {
    let project = Project::new();
    for name in ["format", "clippy", "plain", "slow"] {
        project.fails(&format!("FAILING={name} tests/run"), WHOLE);
    }
}

#[test]
#[ignore = "needs Linux and jq"]
fn suite_that_ends_early_fails_and_is_repeated_whole() {
    let project = Project::new();
    project.fails("FAILING=slow tests/run rooms", "plain slow traced");
    project.fails("EXITING=slow tests/run failed", "slow");
    project.passes("tests/run failed", "plain slow traced");
}

#[test]
#[ignore = "needs Linux and jq"]
fn suite_that_does_not_compile_hides_no_other() {
    let project = Project::new();
    project.write("tests/broken.rs", "fn");
    project.fails("tests/run", WHOLE);
}

#[test]
#[ignore = "needs Linux and jq"]
fn missing_tool_fails_only_in_ci_and_before_a_release() {
    let project = Project::new();
    project.passes("NO_STRACE=1 tests/run rooms", "plain slow");
    project.passes("tests/run failed", "plain slow traced");
    project.fails("NO_STRACE=1 CI=true tests/run rooms", "plain slow");
    project.fails("NO_STRACE=1 tests/run release", "assertions clippy doctest format plain platforms slow unit");
}

#[test]
#[ignore = "needs Linux and jq"]
fn repetition_runs_only_before_a_release_with_its_suite_or_after_its_failure() {
    let project = Project::new();
    project.write("tests/check/repetitions", "# A comment.\n\nrooms slow\\b\n");
    project.passes("tests/run", "assertions clippy doctest format plain traced unit");
    project.passes("tests/run rooms", "plain slow traced");
    project
        .fails("FAILING=slow tests/run release", "assertions clippy doctest format plain platforms slow traced unit");
    project.passes("tests/run failed", "slow");
}

#[test]
#[ignore = "needs Linux and jq"]
fn only_the_tests_that_need_a_release_wait_for_its_build() {
    let project = Project::new();
    let update = r#"#[test] #[ignore = "needs the last release"] fn an_update() { roomraft::ran("update") }"#;
    project.write("tests/rooms.rs", &format!("{ROOMS}{update}"));
    let build = "provide_release() { timeout 60 sh -c 'until grep -q slow ran; do sleep 0.1; done'; }";
    project.write("tests/check/lints.sh", &format!("{LINTS}{build}"));
    project.passes("CI=true tests/run rooms", "plain slow traced update");
}

#[test]
#[ignore = "needs Linux and jq"]
fn two_runs_at_once_each_run_all_their_tests() {
    Project::new().passes("tests/run rooms & tests/run rooms; wait $!", "plain plain slow slow traced traced");
}

#[test]
#[ignore = "needs Linux"]
fn cache_entry_is_made_again_unless_it_is_complete() {
    let project = Project::new();
    let script = r#"source tests/check/cache.sh
        fill() { echo fill >>ran; echo a >"$1/a"; eval "$HALFWAY" && echo b >"$1/b"; }
        entry=$(cached tool fill) && [ "$(cat "$entry"/[ab] | xargs)" = "a b" ]"#;
    project.write("use", script);
    project.fails("HALFWAY=false bash use", "fill");
    project.fails("HALFWAY='kill -9 $BASHPID' bash use", "fill");
    project.passes("bash use & bash use; wait $!", "fill");
    project.passes("bash use", "");
    for damage in ["rm tool/b", "truncate -s 1 tool/a", "rm -r tool", "truncate -s 0 tool.files"] {
        project.passes(&format!("(cd cache/roomraft/*; {damage}); bash use"), "fill");
    }
    let (age, clean) = ("touch -d '-70 days' cache/*/*/*", "source tests/check/cache.sh; remove_unused_entries");
    project.passes(&format!("{age}; bash use; {clean}; bash use"), "");
    project.passes(&format!("{age}; {clean}; bash use"), "fill");
}

struct Project(TempDir);

impl Project {
    fn new() -> Self {
        let project = Self(tempfile::tempdir().expect("a folder"));
        project.passes(r#"mkdir src tests; cp -r "$ROOT"/tests/{run,check} tests"#, "");
        project.write("Cargo.toml", MANIFEST);
        project.write("src/lib.rs", LIBRARY);
        project.write("tests/rooms.rs", ROOMS);
        project.write("tests/registry.rs", REGISTRY);
        project.write("tests/check/lints.sh", LINTS);
        project.passes("cargo generate-lockfile", "");
        project
    }

    #[track_caller]
    fn passes(&self, script: &str, ran: &str) {
        self.assert_outcome(script, true, ran);
    }

    #[track_caller]
    fn fails(&self, script: &str, ran: &str) {
        self.assert_outcome(script, false, ran);
    }

    /// `expected` has the sorted names of the tests and lints that the script must run.
    #[track_caller]
    fn assert_outcome(&self, script: &str, passes: bool, expected: &str) {
        self.write("ran", "");
        let mut bash = Command::new("bash");
        bash.args(["-ec", script]).current_dir(&self.0).env("ROOT", ROOT).env_remove("CI");
        bash.env("CARGO_TARGET_DIR", self.path("target")).env("XDG_CACHE_HOME", self.path("cache"));
        let (output, mut ran) = (bash.output().expect("bash"), self.ran());
        ran.sort();
        let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
        // Quoted, or the `tests/run` that runs this test would read these results as its own.
        let text = text.replace('\n', "\n> ");
        assert_eq!((output.status.success(), &*ran.join(" ")), (passes, expected), "{script}: {text}");
    }

    fn ran(&self) -> Vec<String> {
        fs::read_to_string(self.path("ran")).expect("a file").lines().map(str::to_owned).collect()
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.path(file), text).expect("written");
    }

    fn path(&self, file: &str) -> PathBuf {
        self.0.path().join(file)
    }
}
