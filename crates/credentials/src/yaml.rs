//! Parses YAML with a limit on aliases. Nested aliases expand a few lines to billions of values.

use serde::de::DeserializeOwned;
use serde_saphyr::Error;

/// Enough to repeat a list of ten keys a hundred times.
const MAX_ALIASED_ITEMS: usize = 10_000;

/// Why a text cannot be parsed.
#[derive(Debug, thiserror::Error)]
pub enum YamlError {
    /// The aliases expand too far.
    #[error(
        "its aliases expand to more than {MAX_ALIASED_ITEMS} items; write the values without aliases"
    )]
    Aliases,
    /// The syntax or a type is wrong.
    #[error("{message}")]
    Invalid {
        /// The parser's message. It may quote a secret from the text.
        message: String,
        /// The line of the mistake, from 1.
        line: Option<u64>,
    },
}

/// Parses all documents that are not empty.
pub fn parse_yaml<T: DeserializeOwned>(text: &str) -> Result<Vec<T>, YamlError> {
    let options = serde_saphyr::options! {
        alias_limits: serde_saphyr::alias_limits! { max_total_replayed_events: MAX_ALIASED_ITEMS },
        with_snippet: false,
    };
    serde_saphyr::from_multiple_with_options(text, options).map_err(|error| {
        if is_alias_limit(&error) {
            return YamlError::Aliases;
        }
        let line = error.location().map(|place| place.line());
        YamlError::Invalid { message: error.to_string(), line }
    })
}

fn is_alias_limit(error: &Error) -> bool {
    match error {
        Error::AliasError { error, .. } => is_alias_limit(error),
        Error::AliasReplayLimitExceeded { .. } => true,
        _ => false,
    }
}
