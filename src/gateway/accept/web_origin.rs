//! The web origins from which browsers may connect.

use std::str::FromStr;

use url::{Position, Url};

/// A web origin (scheme, host and port), such as `https://play.example.com`. The origin `null` matches all local files
/// and sandboxed frames. Note that any web page can create a sandboxed frame.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WebOrigin(String);

impl WebOrigin {
    /// Whether this origin matches the value of an `Origin` header.
    pub(in crate::gateway) fn is(&self, header: &[u8]) -> bool {
        std::str::from_utf8(header).is_ok_and(|text| text.parse() == Ok(self.clone()))
    }
}

impl FromStr for WebOrigin {
    type Err = String;
    fn from_str(text: &str) -> Result<Self, String> {
        let origin = text.trim().to_ascii_lowercase();
        if origin == "null" {
            return Ok(Self(origin));
        }
        // `Url::origin` would make the schemes of apps, such as `capacitor://`, opaque.
        let is_origin = |url: &Url| {
            url.host_str().is_some_and(|host| !host.contains('*') && url.authority().starts_with(host))
                && matches!(&url[Position::AfterPort..], "" | "/")
        };
        let url = Url::parse(&origin).ok().filter(|url| origin.contains("://") && is_origin(url));
        url.map(|url| Self(url[..Position::AfterPort].to_owned()))
            .ok_or_else(|| format!("{text:?} is not a web origin: write one such as https://play.example.com"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origins_are_normalized_before_comparison() {
        let page: WebOrigin = "https://Play.example.com:443/".parse().unwrap();
        assert!(page.is(b"https://play.example.com"));
        for other in ["http://play.example.com", "https://play.example.com.evil.net", "https://example.com", "null", ""]
        {
            assert!(!page.is(other.as_bytes()), "{other}");
        }
        assert!("capacitor://localhost".parse::<WebOrigin>().unwrap().is(b"capacitor://localhost"));
        assert!("https://Würfel.example".parse::<WebOrigin>().unwrap().is(b"https://xn--wrfel-kva.example"));
        for wrong in ["play.example.com", "https://a/b", "https://*.a", "https://", "*"] {
            assert!(wrong.parse::<WebOrigin>().is_err(), "{wrong}");
        }
    }
}
