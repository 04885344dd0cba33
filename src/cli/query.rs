//! Requests to a node's ops listener: queries and changes.

use std::{
    path::{Path, PathBuf},
    sync::OnceLock,
    time::Duration,
};

use clap::Args;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use ureq::http::StatusCode;

use super::Failure;
use crate::{
    model::RoomId,
    node::config::{ConfigError, host_port, is_from_command_line, ops_token, secret},
};

/// The timeout of a query.
const QUERY_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout of a request that changes the cluster. It is long, because draining many rooms takes a while.
const CHANGE_TIMEOUT: Duration = Duration::from_hours(1);
/// Size limit of a response, in bytes. It is high, because a list of all rooms can be long.
const ANSWER_BYTES_MAX: u64 = 1 << 30;

/// Which node is asked, and how the answer is shown.
#[derive(Debug, Args)]
pub(crate) struct Query {
    /// Ops address of any node
    #[arg(long, env = "ROOMRAFT_OPS", value_name = "HOST:PORT", default_value = "127.0.0.1:9400")]
    pub(crate) ops: String,
    /// Print JSON instead of a table
    #[arg(long)]
    pub(crate) json: bool,
    /// File with the cluster secret; alternatively, set `ROOMRAFT_SECRET` to the secret or `ROOMRAFT_OPS_TOKEN` to the
    /// token
    #[arg(long, env = "ROOMRAFT_SECRET_FILE", value_name = "FILE")]
    secret_file: Option<PathBuf>,
    /// Derived once, since that takes 64 MiB, and the file may be a pipe.
    #[arg(skip)]
    token: OnceLock<String>,
}

impl Query {
    /// Sends a GET request and returns the answer as JSON. The token is only read if the node asks for it.
    pub(crate) fn ask(&self, path: &str) -> Result<Value, Failure> {
        self.ask_with(path, None)
    }

    fn ask_with(&self, path: &str, authorization: Option<String>) -> Result<Value, Failure> {
        let address = self.address()?;
        let has_status = |response: &Response, status| response.as_ref().is_ok_and(|answer| answer.status() == status);
        let mut response = get(&address, path, authorization);
        if has_status(&response, StatusCode::UNAUTHORIZED) {
            response = get(&address, path, Some(self.authorization()?));
        }
        if has_status(&response, StatusCode::UNAUTHORIZED) || has_status(&response, StatusCode::FORBIDDEN) {
            return read(response).map_err(|problem| Failure::Fault(format!("{address} refuses to answer: {problem}")));
        }
        read(response).map_err(|problem| {
            Failure::Fault(format!(
                "no answer from the node at {address} ({problem}): is it running, and --ops its address?"
            ))
        })
    }

    /// Fetches the node's `/status`, with the details of its problems if there is a token.
    pub(super) fn status(&self) -> Result<Value, Failure> {
        let mut status = self.ask("/status")?;
        if status["withheld"] == true
            && let Ok(authorization) = self.authorization()
        {
            status = self.ask_with("/status", Some(authorization))?;
        }
        self.with_list(status, "servers")
    }

    /// Returns `answer` if its `field` is an array, and fails otherwise. Without this check, a response from an
    /// unrelated service would look like an empty list.
    pub(super) fn with_list(&self, answer: Value, field: &str) -> Result<Value, Failure> {
        if answer[field].is_array() {
            return Ok(answer);
        }
        Err(Failure::Fault(format!(
            "the answer of {} has no list of {field}: is --ops a node's ops address?",
            self.ops
        )))
    }

    fn authorization(&self) -> Result<String, Failure> {
        let token = self.token.get().cloned().map_or_else(|| operators_token(self.secret_file.as_deref()), Ok)?;
        Ok(format!("Bearer {}", self.token.get_or_init(|| token)))
    }

    fn address(&self) -> Result<String, Failure> {
        host_port("ops", &self.ops).map_err(|error| Failure::Configuration(error.to_string()))
    }
}

/// The result of an HTTP request to a node.
type Response = Result<ureq::http::Response<ureq::Body>, ureq::Error>;

/// A request to a node for a change, with the operators' token.
#[derive(Debug, Args)]
pub(crate) struct ChangeRequest {
    #[command(flatten)]
    pub(crate) query: Query,
}

impl ChangeRequest {
    /// Sends a POST request and returns the answer as JSON.
    pub(crate) fn send(&self, path: &str) -> Result<Value, Failure> {
        self.post(path, None, read)
    }

    /// Like `send`, with a JSON body.
    pub(super) fn upload(&self, path: &str, body: &[u8]) -> Result<Value, Failure> {
        self.post(path, Some(body), read)
    }

    /// Sends the admin command `verb` for the room, player or member `id`, and checks that the response contains the same id.
    pub(super) fn order(&self, verb: &str, id: &str, details: &[(&str, &str)]) -> Result<Value, Failure> {
        // Send the id in the query string, because a proxy may alter an id in the path.
        let answer = self.send(&format!("/admin/{verb}?{}", query_string(&[&[("id", id)], details].concat())))?;
        let named = answer.get("playerId").or_else(|| answer.get("member")).unwrap_or(&answer["roomId"]);
        let is_meant = |(first, others): (RoomId, Vec<RoomId>)| {
            others.iter().chain([&first]).any(|room_id| named == room_id.as_str())
        };
        if named != id && !RoomId::meanings(id).is_ok_and(is_meant) {
            let ops = &self.query.ops;
            return Err(Failure::Fault(format!(
                "{ops} has answered for {named} instead of {id:?}: give --ops a node's own address"
            )));
        }
        Ok(answer)
    }

    /// Sends a POST request and returns the body of the answer as a stream.
    pub(crate) fn download(&self, path: &str) -> Result<ureq::BodyReader<'static>, Failure> {
        self.post(path, None, |response| {
            let response = response.map_err(|error| error.to_string())?;
            if !response.status().is_success() {
                return Err(read(Ok(response)).err().unwrap_or_default());
            }
            Ok(response.into_body().into_reader())
        })
    }

    fn post<T>(
        &self,
        path: &str,
        body: Option<&[u8]>,
        read: impl FnOnce(Response) -> Result<T, String>,
    ) -> Result<T, Failure> {
        let address = self.query.address()?;
        let request = agent(CHANGE_TIMEOUT).post(format!("http://{address}{path}"));
        let request = request.header("authorization", self.query.authorization()?);
        let response = match body {
            // Wait until the node accepts the token, or its refusal of a large body would look like a broken connection.
            Some(body) => request.content_type("application/json").header("expect", "100-continue").send(body),
            None => request.send_empty(),
        };
        read(response).map_err(|problem| Failure::Fault(format!("the request to {address} failed: {problem}")))
    }
}

/// Returns the operator token. If `--secret-file` is given, derives the token from that file. Otherwise reads
/// `ROOMRAFT_OPS_TOKEN`. As a last resort, derives the token from the secret configured in the environment.
pub(super) fn operators_token(secret_file: Option<&Path>) -> Result<String, Failure> {
    let unusable = |error: ConfigError| Failure::Configuration(error.to_string());
    if !is_from_command_line(secret_file)
        && let Some(token) = ops_token().map_err(unusable)?
    {
        return Ok(token);
    }
    secret(secret_file).map_err(unusable)?.map(|secret| secret.ops_token()).ok_or_else(|| {
        let fix = "give --secret-file the file of the cluster secret, or set ROOMRAFT_SECRET or ROOMRAFT_OPS_TOKEN";
        Failure::Configuration(format!("this needs the operators' token: {fix} (`dev` accepts any token)"))
    })
}

/// Sends a GET request to an ops listener. On failure, returns the node's error message or the connection error.
pub(crate) fn ask(address: &str, path: &str, token: &str) -> Result<Value, String> {
    read(get(address, path, Some(format!("Bearer {token}"))))
}

fn get(address: &str, path: &str, authorization: Option<String>) -> Response {
    let request = agent(QUERY_TIMEOUT).get(format!("http://{address}{path}"));
    authorization.into_iter().fold(request, |request, value| request.header("authorization", value)).call()
}

/// Fetches the value of the unlabelled metric `name` from a node.
pub(super) fn metric(address: &str, name: &str) -> Option<f64> {
    let mut response = get(address, "/metrics", None).ok()?;
    let page = response.body_mut().read_to_string().ok()?;
    page.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
}

fn agent(timeout: Duration) -> ureq::Agent {
    let config = ureq::Agent::config_builder().timeout_global(Some(timeout)).http_status_as_error(false);
    let config = config.user_agent(concat!("roomraft/", env!("CARGO_PKG_VERSION")));
    // Ignore proxy environment variables: a proxy would connect to its own 127.0.0.1, and would see the operator token.
    config.proxy(None).build().into()
}

fn read(response: Response) -> Result<Value, String> {
    let mut response = response.map_err(|error| error.to_string())?;
    let status = response.status().as_u16();
    let body = response.body_mut().with_config().limit(ANSWER_BYTES_MAX).read_to_vec();
    let answer: Value = serde_json::from_slice(&body.map_err(|error| error.to_string())?)
        .map_err(|_| format!("status {status} without JSON, perhaps from a proxy or another service"))?;
    if response.status().is_success() {
        return Ok(answer);
    }
    let reason = answer["error"].as_str().or_else(|| answer["reason"].as_str()).unwrap_or("no reason given");
    Err(format!("status {status}: {reason}"))
}

pub(super) fn query_string(parameters: &[(&str, &str)]) -> String {
    parameters.iter().map(|(name, value)| format!("{name}={}", encoded(value))).collect::<Vec<_>>().join("&")
}

/// Percent-encodes text for a URL's query.
pub(crate) fn encoded(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, RESERVED).to_string()
}

#[cfg(test)]
mod tests {
    #[test]
    fn special_characters_are_percent_encoded() {
        assert_eq!(super::encoded("a&b c/ü"), "a%26b%20c%2F%C3%BC");
    }
}
