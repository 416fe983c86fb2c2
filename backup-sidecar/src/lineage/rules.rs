//! Decides which checks to run, in which order, and what their findings mean. No I/O and no clock.

pub(crate) mod after_snapshot;
pub(crate) mod before_backup;
pub(crate) mod log_start;
pub(crate) mod unchanged;

/// One question about etcd, with the circumstances in which it is asked.
pub(crate) trait Rule {
    type Check: Copy + PartialEq;
    type Verdict;

    /// Returns the verdict, or else the check whose finding is needed next.
    fn judge(&self, evidence: &Evidence<Self::Check>) -> Result<Self::Verdict, Self::Check>;
}

/// How etcd compares with something that is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Finding {
    /// No difference was found, perhaps because there is nothing to compare.
    Agrees,
    Differs,
    LowerRevision,
    /// Only the Raft index is lower.
    LowerRaftIndex,
    Unknown,
}

impl Finding {
    pub(crate) fn agrees_if(agrees: bool) -> Self {
        if agrees { Self::Agrees } else { Self::Differs }
    }

    fn is_behind(self) -> bool {
        matches!(self, Self::LowerRevision | Self::LowerRaftIndex)
    }
}

/// The findings so far. Reading a missing one fails with its check, so a rule requests it with `?`.
#[derive(Clone, Debug)]
pub(crate) struct Evidence<C>(Vec<(C, Finding)>);

impl<C> Default for Evidence<C> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<C: Copy + PartialEq> Evidence<C> {
    pub(super) fn add(&mut self, check: C, finding: Finding) {
        self.0.push((check, finding));
    }

    fn of(&self, check: C) -> Result<Finding, C> {
        self.0.iter().find(|(known, _)| *known == check).map(|(_, finding)| *finding).ok_or(check)
    }

    fn agrees(&self, check: C) -> Result<bool, C> {
        Ok(self.of(check)? == Finding::Agrees)
    }

    fn differs(&self, check: C) -> Result<bool, C> {
        Ok(self.of(check)? == Finding::Differs)
    }
}

#[cfg(test)]
mod tests;
