//! An optional field of the manifest whose invalid value does not make the backup unreadable.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de::DeserializeOwned};
use serde_json::{Value, json};

/// A field that is absent, valid or invalid. Decisions treat an invalid one as absent, so that the backup can still be
/// restored.
///
/// It is written as it was read, and so keeps what a later version has put into it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field<T>(Option<Box<Present<T>>>);

/// Boxed, because many futures hold a manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Present<T> {
    json: Value,
    /// The value, or why it is invalid.
    parsed: Result<T, String>,
}

impl<T> Field<T> {
    /// The value, unless the field is absent or invalid.
    pub fn valid(&self) -> Option<&T> {
        self.0.as_ref()?.parsed.as_ref().ok()
    }

    /// Like [`Self::valid`], but takes the value.
    pub fn into_valid(self) -> Option<T> {
        self.0?.parsed.ok()
    }

    pub(super) fn is_absent(&self) -> bool {
        self.0.is_none()
    }

    /// Why the field is invalid, if it is.
    pub(super) fn problem(&self) -> Option<&str> {
        self.0.as_ref()?.parsed.as_ref().err().map(String::as_str)
    }

    /// Makes the field invalid, unless it is absent.
    pub(super) fn reject(&mut self, problem: &str) {
        if let Some(present) = &mut self.0 {
            present.parsed = Err(problem.to_owned());
        }
    }
}

impl<T: Serialize> Field<T> {
    /// A valid field.
    pub fn new(value: T) -> Self {
        Self(Some(Box::new(Present { json: json!(value), parsed: Ok(value) })))
    }
}

impl<T> Default for Field<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T: Serialize> From<Option<T>> for Field<T> {
    fn from(value: Option<T>) -> Self {
        value.map_or_default(Self::new)
    }
}

impl<T> Serialize for Field<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.as_ref().map(|present| &present.json).serialize(serializer)
    }
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Field<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let json = Value::deserialize(deserializer)?;
        let parsed = T::deserialize(&json).map_err(|error| error.to_string());
        Ok(Self(Some(Box::new(Present { json, parsed }))))
    }
}
