//! Who may read the page.
//!
//! Other users of this machine can reach loopback, so every path begins with a random token. A cookie would not do,
//! because browsers send it to every port. The Host header is checked against DNS rebinding.

use std::fmt;

use anyhow::anyhow;
use archive::base::digest::Digest;
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};

/// The first segment of every path.
pub(super) struct Token(String);

impl Token {
    pub fn new() -> anyhow::Result<Self> {
        let mut bytes = [0; 24];
        let random = rustls::crypto::aws_lc_rs::default_provider().secure_random;
        random.fill(&mut bytes).map_err(|_| anyhow!("the system provides no random numbers"))?;
        Ok(Self(URL_SAFE_NO_PAD.encode(bytes)))
    }

    /// Compares digests, so that the time of the answer says nothing about the token.
    pub fn matches(&self, text: &str) -> bool {
        Digest::of(text.as_bytes()) == Digest::of(self.0.as_bytes())
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Any port is accepted, because a forwarded port has another number.
pub(super) fn is_loopback(host: &str) -> bool {
    let is_port = |(_, port): &(&str, &str)| port.parse::<u16>().is_ok();
    let name = host.rsplit_once(':').filter(is_port).map_or(host, |(name, _)| name);
    ["127.0.0.1", "localhost", "[::1]"].iter().any(|known| name.eq_ignore_ascii_case(known))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_names_of_loopback_are_accepted_with_any_port() {
        for host in ["127.0.0.1:8080", "localhost", "LOCALHOST:1", "[::1]", "[::1]:65535"] {
            assert!(is_loopback(host), "{host}");
        }
        let others = ["", "example.com", "localhost.example.com:80", "127.0.0.1.example.com"];
        for host in others.into_iter().chain(["localhost:80@example.com", "::1", "localhost:"]) {
            assert!(!is_loopback(host), "{host}");
        }
    }

    #[test]
    fn a_token_matches_only_itself() {
        let [one, other] = [(); 2].map(|()| Token::new().unwrap());
        assert!(one.matches(&one.to_string()));
        assert!(!one.matches(&other.to_string()) && !one.matches(""));
    }
}
