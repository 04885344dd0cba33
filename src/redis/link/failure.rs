//! Classifies Redis errors by whether the call may have taken effect and whether to retry it.

use redis::{ErrorKind, RedisError, ServerErrorKind};

use crate::adapter::AdapterError;

/// Why an attempt failed. The text contains no passwords.
#[derive(Debug, Clone)]
pub(in crate::redis) struct Failure {
    pub(in crate::redis) kind: FailureKind,
    problem: String,
}

/// The class of a failed attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::redis) enum FailureKind {
    /// The credentials, the permissions or the kind of server are wrong.
    Denied(Denial),
    /// Redis rejects writes, and a quick retry will not help. Nothing was changed.
    Refused,
    /// Redis is busy or unreachable. Nothing was changed, and the call can be retried.
    Temporary,
    /// The request was sent, but no response came. It may have been carried out.
    Lost,
    /// The error indicates a bug in roomraft or damaged data.
    Broken,
}

/// The denials that callers tell apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::redis) enum Denial {
    Credentials,
    Permission,
    CertificateName,
    Other,
}

/// A known cause of failure, recognised by the error message. The error kind cannot be used, because it is lost when
/// scripts or the router wrap an error.
struct Cause {
    patterns: &'static [&'static str],
    kind: FailureKind,
    summary: &'static str,
    advice: &'static str,
}

/// Known causes. The first match wins.
const CAUSES: &[Cause] = &[
    Cause {
        patterns: &["not valid for name", "NotValidForName"],
        kind: FailureKind::Denied(Denial::CertificateName),
        summary: "Redis's certificate is for another name",
        advice: "connect by a name that it contains",
    },
    Cause {
        patterns: &["certificate expired", "certificate not valid yet"],
        kind: FailureKind::Denied(Denial::Other),
        summary: "Redis's certificate is not valid at this time",
        advice: "renew it, or correct this machine's clock",
    },
    Cause {
        patterns: &["invalid peer certificate"],
        kind: FailureKind::Denied(Denial::Other),
        summary: "Redis's certificate is not trusted",
        advice: "give the certificate of the authority that signed it",
    },
    Cause {
        patterns: &["cluster support disabled"],
        kind: FailureKind::Denied(Denial::Other),
        summary: "these Redis URLs are not of a Redis Cluster",
        advice: "give one URL for a single server",
    },
    Cause {
        patterns: &["DB index is out of range", "SELECT is not allowed", "unknown command 'SELECT'"],
        kind: FailureKind::Denied(Denial::Other),
        summary: "this Redis does not have the database of the URL",
        advice: "remove the number from the URL's end, and separate registries by their prefix",
    },
    Cause {
        patterns: &["running in protected mode"],
        kind: FailureKind::Denied(Denial::Other),
        summary: "Redis is in protected mode, and accepts only local connections",
        advice: "set a password on it (requirepass), and write redis://:PASSWORD@HOST:PORT",
    },
    Cause {
        patterns: &[
            "AuthenticationFailed",
            "WRONGPASS",
            "NOAUTH",
            "DENIED",
            "invalid username-password",
            "without any password configured",
        ],
        kind: FailureKind::Denied(Denial::Credentials),
        summary: "Redis refuses the user or password",
        advice: "set the right ones in the URL or the variables",
    },
    Cause {
        patterns: &["NoPerm", "NOPERM", "The user executing the script", "ACL failure in script"],
        kind: FailureKind::Denied(Denial::Permission),
        summary: "the Redis user lacks a permission",
        advice: "allow the command in its ACL, with all keys and channels of the prefix",
    },
    Cause {
        patterns: &["unexpected symbol near '#'"],
        kind: FailureKind::Denied(Denial::Other),
        summary: "this Redis is too old for scripts with flags",
        advice: "use Redis 7 or later, or Valkey",
    },
    Cause {
        patterns: &["undeclared key", "passed using the KEYS array"],
        kind: FailureKind::Denied(Denial::Other),
        summary: "this server forbids scripts to use keys that they do not declare",
        advice: "turn that check off, or use Redis or Valkey",
    },
    Cause {
        patterns: &["\"OOM\"", "OOM command"],
        kind: FailureKind::Refused,
        summary: "Redis is full",
        advice: "raise its maxmemory or free some memory",
    },
    Cause {
        patterns: &["MISCONF"],
        kind: FailureKind::Refused,
        summary: "Redis accepts no writes because it cannot save to its disk",
        advice: "check its log and its directory; for snapshots, stop-writes-on-bgsave-error no allows writes",
    },
    Cause {
        patterns: &["NOREPLICAS"],
        kind: FailureKind::Refused,
        summary: "Redis accepts no writes because too few replicas are connected",
        advice: "start them, or lower its min-replicas-to-write",
    },
    Cause {
        patterns: &["ReadOnly", "READONLY"],
        kind: FailureKind::Temporary,
        summary: "this Redis is a replica",
        advice: "unless a failover is in progress, give the address of the master or of its Sentinels",
    },
];

impl Failure {
    /// Classifies the error of a request on an open connection.
    pub(in crate::redis) fn of(error: &RedisError) -> Self {
        let text = error.to_string();
        let says = |patterns: &[&str]| patterns.iter().any(|pattern| text.contains(pattern));
        if let Some(Cause { kind, summary, advice, .. }) = CAUSES.iter().find(|cause| says(cause.patterns)) {
            // Keep only the first sentence. The rest is advice that does not apply, such as changing the script.
            let text = text.split(". ").next().unwrap_or_default();
            return Self::new(*kind, format!("{summary} ({text}): {advice}"));
        }
        let is_busy = says(&["BUSY ", "\"BUSY\"", "max number of clients"]);
        let kind = match error.kind() {
            _ if is_busy || is_temporary(error) || error.is_connection_refusal() => FailureKind::Temporary,
            ErrorKind::Io => FailureKind::Lost,
            _ => FailureKind::Broken,
        };
        Self::new(kind, format!("Redis: {text}"))
    }

    /// Classifies a connect error, which cannot have changed any data.
    pub(in crate::redis) fn of_connecting(error: &RedisError) -> Self {
        if error.kind() == ErrorKind::InvalidClientConfig {
            return Self::denied(format!("Redis cannot be used as configured: {error}"));
        }
        let failure = Self::of(error);
        let kind = if failure.is_denied() { failure.kind } else { FailureKind::Temporary };
        Self { kind, ..failure }
    }

    /// Classifies a connect error that occurs before any connection has succeeded. Adds a hint about TLS, because
    /// mismatched TLS settings appear only as a closed connection or a timeout.
    pub(super) fn of_handshake(error: &RedisError, tls: bool) -> Self {
        let failure = Self::of_connecting(error);
        let hint = match tls {
            _ if failure.is_denied() => return failure,
            true if error.is_timeout() => "if this port has no TLS, write redis://",
            true if was_closed(error) || failure.problem.contains("fatal alert") => {
                "Redis may require a client certificate from an authority that it trusts, or be in protected mode"
            }
            false if was_closed(error) => "if this port expects TLS, write rediss://",
            _ => return failure,
        };
        failure.reworded(|problem| format!("{problem}; {hint}"))
    }

    /// Returns the failure for a connect timeout. No request was sent.
    pub(super) fn no_connection() -> Self {
        Self::new(FailureKind::Temporary, "no connection to Redis in time".to_owned())
    }

    pub(super) fn denied(problem: String) -> Self {
        Self::new(FailureKind::Denied(Denial::Other), problem)
    }

    pub(in crate::redis) fn new(kind: FailureKind, problem: String) -> Self {
        Self { kind, problem }
    }

    pub(super) fn reworded(self, reword: impl FnOnce(&str) -> String) -> Self {
        Self::new(self.kind, reword(&self.problem))
    }

    pub(super) fn is_unauthorized(&self) -> bool {
        matches!(self.kind, FailureKind::Denied(Denial::Credentials | Denial::Permission))
    }

    pub(super) fn lacks_permission(&self) -> bool {
        self.kind == FailureKind::Denied(Denial::Permission)
    }

    pub(super) fn is_name_mismatch(&self) -> bool {
        self.kind == FailureKind::Denied(Denial::CertificateName)
    }

    pub(in crate::redis) fn is_denied(&self) -> bool {
        matches!(self.kind, FailureKind::Denied(_))
    }

    pub(in crate::redis) fn problem(&self) -> &str {
        &self.problem
    }

    /// Converts to an adapter error. `unknown` means that an attempt may have taken effect.
    pub(in crate::redis) fn into_error(self, unknown: bool) -> AdapterError {
        match self.kind {
            _ if unknown => AdapterError::Timeout(self.problem),
            FailureKind::Denied(_) => AdapterError::Startup(self.problem),
            FailureKind::Refused | FailureKind::Temporary => AdapterError::Unavailable(self.problem),
            FailureKind::Lost => AdapterError::Timeout(self.problem),
            FailureKind::Broken => AdapterError::Damaged(self.problem),
        }
    }
}

/// Whether the server has accepted the connection, and then closed it.
pub(super) fn was_closed(error: &RedisError) -> bool {
    error.is_connection_dropped() && !error.is_connection_refusal() && !error.is_timeout()
}

fn is_temporary(error: &RedisError) -> bool {
    matches!(
        error.kind(),
        ErrorKind::ClusterConnectionNotFound
            | ErrorKind::Server(
                ServerErrorKind::BusyLoading
                    | ServerErrorKind::TryAgain
                    | ServerErrorKind::ClusterDown
                    | ServerErrorKind::MasterDown
                    | ServerErrorKind::Moved
                    | ServerErrorKind::Ask
            )
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn failure(reply: &str) -> Failure {
        let value = redis::parse_redis_value(format!("-{reply}\r\n").as_bytes()).unwrap();
        Failure::of(&value.extract_error().unwrap_err())
    }

    #[test]
    fn an_unsuitable_server_is_not_reported_as_damaged_data() {
        for (reply, words) in [
            ("ERR Error compiling script (new function): user_script:1: unexpected symbol near '#'", "Redis 7"),
            ("ERR script tried accessing undeclared key", "do not declare"),
        ] {
            let failure = failure(reply);
            assert!(failure.is_denied() && failure.problem().contains(words), "{failure:?}");
        }
    }
}
