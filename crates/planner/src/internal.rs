//! What only our own crates share. It may change in any release.

pub use crate::members::deadline::{Exception, MOST_FAILED_JOINS, Prospect, REPLAY_TIME};
pub use crate::members::descriptions::list;
pub use crate::members::revisions::MAX_LAG;
pub use crate::recovering::recovery::recovery_needs_approval;
pub use crate::running::outlook::prospects;
pub use crate::running::rollout::{refusal_needs_user, rollout_needs_user};
pub use crate::values::commands::{etcdctl_command, status_command};
pub use crate::values::healing::{Healing, Outage};
pub use crate::values::modes::{Mode, Modes, Storage};
pub use crate::values::question::{RecoveryQuestion, resolve_command};
pub use crate::values::tls_modes::{PresentModes, TlsMode, TlsModes};
