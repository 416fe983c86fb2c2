//! Chooses the Raft index at which a restored etcd begins.
//!
//! A simple token ends with the Raft index of its login, and etcd waits until it has applied that index before it looks
//! the token up (`isValidSimpleToken` in `server/auth/simple_token.go`). If the restored etcd begins below it, each
//! request of that client times out, and the client does not log in again.

use archive::formats::manifest::Manifest;
use jiff::{SignedDuration, Timestamp};

use super::member::Member;

/// The remark for data with passwords whose index is not raised.
pub(crate) const NOT_RAISED: &str = "clients that logged in with a password before the restore must be restarted, or \
                                     their requests time out";

/// The remark for data with passwords whose index rests on a clock that has gone back.
pub(crate) const CLOCK_IS_BEHIND: &str = "this machine's clock is behind the backup's; if clients that logged in with a \
                                          password before the restore get no answer, restart them";

/// Machines whose clocks differ by less than this are not worth a remark.
const CLOCK_TOLERANCE: SignedDuration = SignedDuration::from_mins(1);
/// More entries than etcd writes between two backups.
const JUMP: u64 = 1_000_000_000;
/// Leaves room for etcd's entries within the signed numbers of the operator's status.
const MAX: u64 = 1 << 62;

/// The raised index, or `None` if the log must begin where etcdutl begins it.
pub(crate) fn choose(member: &Member, backup: &Manifest, bumps_revision: bool) -> Option<u64> {
    // Other members may be restored by etcdutl or an earlier release, and all need the same log.
    if !member.others().is_empty() {
        return None;
    }
    // A chosen token gives the IDs that etcdutl gives, and a raised index needs new ones. Only passwords justify that,
    // and not if the user asks for the old revisions as well.
    let overrides_token = backup.auth_enabled && bumps_revision;
    (member.has_random_token || overrides_token).then(|| above(backup.raft_applied_index, now()))
}

/// Whether the clock is known to be too far behind for [`choose`].
pub(crate) fn is_clock_behind(backup: &Manifest) -> bool {
    backup.started.duration_since(now()) > CLOCK_TOLERANCE
}

/// The time in microseconds is above the index of every earlier etcd, restored or not, because no etcd applies a million
/// entries a second. An index ahead of the clock would break that for the next restore, so the jump is only for a clock
/// that is behind.
fn above(of_backup: u64, now: Timestamp) -> u64 {
    let by_clock = u64::try_from(now.as_microsecond()).unwrap_or_default();
    let index = if by_clock > of_backup { by_clock } else { of_backup.saturating_add(JUMP) };
    index.min(MAX)
}

#[expect(clippy::disallowed_methods, reason = "the index grows with the time")]
fn now() -> Timestamp {
    Timestamp::now()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_index_is_above_the_backups_with_any_clock_and_above_an_earlier_restores() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let first = above(507, at(1_800_000_000));
        assert!(above(507, at(1_800_000_001)) > first + 500_000);
        let second = above(first + 507, at(1_800_000_010));
        assert!(second > first + 507);
        assert!(above(507, at(1_800_000_020)) > second);
        for wrong in [-5, 0, 1_700_000_000] {
            assert_eq!(above(first, at(wrong)), first + JUMP);
        }
        assert_eq!(above(u64::MAX, at(0)), MAX);
    }
}
