//! Plots joins per second against registered rooms, from the output of `join_room -- --json`.
//!
//! ```sh
//! cargo bench --bench join_room -- --json |
//!     cargo run --release --locked --manifest-path bench/plots/Cargo.toml -- bench/joins.svg
//! ```
//! Points are measured minutes apart, under varying machine load. Each point is therefore labelled with its ratio to a
//! baseline: an empty cluster on the same backend, measured in alternate turns.

mod chart;
mod rows;

use std::{error::Error, io::Read, process::ExitCode};

fn main() -> ExitCode {
    match draw() {
        Ok(()) => ExitCode::SUCCESS,
        Err(problem) => {
            eprintln!("{problem}");
            ExitCode::FAILURE
        }
    }
}

fn draw() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let (Some(file), None) = (arguments.next(), arguments.next()) else {
        return Err("usage: plot_joins FILE.svg, with the rows of join_room -- --json on standard input".into());
    };
    let mut text = String::new();
    std::io::stdin().read_to_string(&mut text)?;
    let lines = rows::read(&text)?;
    std::fs::write(&file, chart::svg(&lines)?).map_err(|error| format!("{file} cannot be written: {error}").into())
}
