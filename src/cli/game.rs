//! The command line of a game's own binary: the flags of a node, `dev`, or a command for operators.

use std::{ffi::OsString, process};

use clap::{Parser, Subcommand};

use super::{exit_code, is_mistake, operator_command::OperatorCommand, output};
use crate::node::{
    Game,
    config::{DevArguments, LogFormat, NodeArguments, clap_line, variable_warnings},
    log_json_error,
};

#[derive(Debug, Parser)]
#[command(
    about = "A game server on roomraft. Without a command, it serves players",
    args_conflicts_with_subcommands = true
)]
struct CommandLine {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    node: NodeArguments,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// The same as without a command
    Node(Box<NodeArguments>),
    Dev(Box<DevArguments>),
    #[command(flatten)]
    Operator(Box<OperatorCommand>),
}

impl Game {
    /// Reads the settings from the command line and the environment. Flags such as `--gateway` override the variables
    /// that [`from_env`](Self::from_env) reads.
    ///
    /// The [`dev`](crate::guide::first_game#edit-it-while-you-play) subcommand keeps rooms across restarts without any configuration.
    ///
    /// The program also gets the [operator commands](crate::guide::operation) of `roomraft`, such as `cert secret`,
    /// `status`, `rooms` and `backup`. This function exits the process after such a command, after `--help`, or on an
    /// invalid flag.
    pub fn from_args() -> Self {
        Self::from_command_line(&std::env::args_os().collect::<Vec<_>>())
    }

    pub(crate) fn from_command_line(words: &[OsString]) -> Self {
        match CommandLine::try_parse_from(words) {
            Ok(CommandLine { command: None, node }) => Self::new(node),
            Ok(CommandLine { command: Some(Command::Node(arguments)), .. }) => Self::new(*arguments),
            Ok(CommandLine { command: Some(Command::Dev(arguments)), .. }) => Self::new((*arguments).into()),
            // Use a new thread: commands start their own runtime, and `main` may already be inside one.
            Ok(CommandLine { command: Some(Command::Operator(command)), .. }) => {
                process::exit(std::thread::spawn(move || run(*command)).join().map_or(1, i32::from))
            }
            Err(error)
                if is_mistake(&error) && LogFormat::of_refused_command_line(words.to_vec()) == LogFormat::Json =>
            {
                log_json_error(&clap_line(&error));
                process::exit(error.exit_code())
            }
            // Do not print clap's original message, which may contain a password.
            Err(error) if is_mistake(&error) => clap::Error::raw(error.kind(), clap_line(&error) + "\n").exit(),
            Err(help) => help.exit(),
        }
    }
}

fn run(command: OperatorCommand) -> u8 {
    output::warnings(&variable_warnings());
    exit_code(command.run())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn game_binary_accepts_either_node_flags_or_a_subcommand() {
        let command = |line: &str| {
            CommandLine::try_parse_from(line.split(' ')).map(|line| match line.command {
                Some(Command::Operator(command)) => Some(*command),
                Some(Command::Dev(_) | Command::Node(_)) | None => None,
            })
        };
        assert!(matches!(command("game --gateway 127.0.0.1:3001"), Ok(None)));
        assert!(matches!(command("game node --gateway 127.0.0.1:3001"), Ok(None)));
        assert!(matches!(command("game cert secret"), Ok(Some(OperatorCommand::Cert(_)))));
        assert!(matches!(command("game status --ops 127.0.0.1:9401"), Ok(Some(OperatorCommand::Status(_)))));
        assert!(matches!(command("game rooms --type tag"), Ok(Some(OperatorCommand::Rooms(_)))));
        assert!(matches!(command("game backup --output file"), Ok(Some(OperatorCommand::Backup(_)))));
        // A node flag before the subcommand must fail, or `status` would silently query the default address.
        assert!(command("game --ops 127.0.0.1:9401 status").is_err());
    }
}
