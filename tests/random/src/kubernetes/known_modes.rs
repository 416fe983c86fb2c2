//! What the tester remembers about the edits of storage and TLS.

use serde_json::Value;

/// Whether members may serve plain clients.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum PlainAccess {
    #[default]
    Open,
    Closed,
    /// The tester has set the annotation, and no member has followed yet.
    Approved,
}

/// What the tester remembers about one Cluster.
#[derive(Default)]
pub struct Modes {
    pub uid: String,
    pub plain_access: PlainAccess,
    /// The field of the last accepted edit, and its value before that.
    pub last_edit: Option<(&'static str, Value)>,
}
