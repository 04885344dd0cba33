//! A throwaway copy of `src/sdk/godot` with the tests' scripts, and headless Godot to run them.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Stdio,
    sync::LazyLock,
    time::Duration,
};

use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::Command,
    sync::OnceCell,
    time::timeout,
};

use crate::running::Running;

pub(super) const ROOT: &str = env!("CARGO_MANIFEST_DIR");
const DEADLINE: Duration = Duration::from_mins(3);
/// Warnings fail a test only on this version, since any other may add some.
const KNOWN_VERSION: &str = "4.6.3.";
/// What an import leaves for a game to find each `class_name`.
const CLASSES: &str = ".godot/global_script_class_cache.cfg";
/// If a project has this file, Godot sees it as `/etc/hosts`. That needs user namespaces.
pub(super) const HOSTS: &str = "hosts";
const WITH_HOSTS: &str = r#"exec unshare --map-root-user --mount \
    sh -c 'mount --bind hosts /etc/hosts && exec godot --headless "$@"' sh "$@" 2>&1"#;
/// Classes that games are likely to have. Godot prefers them to an addon's constants and enums of the same name.
const COMMON_NAMES: [&str; 6] = ["Clock", "Context", "Link", "Seat", "Status", "Task"];

pub(crate) struct Project {
    folder: TempDir,
    /// Parts of the errors and warnings that do not fail a test.
    pub(super) expected: &'static [&'static str],
}

impl Project {
    pub(crate) async fn new() -> Self {
        // An import takes several seconds.
        static IMPORTED: OnceCell<String> = OnceCell::const_new();
        let project = Self { folder: tempfile::tempdir().expect("a throwaway folder"), expected: &[] };
        copy(&Path::new(ROOT).join("src/sdk/godot"), project.folder.path());
        copy(&Path::new(ROOT).join("tests/sdk/godot/scripts"), &project.path("tests"));
        project.write("override.cfg", include_str!("override.cfg"));
        for name in COMMON_NAMES {
            project.write(&format!("game/{name}.gd"), &format!("class_name {name}\nextends Node\n"));
        }
        let guide = fs::read_to_string(Path::new(ROOT).join("src/guide/godot.md")).expect("the page");
        for (number, rest) in guide.split("```gdscript\n").skip(1).enumerate() {
            project.write(&format!("guide/{number}.gd"), rest.split_once("```").expect("the end of a sample").0);
        }
        project.write(CLASSES, IMPORTED.get_or_init(|| project.import()).await);
        project
    }

    /// A new project that has only the addon of this archive, and the scripts that play in relay rooms.
    pub(super) async fn with_archive(archive: &Path) -> Self {
        let project = Self { folder: tempfile::tempdir().expect("a throwaway folder"), expected: &[] };
        project.write("project.godot", "config_version=5\n");
        project.write("override.cfg", include_str!("override.cfg"));
        crate::archives::succeed(project.folder.path(), "unzip", &["-q", archive.to_str().expect("text")]);
        for script in ["main.gd", "suite.gd", "relay.gd"] {
            let text = fs::read_to_string(Path::new(ROOT).join("tests/sdk/godot/scripts").join(script));
            project.write(&format!("tests/{script}"), &text.expect("a script"));
        }
        project.import().await;
        project
    }

    pub(super) fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path(file)).expect("a readable file")
    }

    pub(super) fn write(&self, file: &str, text: &str) {
        let path = self.path(file);
        fs::create_dir_all(path.parent().expect("a folder")).expect("a new folder");
        fs::write(path, text).expect("written");
    }

    /// Runs `scripts/main.gd`, and passes on what a script orders for a server.
    ///
    /// Godot exits with 0 after a script error, so its output decides.
    pub(super) async fn run(&self, arguments: &[&str], mut obey: impl AsyncFnMut(&str, &str)) -> Result<(), String> {
        let mut godot = self.godot().args(["--script", "tests/main.gd", "--"]).args(arguments).spawn().expect("godot");
        let mut lines = BufReader::new(godot.stdout.take().expect("its output")).lines();
        let (mut output, mut has_failed) = (String::new(), false);
        // After an error, the test may never end. Only the lines with its place are awaited.
        let patience = |has_failed| if has_failed { Duration::from_secs(1) } else { DEADLINE };
        while let Ok(Ok(Some(line))) = timeout(patience(has_failed), lines.next_line()).await {
            if let Some((action, gateway)) = line.strip_prefix("order ").and_then(|order| order.split_once(' ')) {
                obey(action, gateway).await;
            }
            has_failed |= is_complaint(&line) && !self.expected.iter().any(|part| line.contains(part));
            output.extend([&line, "\n"]);
            if output.len() > 20_000 && has_failed {
                break;
            }
        }
        if has_failed || !output.lines().any(|line| line == "finished") { Err(output) } else { Ok(()) }
    }

    /// Starts `scripts/main.gd` for a test that talks to it.
    pub(crate) fn start(&self, arguments: &[&str]) -> Running {
        Running::start(self.godot().args(["--script", "tests/main.gd", "--"]).args(arguments))
    }

    async fn import(&self) -> String {
        let output = self.godot().arg("--import").output().await.expect("godot");
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success() && !text.lines().any(is_complaint), "{text}");
        self.read(CLASSES)
    }

    fn godot(&self) -> Command {
        let mut command = Command::new("sh");
        let script = if self.path(HOSTS).exists() { WITH_HOSTS } else { r#"exec godot --headless "$@" 2>&1"# };
        command.args(["-c", script, "sh"]).current_dir(self.folder.path());
        for variable in ["XDG_CACHE_HOME", "XDG_CONFIG_HOME", "XDG_DATA_HOME"] {
            command.env(variable, self.path(".home"));
        }
        command.env("GODOT_SILENCE_ROOT_WARNING", "1").stdin(Stdio::null()).stdout(Stdio::piped()).kill_on_drop(true);
        command
    }

    fn path(&self, file: &str) -> PathBuf {
        self.folder.path().join(file)
    }
}

fn is_complaint(line: &str) -> bool {
    static IS_KNOWN_VERSION: LazyLock<bool> = LazyLock::new(|| {
        let output = std::process::Command::new("godot").arg("--version").output().expect("godot");
        output.stdout.starts_with(KNOWN_VERSION.as_bytes())
    });
    ["ERROR:", "Unicode parsing error"].iter().any(|mark| line.contains(mark))
        || (line.contains("WARNING:") && *IS_KNOWN_VERSION)
}

/// Leaves out hidden files, such as an editor's `.godot`.
fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a new folder");
    for entry in fs::read_dir(from).expect("a folder").map(|entry| entry.expect("an entry")) {
        if entry.file_name().to_string_lossy().starts_with('.') {
            continue;
        }
        if entry.path().is_dir() {
            copy(&entry.path(), &to.join(entry.file_name()));
        } else {
            fs::copy(entry.path(), to.join(entry.file_name())).expect("a copy");
        }
    }
}
