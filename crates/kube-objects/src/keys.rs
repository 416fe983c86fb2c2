//! The keys of some objects.
//!
//! ```text
//! PREFIX/secrets/NAMESPACE/NAME               a built-in type
//! PREFIX/services/specs/NAMESPACE/NAME        Services and Endpoints
//! PREFIX/example.com/widgets/NAMESPACE/NAME   a custom resource; its group always has a dot
//! ```
//!
//! Cluster-scoped objects have no NAMESPACE, and no name contains a slash.

/// The keys of one object or of several.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Keys {
    pub(crate) start: String,
    pub(crate) rest: Rest,
}

/// What follows the start of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Rest {
    Nothing,
    Anything,
    /// This name, in any namespace or in none.
    Name(String),
    /// Any type and name in this namespace. It needs no list of types, so it misses none.
    Namespace(String),
}

impl Keys {
    /// The only key, or else a prefix of all of them.
    pub fn start(&self) -> &[u8] {
        self.start.as_bytes()
    }

    /// Whether [`Self::start`] is the only key.
    pub fn is_single(&self) -> bool {
        self.rest == Rest::Nothing
    }

    /// Whether this is one of the keys.
    pub fn contains(&self, key: &[u8]) -> bool {
        let Some(rest) = key.strip_prefix(self.start()) else { return false };
        let mut segments = rest.split(|byte| *byte == b'/');
        match &self.rest {
            Rest::Nothing => rest.is_empty(),
            Rest::Anything => true,
            Rest::Name(name) => segments.next_back() == Some(name.as_bytes()),
            Rest::Namespace(namespace) => {
                let is_long = |first: &[u8]| first == b"services" || first.contains(&b'.');
                let skipped = usize::from(segments.next().is_some_and(is_long));
                segments.nth(skipped) == Some(namespace.as_bytes()) && segments.count() == 1
            }
        }
    }
}
