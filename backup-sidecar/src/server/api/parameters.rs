//! The query parameters of a request.

use std::time::Duration;

use super::failure::Failure;

/// The longest time that one request may wait.
const MAX_WAIT: Duration = Duration::from_mins(1);

/// Unknown parameters are ignored.
pub(super) struct Parameters(Vec<(String, String)>);

impl Parameters {
    pub(super) fn of(query: Option<&str>) -> Self {
        let pairs = url::form_urlencoded::parse(query.unwrap_or_default().as_bytes());
        Self(pairs.into_owned().collect())
    }

    /// An empty parameter counts as absent.
    pub(super) fn text(&self, name: &str) -> Option<&str> {
        let found = self.0.iter().find(|(key, _)| key == name);
        found.map(|(_, value)| value.as_str()).filter(|value| !value.is_empty())
    }

    pub(super) fn number(&self, name: &str) -> Result<Option<u64>, Failure> {
        let parse = |text: &str| {
            text.parse().map_err(|_| Failure::bad(format!("{name}={text} is not a number")))
        };
        self.text(name).map(parse).transpose()
    }

    pub(super) fn flag(&self, name: &str) -> Result<bool, Failure> {
        match self.text(name) {
            None | Some("false") => Ok(false),
            Some("true") => Ok(true),
            Some(text) => Err(Failure::bad(format!("{name}={text}: use true or false"))),
        }
    }

    /// Whether a read keeps the backup from being pruned for a day.
    pub(super) fn pins(&self) -> Result<bool, Failure> {
        Ok(self.text("pin").is_none() || self.flag("pin")?)
    }

    pub(super) fn wait(&self) -> Result<Option<Duration>, Failure> {
        let parse = |text: &str| {
            let wait = text.parse::<api::resources::duration::Duration>().map_err(Failure::bad)?;
            Ok(Duration::from(wait).min(MAX_WAIT))
        };
        self.text("wait").map(parse).transpose()
    }
}
