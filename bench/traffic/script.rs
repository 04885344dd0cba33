//! A room server in JavaScript, in a process of its own.

use std::{
    ffi::OsStr,
    io::{BufRead, BufReader},
    path::Path,
    process::{Child, Command, Stdio},
};

const PACKAGES: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/bun");

pub struct Script {
    process: Child,
    /// The address that players connect to.
    pub address: String,
}

impl Script {
    pub fn on_node(seats: usize) -> Self {
        Self::start("node".as_ref(), "node_relay.mjs", seats, &[])
    }

    /// Starts the server on Bun. `tls` holds the certificate and key paths, or is empty to disable TLS.
    pub fn on_bun(seats: usize, tls: &[String]) -> Self {
        let bun = Path::new(PACKAGES).join("node_modules/.bin/bun");
        if !bun.exists() {
            let installed =
                Command::new("npm").args(["install", "--silent", "--prefix", PACKAGES, "bun@1.5.0"]).status();
            assert!(installed.is_ok_and(|status| status.success()), "npm installs Bun");
        }
        Self::start(bun.as_ref(), "bun_relay.mjs", seats, tls)
    }

    fn start(program: &OsStr, script: &str, seats: usize, more: &[String]) -> Self {
        let path = format!("{}/bench/traffic/{script}", env!("CARGO_MANIFEST_DIR"));
        let mut command = Command::new(program);
        let command = command.args([path, seats.to_string()]).args(more).stdout(Stdio::piped());
        let mut process = command.spawn().expect("it is installed");
        let mut port = String::new();
        let output = process.stdout.take().expect("its output");
        BufReader::new(output).read_line(&mut port).expect("it prints its port");
        assert!(!port.is_empty(), "{script} did not start");
        Self { process, address: format!("127.0.0.1:{}", port.trim()) }
    }

    /// The process id.
    pub fn id(&self) -> String {
        self.process.id().to_string()
    }
}

impl Drop for Script {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
