//! How a backup is taken, by its reason.

use archive::formats::manifest::Reason;

use crate::members::choice::Purpose;

/// How the reason of a backup affects the choice of a member, the speed and the verification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Handling {
    /// Whether etcd is read slowly, to spare its clients. It is read at full speed if they wait for the backup to end,
    /// or if etcd is about to stop.
    pub is_rate_limited: bool,
    /// Whether the backup counts only after it was read back. An upgrade puts the data at risk, and members that
    /// stop or are deleted may leave no other copy. The runner skips this for `BeforeRecovery` and `Final` if there is
    /// no operator, because no member is deleted then.
    pub is_read_back: bool,
    /// How a member is chosen if the request names none.
    /// `QuorumLost` takes the member with the most data, and `Regular` expects a working cluster.
    pub any_member: Purpose,
    /// What is required of a member that the request names.
    /// `NamedMember` refuses one that has no leader while others have one. `LastCopy` accepts even a learner.
    pub named_member: Purpose,
}

impl Handling {
    pub(crate) fn of(reason: Reason) -> Self {
        let regular = Self {
            is_rate_limited: true,
            is_read_back: false,
            any_member: Purpose::Regular,
            named_member: Purpose::NamedMember,
        };
        let urgent = Self { is_rate_limited: false, is_read_back: true, ..regular };
        match reason {
            // `Other` is a reason that only a later release knows.
            Reason::Scheduled | Reason::OnDemand | Reason::Other => regular,
            // Clients still write during this backup, so the rate limit stays.
            Reason::BeforeUpgrade => Self { is_read_back: true, ..regular },
            Reason::BeforeHibernation | Reason::BeforeRestore => urgent,
            // The quorum is lost, and the named member may have the last copy of the data.
            Reason::BeforeRecovery => {
                Self { any_member: Purpose::QuorumLost, named_member: Purpose::LastCopy, ..urgent }
            }
            // The Cluster is being deleted, and may have no quorum. Unlike `LastCopy`, `QuorumLost` refuses a learner,
            // which does not know how far it lags behind.
            Reason::Final => Self {
                any_member: Purpose::QuorumLost,
                named_member: Purpose::QuorumLost,
                ..urgent
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_that_may_become_the_only_copy_is_taken_at_full_speed_and_read_back() {
        for reason in [
            Reason::BeforeRestore,
            Reason::BeforeHibernation,
            Reason::BeforeRecovery,
            Reason::Final,
        ] {
            let handling = Handling::of(reason);
            assert!(!handling.is_rate_limited && handling.is_read_back, "{reason:?}");
        }
        assert!(Handling::of(Reason::BeforeUpgrade).is_rate_limited, "clients still write");
    }
}
