//! Why a value cannot be decoded.

/// Why a value cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The value has none of Kubernetes' formats.
    #[error("the value is not a Kubernetes object")]
    NotAnObject,
    /// The API server has encrypted the value with this provider, such as `aescbc`.
    #[error("the value is encrypted at rest by the API server (provider {0:?})")]
    Encrypted(String),
    /// The schema does not have this API version and kind.
    #[error("the value is of kind {0:?}, which this version does not know")]
    UnknownKind(String),
    /// The value uses this encoding, which Kubernetes does not use by default.
    #[error("the value has the encoding {0:?}, which this version cannot decode")]
    UnknownEncoding(String),
    /// The value starts like an object, but has this problem.
    #[error("the value cannot be decoded, because {0}")]
    Malformed(String),
    /// The object cannot be written as YAML, for this reason.
    #[error("the object cannot be written as YAML: {0}")]
    Yaml(String),
}

impl Error {
    pub(crate) fn malformed(problem: &str) -> Self {
        Self::Malformed(problem.to_owned())
    }
}
