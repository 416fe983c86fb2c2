//! The option `env` of a store's URL, with which one process can use two stores that have different credentials.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use jiff::SignedDuration;

use super::address::{Location, QUOTES};
use crate::{
    error::{Error, Result},
    stores::{
        environment::Environment,
        interface::{Store, Timeouts},
    },
};

/// A [`Location`] and the variables for it. With `env=FAR_` the store is opened with `FAR_AWS_ACCESS_KEY_ID` and so on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreUrl {
    location: Location,
    env: Environment,
}

impl StoreUrl {
    /// Where the store is.
    pub fn location(&self) -> &Location {
        &self.location
    }

    /// The name of the variable that this store reads in place of the usual one.
    pub fn variable(&self, usual: &str) -> String {
        self.env.name(usual)
    }

    /// The value of that variable, or of the file that stands for it. `None` if it is unset, empty or invalid.
    pub fn value(&self, usual: &str) -> Option<String> {
        self.env.line(usual).ok().flatten()
    }

    /// See [`Location::open`].
    pub async fn open(&self, timeouts: Timeouts) -> Result<Arc<dyn Store>> {
        self.location.open_in(&self.env, timeouts).await
    }

    /// See [`Location::open_usable`].
    pub async fn open_usable(&self, timeouts: Timeouts) -> Result<Arc<dyn Store>> {
        self.location.open_usable_in(&self.env, timeouts).await
    }

    /// See [`Location::lock`].
    pub fn lock(&self) -> Option<SignedDuration> {
        self.location.lock()
    }
}

impl From<Location> for StoreUrl {
    fn from(location: Location) -> Self {
        Self { location, env: Environment::default() }
    }
}

impl FromStr for StoreUrl {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let (root, query) = text.trim().trim_matches(QUOTES).split_once('?').unwrap_or_default();
        let (own, others): (Vec<_>, Vec<_>) =
            query.split('&').partition(|it| it.starts_with("env="));
        let is_name = |it: &&str| it.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let prefix = match own[..] {
            [] => return text.parse::<Location>().map(Self::from),
            [one] => one.strip_prefix("env=").filter(is_name),
            _ => None,
        };
        let problem = "invalid option env in the store's URL; set it once, to a prefix of variables such as FAR_";
        let prefix = prefix.ok_or_else(|| Error::BadInput(problem.to_owned()))?.to_owned();
        let location = format!("{root}?{}", others.join("&")).parse()?;
        Ok(Self { location, env: Environment { prefix } })
    }
}

impl fmt::Display for StoreUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (url, prefix) = (self.location.to_string(), &self.env.prefix);
        match url.contains('?') {
            _ if prefix.is_empty() => f.write_str(&url),
            true => write!(f, "{url}&env={prefix}"),
            false => write!(f, "{url}?env={prefix}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_prefix_is_read_and_written_beside_other_options() {
        for text in
            ["s3://far?env=FAR_", "s3://far/etcd?region=eu&env=FAR_", "gs://far?env=B", "s3://far"]
        {
            assert_eq!(text.parse::<StoreUrl>().unwrap().to_string(), text);
        }
        for text in ["s3://far?env=A&env=B", "s3://far?env=a-b", "s3://far?env=A&regin=eu"] {
            assert!(text.parse::<StoreUrl>().is_err(), "{text}");
        }
    }
}
