//! Compiles programs with rustc against the crates that this test was linked with, so that nothing is built again.

use std::{
    env,
    fmt::Write,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::Value;

use super::pages::Dependencies;

/// Programs that share one executable, since linking takes most of the time.
pub(super) struct Programs {
    folder: PathBuf,
    names: Vec<String>,
}

impl Programs {
    pub(super) fn new(folder: &Path) -> Self {
        Self { folder: folder.to_owned(), names: Vec::new() }
    }

    /// Compiles a program as a crate of its own, which can name only these dependencies. Returns its name.
    pub(super) fn add(&mut self, code: &str, dependencies: &Dependencies) -> String {
        const ENTRY: &str = "pub fn run() -> std::process::ExitCode { std::process::Termination::report(main()) }";
        let name = format!("sample{}", self.names.len());
        self.compile(&name, &format!("{code}\n{ENTRY}"), &crate_arguments("--crate-type=rlib", dependencies));
        self.names.push(name.clone());
        name
    }

    /// Compiles the tests of a program, and returns their executable.
    pub(super) fn tests(&self, code: &str, dependencies: &Dependencies) -> PathBuf {
        self.compile("tests", code, &crate_arguments("--test", dependencies));
        self.folder.join("tests")
    }

    /// Links the executable `samples`. It runs the program that the variable `SAMPLE` names.
    pub(super) fn link(self) {
        let (mut arms, mut arguments) = (String::new(), vec![format!("-Ldependency={}", self.folder.display())]);
        for name in &self.names {
            write!(arms, "Ok({name:?}) => {name}::run(),").expect("a string");
            arguments.push(format!("--extern={name}=lib{name}.rlib"));
        }
        let choice = format!(r#"match std::env::var("SAMPLE").as_deref() {{ {arms} _ => panic!("no such sample") }}"#);
        self.compile("samples", &format!("fn main() -> std::process::ExitCode {{ {choice} }}"), &arguments);
    }

    fn compile(&self, name: &str, code: &str, arguments: &[String]) {
        let file = format!("{name}.rs");
        fs::write(self.folder.join(&file), code).expect("a writable folder");
        // Outside the checkout, rustup may choose another compiler than the one that belongs to this Cargo.
        let beside_cargo = Some(Path::new(env!("CARGO")).with_file_name("rustc")).filter(|rustc| rustc.exists());
        let rustc = env::var_os("RUSTC").map(PathBuf::from).or(beside_cargo).unwrap_or_else(|| "rustc".into());
        let mut command = Command::new(rustc);
        command.args([&file, "--edition=2024", "-Dwarnings"]);
        command.args(builds().iter().map(|build| format!("-Ldependency={}", build.join("out").display())));
        let output = command.args(arguments).current_dir(&self.folder).output().expect("rustc starts");
        assert!(output.status.success(), "{code}\n{}", String::from_utf8_lossy(&output.stderr));
    }
}

fn crate_arguments(kind: &str, dependencies: &Dependencies) -> Vec<String> {
    let mut arguments = vec![kind.to_owned()];
    for (dependency, features) in dependencies {
        let built = Built::of(dependency);
        for feature in features {
            assert!(built.features.contains(feature), "{dependency} is not built with a feature {feature}");
        }
        for extension in ["rlib", "rmeta"] {
            arguments.push(format!("--extern={}={}", built.name, built.library.with_extension(extension).display()));
        }
    }
    arguments
}

/// A dependency of this test.
struct Built {
    name: String,
    library: PathBuf,
    features: Vec<String>,
}

impl Built {
    /// A target directory has several builds of a crate. Cargo's record of this test has the fingerprint of the right
    /// one. To ask Cargo instead would wait for its lock, and could replace the binary that other tests run.
    fn of(package: &str) -> Self {
        let name = package.replace('-', "_");
        let test = read_json(&own_build().join("fingerprint/test-integration-test-repository.json"));
        let entry = test["deps"].as_array().into_iter().flatten().find(|entry| entry[1] == name);
        let fingerprint = entry.and_then(|entry| entry[3].as_u64());
        let fingerprint = fingerprint.unwrap_or_else(|| panic!("{package} is no dependency of the tests"));
        let wanted = format!("{:016x}", fingerprint.swap_bytes());
        let record = |build: &Path| build.join(format!("fingerprint/lib-{name}"));
        let build = builds()
            .into_iter()
            .find(|build| fs::read_to_string(record(build)).is_ok_and(|found| found == wanted))
            .unwrap_or_else(|| panic!("{package} was built again since this test was"));
        let hash = build.file_name().expect("a hash").display();
        let features = read_json(&record(&build).with_extension("json"))["features"].as_str().map(serde_json::from_str);
        let library = build.join(format!("out/lib{name}-{hash}"));
        Self { name, library, features: features.and_then(Result::ok).expect("a list of features") }
    }
}

/// Cargo keeps each build in `build/PACKAGE/HASH`, and its files in `out` there.
fn own_build() -> PathBuf {
    env::current_exe().expect("this program").ancestors().nth(2).expect("its build").to_owned()
}

fn builds() -> Vec<PathBuf> {
    let entries =
        |folder: &Path| fs::read_dir(folder).expect("Cargo's folder").map(|entry| entry.expect("an entry").path());
    entries(own_build().ancestors().nth(2).expect("all builds"))
        .flat_map(|package| entries(&package).collect::<Vec<_>>())
        .collect()
}

fn read_json(file: &Path) -> Value {
    let text = fs::read_to_string(file).unwrap_or_else(|error| panic!("{}: {error}", file.display()));
    serde_json::from_str(&text).expect("JSON")
}
