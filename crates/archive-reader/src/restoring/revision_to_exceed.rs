//! Finds the revision that a restored etcd must exceed, so that no client sees a known revision with other content.

use std::fmt;
use std::str::FromStr;

use api::init_protocol::restore_report::REVISION_JUMP;
use archive::formats::{layout::Raised, manifest::Follows};
use archive::listing::catalogue::Listed;
use archive::{Error, Result};

use crate::base::cluster_name::has_same_name;
use crate::base::error::{self, why_unwritten};
use crate::base::revision_jump::{has_jumped, jumps_beyond};
use crate::inventory::catalog::Catalog;
use crate::listing::reader::Reader;
use crate::planning::caveats::unreadable_folders::{is_later_backup, is_of_other_uid};
use crate::planning::restore_plan::RestorePlan;
use crate::planning::warning::Code;

/// No etcd gets this far. Names in a store are not signed, and following such a one would leave etcd few revisions.
const HIGHEST_PLAUSIBLE: u64 = 1 << 62;

/// The value of `--bump-revision`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Jump {
    /// From the restored revision.
    By(u64),
    /// Beyond every revision of the cluster's name that is stored, and beyond the [`EarlierRestores`].
    Auto,
}

impl FromStr for Jump {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == "auto" {
            return Ok(Self::Auto);
        }
        let by = text.replace('_', "").parse();
        by.map(Self::By).map_err(|_| "use `auto`, or a number such as 1000000000")
    }
}

impl fmt::Display for Jump {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::By(by) => by.fmt(f),
            Self::Auto => f.write_str("auto"),
        }
    }
}

/// Which of the restores that the store has recorded a new one must exceed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EarlierRestores {
    /// None, because nothing would keep members from joining if a restore between them changed the result.
    Ignored,
    /// All, for a cluster of one.
    All,
    /// Those before the first member with this [`Raised::restore`], so that all members get the same revision.
    Before(u64),
}

impl EarlierRestores {
    /// A revision far above them, and above the highest `stored` one.
    fn unused_revision(self, mut restores: Vec<Raised>, stored: u64) -> u64 {
        // A mistyped --bump-revision must not stop every later restore.
        restores.retain(|it| it.revision <= HIGHEST_PLAUSIBLE);
        stored.saturating_add(jumps_beyond(stored, self.highest(&restores, stored)))
    }

    /// The highest revision at which one of them has continued, or 0. `stored` is the highest stored revision.
    fn highest(self, restores: &[Raised], stored: u64) -> u64 {
        let limit = match self {
            Self::Ignored => Some(0),
            Self::All => None,
            // A restore that has a backup is over, so its token was used again.
            Self::Before(own) => restores
                .iter()
                .filter(|it| it.restore == own && has_jumped(stored, it.revision))
                .map(|it| it.revision)
                .min(),
        };
        let revisions = restores.iter().map(|it| it.revision);
        revisions.filter(|it| limit.is_none_or(|limit| *it < limit)).max().unwrap_or_default()
    }
}

impl Catalog {
    /// The revision at which the restore with this number continues from these backups. It stays the same once it is
    /// recorded, until the restored etcd has a backup here.
    pub fn revision_for(&self, restore: u64) -> u64 {
        let stored = self.backups.iter().map(|backup| backup.id.revision()).max();
        let listed = self.backups.iter().filter_map(|backup| backup.listed.as_ref());
        let restores = listed.flat_map(Listed::restores).collect();
        EarlierRestores::Before(restore).unused_revision(restores, stored.unwrap_or_default())
    }
}

impl Reader {
    /// The number to add to the plan's revision. If the store does not show all revisions, that is a doubt.
    pub async fn jump_distance(
        &self,
        plan: &mut RestorePlan,
        jump: Jump,
        earlier: EarlierRestores,
        is_strict: bool,
    ) -> error::Result<u64> {
        let why = match jump {
            Jump::By(by) => return Ok(by),
            Jump::Auto => match self.unused_revision(plan, earlier).await {
                Ok(revision) => return Ok(revision - plan.revision),
                Err(error @ (Error::Denied { .. } | Error::Other { .. })) => error,
                Err(error) => return Err(error.into()),
            },
        };
        let text = format!("{why}, so clients may have seen higher revisions than etcd will have");
        if is_strict {
            return Err(error::Error::Doubtful(format!(
                "{text}. Pass --bump-revision {REVISION_JUMP} if etcd was not restored since this data, and otherwise \
                 a number that leads beyond its last revision"
            )));
        }
        plan.warn(Code::Unchecked, text);
        Ok(REVISION_JUMP)
    }

    /// Lets the next restore continue above this one, even if the restored etcd gets no backup.
    pub async fn record_restore(&self, plan: &mut RestorePlan, raised: Raised) {
        let recorded = self.source.record_restore(&plan.archive, plan.manifest.id, raised).await;
        if let Err(error) = recorded {
            warn_of_missing_record(plan, &error);
        }
    }

    /// Adds the jumps that lead from the [`Self::jump_distance`] to the revisions that a sidecar reserves for this restore.
    pub async fn reserve_revisions(
        &self,
        plan: &mut RestorePlan,
        distance: u64,
        restore: u64,
    ) -> u64 {
        let reserved = self.source.reserve_revisions(plan.manifest.id, restore).await;
        let first =
            reserved.inspect_err(|error| warn_of_missing_record(plan, error)).ok().flatten();
        let missing = first.unwrap_or_default().saturating_sub(plan.revision + distance);
        distance + missing.next_multiple_of(REVISION_JUMP)
    }

    /// A revision far above the plan's, and above those in the backups, change logs and restores of all UIDs with the
    /// plan's name, including those outside the scope. A sidecar names only its backups.
    async fn unused_revision(&self, plan: &RestorePlan, earlier: EarlierRestores) -> Result<u64> {
        let (stored, restores) = self.ends_of_name(plan).await?;
        // The manifest also knows the archives that have expired since, or that this store never had.
        let ends = [stored, plan.manifest.follows.valid().cloned().unwrap_or_default()];
        let highest = ends.iter().filter_map(Follows::highest_revision);
        let highest = highest.fold(plan.revision, u64::max);
        if highest > HIGHEST_PLAUSIBLE {
            return Err(unknown(format!("{highest} is implausible")));
        }
        Ok(earlier.unused_revision(restores, highest))
    }

    async fn ends_of_name(&self, plan: &RestorePlan) -> Result<(Follows, Vec<Raised>)> {
        if let Some(mut listing) = self.source.names().await? {
            listing.backups.retain(|one| has_same_name(&one.archive, &plan.archive));
            listing.archives.retain(|archive, _| has_same_name(archive, &plan.archive));
            // Only a restore raises the revision far, and a backup follows it.
            let mut unread = listing.archives.values().flat_map(|it| &it.unreadable_folders);
            if let Some(folder) =
                unread.find(|it| is_of_other_uid(it, &plan.archive) || is_later_backup(it, plan))
            {
                return Err(unknown(format!("the folder {folder} cannot be read")));
            }
            let restores = listing.backups.iter().flat_map(Listed::restores).collect();
            return Ok((Follows::of(&listing), restores));
        }
        let mut ends = Follows::default();
        for row in self.source.list().await? {
            ends.add_backup(row.archive(), row.id());
        }
        for backup in self.source.namesakes().await? {
            ends.add_backup(&backup.archive, backup.id);
        }
        Ok((ends, Vec::new()))
    }
}

fn warn_of_missing_record(plan: &mut RestorePlan, error: &Error) {
    plan.warn(Code::Unpinned, format!(
        "this restore could not be recorded in the store, so back up the restored etcd before you restore again: {}",
        why_unwritten(error)
    ));
}

fn unknown(detail: String) -> Error {
    Error::Other { what: "finding the highest stored revision".to_owned(), detail }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_counts_only_the_restores_before_its_own() {
        const JUMP: u64 = REVISION_JUMP;
        let restores = [1, 2, 3].map(|restore| Raised { revision: restore * JUMP + 5, restore });
        for (situation, earlier, stored, highest) in [
            ("a file for another tool", EarlierRestores::Ignored, 5, 0),
            ("a cluster of one", EarlierRestores::All, 5, 3 * JUMP + 5),
            ("the first member", EarlierRestores::Before(4), 5, 3 * JUMP + 5),
            ("a later member", EarlierRestores::Before(2), 5, JUMP + 5),
            (
                "a token whose cluster has a backup",
                EarlierRestores::Before(1),
                JUMP + 5,
                3 * JUMP + 5,
            ),
        ] {
            assert_eq!(earlier.highest(&restores, stored), highest, "{situation}");
        }
    }
}
