//! Finds the revision that a restored etcd must exceed, so that no client sees a known revision with other content.

use std::fmt;
use std::str::FromStr;

use api::init_protocol::restore_report::REVISION_JUMP;
use archive::formats::manifest::Follows;
use archive::{Error, Result};

use crate::base::{cluster_name::has_same_name, error};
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
    /// Beyond every stored revision of the cluster's name. An earlier restore may have raised those far beyond the
    /// restored one.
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

impl Reader {
    /// The number to add to the plan's revision. If the store does not show all revisions, that is a doubt.
    pub async fn jump_distance(
        &self,
        plan: &mut RestorePlan,
        jump: Jump,
        is_strict: bool,
    ) -> error::Result<u64> {
        let why = match jump {
            Jump::By(by) => return Ok(by),
            Jump::Auto => match self.highest_revision(plan).await {
                Ok(highest) => return Ok(highest - plan.revision + REVISION_JUMP),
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

    /// The highest revision in the backups and change logs of all UIDs with the plan's name, including those outside
    /// the scope. A sidecar names only its backups. The result is at least the plan's revision, and at most 2⁶².
    async fn highest_revision(&self, plan: &RestorePlan) -> Result<u64> {
        let stored = self.ends_of_name(plan).await?;
        // The manifest also knows the archives that have expired since, or that this store never had.
        let ends = [stored, plan.manifest.follows.valid().cloned().unwrap_or_default()];
        let highest = ends.iter().filter_map(Follows::highest_revision);
        let highest = highest.fold(plan.revision, u64::max);
        if highest > HIGHEST_PLAUSIBLE {
            return Err(unknown(format!("{highest} is implausible")));
        }
        Ok(highest)
    }

    async fn ends_of_name(&self, plan: &RestorePlan) -> Result<Follows> {
        if let Some(mut listing) = self.source.names().await? {
            listing.backups.retain(|one| has_same_name(&one.archive, &plan.archive));
            listing.archives.retain(|archive, _| has_same_name(archive, &plan.archive));
            // Only a restore raises the revision far, and a backup follows it.
            let mut unread = listing.archives.values().flat_map(|it| &it.unreadable_folders);
            return match unread
                .find(|it| is_of_other_uid(it, &plan.archive) || is_later_backup(it, plan))
            {
                Some(folder) => Err(unknown(format!("the folder {folder} cannot be read"))),
                None => Ok(Follows::of(&listing)),
            };
        }
        let mut ends = Follows::default();
        for row in self.source.list().await? {
            ends.add_backup(row.archive(), row.id());
        }
        for backup in self.source.namesakes().await? {
            ends.add_backup(&backup.archive, backup.id);
        }
        Ok(ends)
    }
}

fn unknown(detail: String) -> Error {
    Error::Other { what: "finding the highest stored revision".to_owned(), detail }
}
