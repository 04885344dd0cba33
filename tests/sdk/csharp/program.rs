//! Compiles and runs C# test programs.

use std::{
    fs::{self, File},
    hash::{DefaultHasher, Hash, Hasher},
    path::{Path, PathBuf},
};

use tokio::process::Command;

use crate::running::Running;

const RUNTIME_CONFIG: &str =
    r#"{"runtimeOptions":{"rollForward":"Major","framework":{"name":"Microsoft.NETCore.App","version":"6.0.0"}}}"#;
/// Invariant globalization removes the need for the ICU library.
const DOTNET_SETTINGS: [(&str, &str); 2] =
    [("DOTNET_CLI_TELEMETRY_OPTOUT", "1"), ("DOTNET_SYSTEM_GLOBALIZATION_INVARIANT", "1")];

#[derive(Debug, Clone, Copy, Hash)]
pub(crate) enum Runtime {
    /// Compiles as C# 7.
    Mono,
    /// Compiles as C# 8 against .NET Standard 2.0. The SDK has no reference assembly for 2.1, which is a superset of
    /// 2.0.
    Dotnet,
    /// Compiles with the SDK's newest language and libraries, as a new project does.
    NewestDotnet,
}

pub(crate) struct Program {
    runtime: Runtime,
    path: PathBuf,
}

impl Program {
    /// Compiles `sources` with warnings as errors. The compiled program is cached and shared between test processes.
    pub(crate) async fn compile(runtime: Runtime, sources: &[&str], flags: &[&str]) -> Self {
        let mut hasher = DefaultHasher::new();
        (runtime, sources, flags).hash(&mut hasher);
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("csharp/{:016x}", hasher.finish()));
        fs::create_dir_all(&folder).expect("a folder");
        let lock = File::create(folder.join("lock")).expect("a lock file");
        tokio::task::block_in_place(|| lock.lock()).expect("the lock");
        let done = folder.join("done");
        if !done.exists() {
            let mut compiler = compiler(runtime).await;
            compiler.current_dir(&folder).args(["-warnaserror", "-debug", "-out:program.exe"]).args(flags);
            for (number, source) in sources.iter().enumerate() {
                let name = format!("{number}.cs");
                fs::write(folder.join(&name), source).expect("written");
                compiler.arg(name);
            }
            output(&mut compiler).await;
            fs::write(folder.join("program.runtimeconfig.json"), RUNTIME_CONFIG).expect("written");
            File::create(done).expect("written");
        }
        Self { runtime, path: folder.join("program.exe") }
    }

    /// Starts the program with inherited stderr. Dropping the result kills it.
    pub(crate) fn start(&self, arguments: &[&str]) -> Running {
        self.start_by(Command::new("env"), arguments)
    }

    /// Like [`start`](Self::start), through a command that runs its arguments.
    pub(crate) fn start_by(&self, mut command: Command, arguments: &[&str]) -> Running {
        command.arg(if matches!(self.runtime, Runtime::Mono) { "mono" } else { "dotnet" }).envs(DOTNET_SETTINGS);
        Running::start(command.arg(&self.path).args(arguments))
    }
}

/// Returns the C# compiler command for `runtime`. Avoids `dotnet build`, which would download packages and leave build
/// servers running.
async fn compiler(runtime: Runtime) -> Command {
    if matches!(runtime, Runtime::Mono) {
        return Command::new("mcs");
    }
    let sdks = output(dotnet().arg("--list-sdks")).await;
    let (version, folder) = sdks.lines().last().and_then(|line| line.split_once(" [")).expect("a .NET SDK");
    let sdk = Path::new(folder.trim_end_matches(']')).join(version);
    let mut command = dotnet();
    command.arg(sdk.join("Roslyn/bincore/csc.dll")).args(["-nologo", "-warn:9999", "-debug:portable"]);
    let (language, references): (&[&str], _) = if matches!(runtime, Runtime::Dotnet) {
        (&["-langversion:8"], vec![sdk.join("ref/netstandard.dll")])
    } else {
        let last = |folder: PathBuf| entries(&folder).pop().expect("a reference pack");
        let pack = last(last(sdk.join("../../packs/Microsoft.NETCore.App.Ref")).join("ref"));
        (&["-nullable:enable", "-define:NET7_0_OR_GREATER"], entries(&pack))
    };
    let libraries = references.iter().filter(|path| path.extension().is_some_and(|extension| extension == "dll"));
    command.args(language).args(libraries.map(|path| format!("-reference:{}", path.display())));
    command
}

/// Returns the sorted entries of a directory.
pub(super) fn entries(folder: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> =
        fs::read_dir(folder).expect("a folder").map(|entry| entry.expect("an entry").path()).collect();
    paths.sort();
    paths
}

fn dotnet() -> Command {
    let mut command = Command::new("dotnet");
    command.envs(DOTNET_SETTINGS);
    command
}

async fn output(command: &mut Command) -> String {
    let output = command.output().await.expect("the compiler is installed: see tests/check/tools.sh");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{text}");
    text
}
