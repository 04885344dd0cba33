//! `roomraft cert`: generates a cluster secret for mutual TLS, or derives the operator token from a secret.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use serde_json::json;

use super::{Failure, output, query::operators_token};
use crate::quic::ClusterSecret;

#[derive(Debug, Args)]
pub(super) struct Arguments {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Print a new cluster secret: `roomraft cert secret > secret && chmod 600 secret`
    Secret {
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Print the operator token, which a node's web page asks for
    Token {
        /// File with the cluster secret; alternatively, set `ROOMRAFT_SECRET` to the secret
        #[arg(long, env = "ROOMRAFT_SECRET_FILE", value_name = "FILE")]
        secret_file: Option<PathBuf>,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
}

pub(super) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let (name, text, json) = match &arguments.action {
        Action::Secret { json } => ("secret", ClusterSecret::generate(), json),
        Action::Token { secret_file, json } => ("token", operators_token(secret_file.as_deref())?, json),
    };
    if *json {
        output::json(&json!({ name: text }));
    } else {
        output::line(&text);
    }
    Ok(())
}
