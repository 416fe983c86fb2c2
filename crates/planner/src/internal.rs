//! What only our own crates share. It may change in any release.

pub use crate::modes::{Mode, Modes, Storage};
pub use crate::recovery::recovery_needs_approval;
pub use crate::rollout::{refusal_needs_user, rollout_needs_user};
pub use crate::tls_modes::{PresentModes, TlsMode, TlsModes};
