//! The request for a restore, [`Target`], and the backup and changes that fulfill it, [`RestorePlan`].

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use archive::base::digest::Digest;
use archive::choosing::moment::Moment;
use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::log::{Position, RunId, Step};
use archive::formats::manifest::Manifest;
use archive::listing::catalogue::Committed;
use jiff::Timestamp;

use crate::base::time::seconds;
use crate::inventory::later_data::{Held, Later};
use crate::planning::warning::{Code, Warning};

/// The data that is asked for. The default is the latest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Target {
    /// Only this backup may be used, even if it is known to be damaged.
    pub backup: Option<BackupId>,
    /// `None` means the backup alone if one is named, and otherwise [`Moment::Latest`].
    pub moment: Option<Moment>,
    /// Whether to fall back to the last earlier revision if the moment is in a gap of the log or after damage.
    pub or_earlier: bool,
}

impl Target {
    /// A target without a fallback.
    pub fn new(backup: Option<BackupId>, moment: Option<Moment>) -> Self {
        Self { backup, moment, or_earlier: false }
    }

    /// Whether the end of the change log is asked for. That includes a named backup with [`Moment::Latest`], which
    /// means that backup and all changes after it.
    pub fn is_latest(&self) -> bool {
        self.moment.map_or(self.backup.is_none(), |moment| moment == Moment::Latest)
    }
}

/// The backup and the part of the change log that restore a [`Target`].
#[derive(Clone, Debug)]
pub struct RestorePlan {
    /// What was asked for.
    pub target: Target,
    /// The backup's archive.
    pub archive: ArchivePath,
    /// The backup's manifest.
    pub manifest: Manifest,
    /// The SHA-256 of the manifest's bytes.
    pub digest: Digest,
    /// The last revision that is restored. Later revisions in the backup are left out.
    pub revision: u64,
    /// A time at which this was etcd's last revision, if one is known.
    pub time: Option<Timestamp>,
    /// Whether the change log has a mark at or before the time that was asked for. If not, the log cannot say which
    /// revision etcd had at that time.
    pub is_marked: bool,
    /// Why this is not exactly what was asked for. Callers must tell users, and write nothing without their consent.
    pub inexact: Option<String>,
    /// What users should know although the result is exact.
    pub warnings: Vec<Warning>,
    /// The newest backup and its stored size for each other UID of this name, so that users notice a wrong choice.
    pub namesakes: BTreeMap<String, (BackupId, u64)>,
    /// The pieces to apply to the backup, in order.
    pub(crate) pieces: Vec<Step>,
    /// The revision and running hash of the log that the backup's manifest records. If set, the pieces must have the
    /// same hash there, which shows that they continue this backup.
    pub(crate) joint: Option<Position>,
    /// The pieces that may show that authentication was enabled for this data, even if it is disabled in the backup.
    /// `Reader::lacks_later_passwords` reads them.
    pub(crate) with_users: Vec<Step>,
    /// The runs of other etcds in the archive, if the user has chosen this etcd over them. Their changes cause a warning,
    /// but are not missing from the plan.
    pub(crate) declined_runs: BTreeSet<RunId>,
}

impl RestorePlan {
    /// Plans to restore a whole backup without the change log. `committed` is its manifest with the digest.
    pub(crate) fn alone(target: Target, archive: ArchivePath, committed: Committed) -> Self {
        let Committed { manifest, digest } = committed;
        Self {
            target,
            archive,
            digest,
            revision: manifest.revision,
            time: Some(manifest.id.start()),
            manifest,
            is_marked: false,
            inexact: None,
            warnings: Vec::new(),
            namesakes: BTreeMap::new(),
            pieces: Vec::new(),
            joint: None,
            with_users: Vec::new(),
            declined_runs: BTreeSet::new(),
        }
    }

    /// Adds a warning.
    pub fn warn(&mut self, code: Code, text: String) {
        self.warnings.push(Warning::new(code, text));
    }

    /// For `latest`, the later data that the warnings name.
    pub fn later(&self) -> impl Iterator<Item = &Later> {
        self.warnings.iter().filter_map(|warning| warning.later.as_ref())
    }

    /// The kinds of its warnings, and whether it is inexact.
    pub fn warning_codes(&self) -> BTreeSet<Code> {
        let codes = self.warnings.iter().map(|warning| warning.code);
        codes.chain(self.inexact.is_some().then_some(Code::Inexact)).collect()
    }

    /// Ends the plan at the earlier `revision`, because the log is damaged after it, and makes the plan inexact.
    /// `revision` must be the last one of a piece or of the backup. The plan's time becomes the end of that piece, or
    /// the start of the backup.
    pub(crate) fn cut(&mut self, revision: u64, problem: &str) {
        // A piece may begin before the backup's revision. It is not needed if the plan ends with the backup.
        if revision == self.manifest.revision {
            self.pieces.clear();
        } else {
            self.pieces.retain(|step| step.piece.first <= revision);
        }
        let last_piece_time = self.pieces.last().map(|step| step.piece.time);
        self.revision = revision;
        self.time = last_piece_time.or(Some(self.manifest.id.start()));
        self.inexact = Some(missing_after(revision, problem));
    }
}

/// The text of [`RestorePlan::inexact`] for a plan that ends too early.
pub(crate) fn missing_after(revision: u64, problem: &str) -> String {
    format!("changes after revision {revision} are missing: {problem}")
}

/// `revision 812345 as of 2026-11-24T03:00:00Z, from backup … and the change log`.
impl fmt::Display for RestorePlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let id = self.manifest.id;
        write!(f, "revision {} ", self.revision)?;
        // `file` is set if the data comes from a snapshot file, whose time is unknown.
        if let Some(file) = self.manifest.file.valid() {
            write!(f, "of the file {:?}{}", file.name, file.entry_note())?;
            // An import compresses the file, so its manifest has encodings. A file that is read in place has none.
            let is_stored = !self.manifest.stored.encodings.is_empty();
            return if is_stored { write!(f, ", imported as backup {id}") } else { Ok(()) };
        }
        match self.time {
            Some(time) => write!(f, "as of {}", seconds(time))?,
            // Without pieces, this is an earlier revision that the backup still holds.
            None if self.pieces.is_empty() => write!(f, "from some time before {}", id.start())?,
            None => write!(f, "from some time after {}", id.start())?,
        }
        let log = if self.pieces.is_empty() { "" } else { " and the change log" };
        write!(f, ", from backup {id}{log}")
    }
}

impl Held {
    /// Describes the data that a plan restores, so that the store can be searched for later data. Fields of the
    /// manifest that are absent or invalid become `None`.
    pub fn of_plan(plan: &RestorePlan) -> Self {
        Self {
            archive: plan.archive.clone(),
            backup: Some(plan.manifest.id),
            revision: plan.revision,
            // Without a time, the data would count as older than everything in the store.
            time: plan.time.or(Some(plan.manifest.id.start())),
            follows: plan.manifest.follows.valid().cloned(),
            lineage: plan.manifest.lineage.valid().cloned(),
            ancestry: plan.manifest.ancestry.valid().cloned(),
        }
    }
}
