//! `roomraft backlog`: lists, retries and discards the requests to services.

use clap::Args;
use serde_json::Value;

use super::{
    Failure, output,
    query::{ChangeRequest, query_string},
};

/// List the unfinished requests to the game's services, or retry or discard them
#[derive(Debug, Args)]
pub(super) struct Arguments {
    /// Name of a service; without it, the requests of each service are counted
    service: Option<String>,
    /// Only requests of this type
    #[arg(long = "type", value_name = "TYPE", requires = "service")]
    request_type: Option<String>,
    /// Only the request with this id, or those that are `waiting` or have `failed`
    #[arg(long, value_name = "ID|STATE", requires = "service")]
    only: Option<String>,
    /// List the next page, with the value that the last one has printed
    #[arg(long, value_name = "POSITION", requires = "service", conflicts_with_all = ["retry", "discard"])]
    after: Option<String>,
    /// Try them again now
    #[arg(long, requires = "service")]
    retry: bool,
    /// Delete them for good; needs --only
    #[arg(long, requires = "only", conflicts_with = "retry")]
    discard: bool,
    #[command(flatten)]
    request: ChangeRequest,
}

pub(super) fn run(arguments: &Arguments) -> Result<(), Failure> {
    let answer = match &arguments.service {
        Some(service) => act(arguments, service)?,
        None => arguments.request.query.ask("/services")?,
    };
    let is_empty =
        answer["retried"] == 0 || answer["discarded"] == 0 || answer["requests"].as_array().is_some_and(Vec::is_empty);
    if let Some(id) = arguments.only.as_deref().filter(|only| is_empty && !["waiting", "failed"].contains(only)) {
        return Err(Failure::Fault(format!("no request has the id {id:?}; the states are `waiting` and `failed`")));
    }
    if arguments.request.query.json {
        output::json(&answer);
    } else if arguments.service.is_none() {
        print_services(&answer["services"]);
    } else if is_empty {
        output::line("there is no such request: `roomraft backlog` lists the services that have some");
    } else if arguments.retry || arguments.discard {
        let done = if arguments.retry { "retried" } else { "discarded" };
        output::line(&format!("requests {done}: {}", answer[done]));
    } else {
        print_page(&answer);
    }
    Ok(())
}

fn act(arguments: &Arguments, service: &str) -> Result<Value, Failure> {
    let (action, after) = match arguments {
        Arguments { retry: true, .. } => ("retry", None),
        Arguments { discard: true, .. } => ("discard", None),
        Arguments { after, .. } => ("requests", Some(after.as_deref().unwrap_or_default())),
    };
    let details = [
        ("id", Some(service)),
        ("request", arguments.only.as_deref()),
        ("requestType", arguments.request_type.as_deref()),
        ("after", after),
    ];
    let details: Vec<_> = details.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
    arguments.request.send(&format!("/admin/service-{action}?{}", query_string(&details)))
}

fn print_services(services: &Value) {
    let row = |(name, backlog): (&String, &Value)| {
        let counts = ["waiting", "failed", "bytes", "isFull"].map(|field| output::cell(&backlog[field]));
        [name.clone()].into_iter().chain(counts).collect()
    };
    output::table(
        &["SERVICE", "WAITING", "FAILED", "BYTES", "FULL"],
        services.as_object().into_iter().flatten().map(row),
    );
}

fn print_page(page: &Value) {
    let fields = ["id", "state", "type", "roomId", "attempts", "error"];
    output::table(&["ID", "STATE", "TYPE", "ROOM", "ATTEMPTS", "LAST ERROR"], output::rows(&page["requests"], &fields));
    if let Some(next) = page["next"].as_str() {
        output::line(&format!("for more, add: --after {next}"));
    }
}
