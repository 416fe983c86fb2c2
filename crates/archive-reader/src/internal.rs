//! What only the crates of this workspace use. It may change in any release.

pub use crate::base::revision_jump::shares_restore;
pub use crate::base::scratch_folder::ScratchFolder;
pub use crate::inventory::ancestry::branch::Branch;
pub use crate::inventory::ancestry::judge::Judge;
pub use crate::inventory::ancestry::record::{AncestryWriter, is_recorded};
pub use crate::inventory::key_drops::{Counted, KeyDrop, key_drops};
pub use crate::inventory::origin::verdict_by_origin;
pub use crate::inventory::other_data::rivals;
pub use crate::inventory::succession::{Likeness, Thresholds};
pub use crate::inventory::unsettled::{awaits_choice, diverged_backups};
pub use crate::planning::operator_selection::Winner;
pub use crate::planning::unlogged::{UnloggedPeriod, unlogged_periods};
pub use crate::queries::value_hasher::ValueHasher;
pub use crate::sources::store::{directions, with_directions};
