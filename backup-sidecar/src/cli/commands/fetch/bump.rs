//! `fetch --bump-revision`: raises the revision in the file, for tools that restore it as it is.

use std::fs::File;
use std::str::FromStr;

use anyhow::{anyhow, ensure};
use api::init_protocol::restore_report::REVISION_JUMP;
use archive_reader::{Code, DatabaseFile, RestorePlan};

use crate::error::Usage;
use crate::reading::moment::blocking;
use crate::reading::opened::Opened;

/// The value of `--bump-revision`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bump {
    By(u64),
    /// Beyond every stored revision of the cluster's name.
    Auto,
}

impl FromStr for Bump {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == "auto" {
            return Ok(Self::Auto);
        }
        // `etcd-restore-init run` shows its default with underscores.
        let by = text.replace('_', "").parse();
        by.map(Self::By).map_err(|_| "use `auto`, or a number such as 1000000000")
    }
}

impl Bump {
    /// The revision at which etcd will continue. `None` if it stays.
    pub(super) async fn revision(
        self,
        opened: &Opened,
        plan: &mut RestorePlan,
        is_strict: bool,
    ) -> anyhow::Result<Option<u64>> {
        if self == Self::By(0) {
            return Ok(None);
        }
        let highest = Box::pin(opened.reader.highest_revision(plan)).await;
        let Self::By(by) = self else {
            let advise = |error| anyhow!("{error}. Or pass a number to --bump-revision");
            return Ok(Some(highest.map_err(advise)? + REVISION_JUMP));
        };
        let revision = plan.revision.checked_add(by).filter(|sum| i64::try_from(*sum).is_ok());
        let revision = revision.ok_or_else(|| {
            Usage(format!(
                "revision {} plus {by} exceeds etcd's highest revision; pass a smaller value",
                plan.revision
            ))
        })?;
        match highest {
            Ok(highest) if revision > highest => {}
            Ok(highest) => {
                let text = format!(
                    "etcd will continue at revision {revision}, but its clients may have seen revision {highest}, and \
                     would then miss changes; pass --bump-revision auto"
                );
                ensure!(!is_strict, "--strict refuses this revision: {text}");
                plan.warn(Code::LowRevision, text);
            }
            Err(error) => plan.warn(
                Code::Unchecked,
                format!("cannot check that revision {revision} exceeds all stored ones: {error}"),
            ),
        }
        Ok(Some(revision))
    }
}

/// Makes etcd continue at `revision`.
pub(super) async fn apply(written: &mut DatabaseFile, revision: u64) -> anyhow::Result<()> {
    let file = File::options().read(true).write(true).open(&written.path)?;
    let checked = blocking(move || Ok(snapshot::build::bump_revision(&file, revision)?)).await?;
    written.size = checked.size;
    Ok(())
}
