//! Checks the registered claims of a token whose signature is verified (RFC 7519, 4.1).

use serde::Deserialize;
use serde_json::Value;

/// Allows for the clock of the account service.
const LEEWAY_SECONDS: f64 = 60.0;

/// Parsed strictly, unlike the other claims: after a repair of their text, two subjects could be the same.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct RegisteredClaims {
    sub: Value,
    exp: Value,
    nbf: Value,
    aud: Value,
    iss: Value,
}

impl RegisteredClaims {
    /// Returns the subject. An empty list leaves its claim unchecked. The error is sent to the client.
    pub(super) fn check(&self, audiences: &[String], issuers: &[String], now_seconds: f64) -> Result<&str, String> {
        let unusable = |name: &str, claim: &Value, kind: &str| {
            if claim.is_null() {
                format!("the token has no {name}")
            } else {
                format!("the token's {name} must be {kind}")
            }
        };
        let subject = self.sub.as_str().ok_or_else(|| unusable("sub", &self.sub, "a string"))?;
        if self.exp.as_f64().ok_or_else(|| unusable("exp", &self.exp, "a number"))? < now_seconds - LEEWAY_SECONDS {
            return Err("the token has expired: get a new one".to_owned());
        }
        if !self.nbf.is_null()
            && self.nbf.as_f64().ok_or("the token's nbf is not a time")? > now_seconds + LEEWAY_SECONDS
        {
            return Err("the token is not valid yet".to_owned());
        }
        for (name, meaning, claim, accepted) in
            [("iss", "issuer", &self.iss, issuers), ("aud", "audience", &self.aud, audiences)]
        {
            let given = claim.as_array().map_or(std::slice::from_ref(claim), Vec::as_slice);
            if accepted.is_empty() || accepted.iter().any(|accepted| given.iter().any(|given| given == accepted)) {
                continue;
            }
            return Err(if claim.is_null() {
                format!("the token has no {name}")
            } else {
                format!("the token's {name} is not this game's {meaning}")
            });
        }
        Ok(subject)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_valid(claims: &str, now_seconds: f64) -> bool {
        serde_json::from_str::<RegisteredClaims>(claims).is_ok_and(|claims| claims.check(&[], &[], now_seconds).is_ok())
    }

    #[test]
    fn token_is_valid_a_minute_beyond_both_ends() {
        let claims = r#"{"sub":"ada","nbf":1000,"exp":2000.0}"#;
        assert_eq!([939.0, 940.0, 2060.0, 2061.0].map(|now| is_valid(claims, now)), [false, true, true, false]);
    }

    #[test]
    fn repeated_claim_is_refused() {
        assert!(!is_valid(r#"{"sub":"ada","exp":2000,"sub":"bob"}"#, 1000.0));
    }
}
