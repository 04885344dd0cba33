//! `roomraft node` and `roomraft dev`: one game server in the foreground.

use super::Failure;
use crate::node::{Game, GameError, config::NodeArguments};

pub(super) fn run(arguments: NodeArguments) -> Result<(), Failure> {
    Game::new(arguments).run_without_error_log().map_err(|(error, format)| Failure::from(error).in_format(format))
}

impl From<GameError> for Failure {
    fn from(error: GameError) -> Self {
        match error {
            GameError::Configuration(line) => Self::Configuration(line),
            GameError::Failed(line) => Self::Fault(line),
        }
    }
}
