//! The value of `--bump-revision`.

use std::fmt;
use std::str::FromStr;

use api::init_protocol::restore_report::REVISION_JUMP;
use archive_reader::{Reader, RestorePlan};

use crate::problem::RestoreError;

const AUTO: &str = "auto";

/// How far the revisions rise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Jump {
    by: u64,
    /// Whether it starts at the highest stored revision of the cluster's name. An earlier restore may have raised that
    /// far beyond the restored one.
    is_from_highest: bool,
}

impl Jump {
    pub(crate) const NONE: Self = Self::by(0);

    pub(crate) const fn by(by: u64) -> Self {
        Self { by, is_from_highest: false }
    }

    /// The number to add to the plan's revision.
    pub(super) async fn distance(
        self,
        reader: &Reader,
        plan: &RestorePlan,
    ) -> Result<u64, RestoreError> {
        if !self.is_from_highest {
            return Ok(self.by);
        }
        let highest = Box::pin(reader.highest_revision(plan)).await?;
        Ok(highest.saturating_sub(plan.revision).saturating_add(self.by))
    }
}

impl FromStr for Jump {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == AUTO {
            return Ok(Self { by: REVISION_JUMP, is_from_highest: true });
        }
        // The default is written with underscores.
        let by = text.replace('_', "").parse();
        by.map(Self::by).map_err(|_| "use `auto`, or a number such as 1000000000")
    }
}

impl fmt::Display for Jump {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_from_highest { formatter.write_str(AUTO) } else { self.by.fmt(formatter) }
    }
}
