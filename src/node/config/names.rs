//! The names of flags and variables.

use std::env;

pub(super) const PREFIX: &str = "ROOMRAFT_";

pub(super) fn variable_of(flag: &str) -> String {
    format!("{PREFIX}{}", flag.to_uppercase().replace('-', "_"))
}

/// Returns `name`, or `None` if Kubernetes generated that variable. For example, Kubernetes sets `ROOMRAFT_PUBLIC_PORT`
/// for a service called `roomraft-public`.
pub(super) fn unless_service_link(name: &'static str) -> Option<&'static str> {
    (!env::var(name).is_ok_and(|value| is_service_link(name, &value))).then_some(name)
}

/// Returns the flag or variable name at the start of `text`. The rest is dropped, because it may contain a password if
/// the `=` was mistyped.
pub(super) fn leading_name(text: &str) -> &str {
    text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_' && c != '-').next().unwrap_or_default()
}

/// Whether `name` describes the deployment, and is meant as no setting: an image's version, or a link to a service.
pub(super) fn is_of_platform(name: &str, value: &str) -> bool {
    // `docker run --link` also passes the other container's name and variables.
    let is_docker_link = name.contains("_ENV_") || (name.ends_with("_NAME") && value.starts_with('/'));
    name == "ROOMRAFT_VERSION" || is_docker_link || is_service_link(name, value)
}

/// Whether `name` is a variable that Kubernetes sets for each service in a pod's namespace.
fn is_service_link(name: &str, value: &str) -> bool {
    let is_address = ["tcp://", "udp://", "sctp://"].iter().any(|scheme| value.starts_with(scheme));
    let names_port = name.split("_PORT_").skip(1).any(|rest| rest.starts_with(|c: char| c.is_ascii_digit()));
    name.ends_with("_SERVICE_HOST")
        || name.contains("_SERVICE_PORT")
        || names_port
        || (name.ends_with("_PORT") && is_address)
}
