//! Decides which backups must be kept. All code that deletes backups asks [`Inventory::decide`], and differs only in
//! its [`Rules`].
//!
//! The user's retention policy judges first. Then backups that it would delete are kept if data could be lost with
//! them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use archive::deleting::retention::{self, Candidate, Fate, Policy, Verdict};
use archive::formats::layout::{ArchivePath, BackupId};
use archive::formats::log::UsersChanged;
use archive::listing::catalogue::Listed;
use jiff::{SignedDuration, Timestamp};

use super::{
    holds::{self, Hold},
    items::{Inventory, is_of_log},
    log_needs::{LogRule, Need, is_unread_but_may_be_intact},
};
use crate::inventory::backup::Backup;

/// The settings and the times with which retention decides.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rules {
    /// How many backups are kept.
    pub policy: Policy,
    /// How much of the change log stays restorable.
    pub log: LogRule,
    /// Backups that the caller pins, in addition to those that are pinned in the store.
    pub pinned: BTreeSet<BackupId>,
    /// Until when the store locks a backup.
    pub locks: LockRule,
    /// If set, only backups whose request ID has this prefix may be deleted. A change log that runs without a scheduler
    /// sets it, so that it deletes only the backups that it has requested itself.
    pub own_requests: Option<&'static str>,
    /// The local time, with which the starts of backups are compared.
    pub now: Timestamp,
    /// The store's time, with which the ages of objects are computed. An earlier time keeps more.
    pub store_time: Timestamp,
}

/// Until when the store locks a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockRule {
    /// As its manifest says.
    Manifest,
    /// For this long after its start, or with `None` not at all. This is for a store that backups are copied to,
    /// because the copied manifests name the locks of the original store.
    After(Option<SignedDuration>),
}

impl Rules {
    /// Rules that also keep every revision of the stored change log restorable, and assume that the store's clock
    /// agrees with `now`.
    pub fn new(policy: Policy, now: Timestamp) -> Self {
        Self {
            policy,
            log: LogRule::Stored,
            pinned: BTreeSet::new(),
            locks: LockRule::Manifest,
            own_requests: None,
            now,
            store_time: now,
        }
    }

    /// The backup as the policy judges it, with the lock that [`Self::locks`] gives it. An unreadable one counts as
    /// damaged, so that it does not take the place of a good one.
    fn candidate(&self, backup: &Backup, has_successor: bool) -> Candidate {
        let locked_until = match self.locks {
            LockRule::Manifest => backup.locked_until,
            LockRule::After(period) => {
                period.and_then(|period| backup.id.start().checked_add(period).ok())
            }
        };
        let is_for_users = UsersChanged::has_caused(backup.stored.request.as_deref());
        Candidate {
            id: backup.id,
            is_damaged: !backup.is_good(),
            is_for_users,
            has_successor,
            locked_until,
        }
    }

    /// Whether the caller may delete only its own backups, and this is not one of them.
    fn is_foreign(&self, backup: &Backup) -> bool {
        let request = backup.stored.request.as_deref().unwrap_or_default();
        self.own_requests.is_some_and(|prefix| !request.starts_with(prefix))
            || self.policy.spares_others && !backup.is_by_service
    }
}

/// The verdict on every backup of an inventory.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Decision {
    /// Newest first. The archives of concurrent clusters follow one after the other.
    pub verdicts: Vec<(Arc<Backup>, Verdict)>,
    /// The archives of clusters that ran at the same time under one name. The policy applies to each separately.
    pub concurrent: BTreeSet<ArchivePath>,
    /// What could not be judged because it cannot be read, for users.
    pub warnings: Vec<String>,
    /// The backups that stay because most of their keys have vanished since.
    pub holds: Vec<Hold>,
}

impl Decision {
    /// The backups to delete, each as its objects in the store's listing. A backup that was not listed in a store is
    /// left out.
    pub fn unwanted(&self) -> Vec<&Listed> {
        let unwanted = self.verdicts.iter().filter(|(_, verdict)| verdict.fate == Fate::Delete);
        unwanted.filter_map(|(backup, _)| backup.listed.as_ref()).collect()
    }
}

impl Inventory {
    /// Judges all backups, which must belong to one cluster name. Besides those that the policy keeps, these stay:
    /// pinned and held ones, those that a change log may need, unreadable ones that no usable backup supersedes, the last of
    /// each history that the user has yet to choose between, and those of other processes if the rules spare them.
    pub fn decide(&self, rules: &Rules) -> Decision {
        let concurrent = self.concurrent();
        // Backups in an unreadable folder might show that the archives are concurrent, so each archive is then judged
        // separately.
        let is_complete =
            self.archives.values().all(|contents| contents.unreadable_folders.is_empty());
        let separate = if is_complete { concurrent.clone() } else { self.catalog.archives() };
        let mut verdicts = self.by_policy(rules, &separate);
        let now = rules.now.min(rules.store_time);
        let mut holds = holds::before_key_drops(&self.catalog.backups, now);
        holds.retain(|_| !rules.policy.skips_hold);
        for (backup, verdict) in &mut verdicts {
            if holds.iter().any(|hold| Arc::ptr_eq(&hold.backup, backup)) {
                keep(verdict, "held for 14 days because most of its keys have vanished");
            } else if rules.policy.is_default && holds::is_requested(backup, now) {
                keep(verdict, "requested in the last 14 days");
            }
        }
        // There is at most one warning about backups, and one about the change log. Users must learn if the newest
        // undamaged backup (`latest`) cannot be read, even if the policy keeps it anyway.
        let newest = self.catalog.latest().filter(|backup| is_unread_but_may_be_intact(backup));
        let mut backup_warning = newest.map(|backup| unread_backup_warning(backup));
        let mut log_warning = None;
        for archive in self.catalog.archives() {
            // Why the change log needs a backup: it is replayed from that backup (`Start`), or may be, which an
            // unreadable manifest (`UnreadBackup`) or an unreadable part of the log (`UnreadRun`) leaves open.
            let needs = self.log_needs(&archive, rules.log, rules.store_time);
            // Unencrypted backups that encrypted ones have replaced.
            let superseded = self.superseded(&archive);
            // If etcd's data went back, the last backups from before and after that, until the user chooses between
            // them.
            let awaiting_choice = self.awaiting_choice(&archive);
            let mut unreadable = self.unreadable_folders_of(&archive).iter();
            let has_unreadable_log_folder = unreadable.any(|folder| is_of_log(folder, &archive));
            // A good backup is neither damaged nor unreadable.
            let usable = self.backups_of(&archive).filter(|backup| backup.is_good());
            // IDs sort by revision first.
            let newest_usable = usable.map(|backup| backup.id).max();
            for (backup, verdict) in
                verdicts.iter_mut().filter(|(backup, _)| backup.archive == archive)
            {
                let need = needs.get(&backup.id).copied();
                let may_have_latest_data = is_unread_but_may_be_intact(backup)
                    && newest_usable.is_none_or(|usable| backup.id > usable)
                    && !superseded.contains(&backup.id);
                // This includes `Fate::Later`: no rule keeps the backup, but the store still locks it.
                let is_unwanted = verdict.fate != Fate::Keep;
                // The first and the last reason are listed even if the policy keeps the backup too. The others require
                // `is_unwanted`, so that they, and their warnings, appear only if they prevent a deletion.
                if need == Some(Need::Start) {
                    keep(verdict, "the change log begins with it");
                } else if is_unwanted && awaiting_choice.contains(&backup.id) {
                    keep(verdict, "it is the last of one of several timelines");
                } else if is_unwanted && (may_have_latest_data || need == Some(Need::UnreadBackup))
                {
                    keep(verdict, "it cannot be read, and may still be needed");
                    backup_warning.get_or_insert_with(|| unread_backup_warning(backup));
                } else if is_unwanted
                    && (has_unreadable_log_folder || need == Some(Need::UnreadRun))
                {
                    keep(verdict, "a part of the change log cannot be read, and may need it");
                    log_warning.get_or_insert_with(|| unread_run_warning(&archive));
                } else if rules.is_foreign(backup) {
                    keep(verdict, "another process has taken it");
                }
            }
        }
        let warnings = backup_warning.into_iter().chain(log_warning).collect();
        Decision { verdicts, concurrent, warnings, holds }
    }

    /// Judges all backups by the policy, the pins and the locks alone.
    ///
    /// Each archive in `separate` is judged by itself, so that its backups do not displace those of another running
    /// cluster. All other archives count as one cluster before and after its restores, and share the policy's limits.
    fn by_policy(
        &self,
        rules: &Rules,
        separate: &BTreeSet<ArchivePath>,
    ) -> Vec<(Arc<Backup>, Verdict)> {
        let backups = &self.catalog.backups;
        let listed: Vec<_> = backups.iter().filter_map(|backup| backup.listed.clone()).collect();
        let pinned = &retention::pinned(&listed, rules.store_time) | &rules.pinned;
        let restored = &self.restored_archives() - separate;
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for backup in backups {
            // The shared group has the key `None`.
            let group = groups.entry(separate.get(&backup.archive)).or_default();
            group.push((
                &backup.archive,
                rules.candidate(backup, restored.contains(&backup.archive)),
            ));
        }
        // This only affects the wording: the newest backup of any other archive is called "the newest of its UID".
        let newest_archive = backups.first().map(|backup| &backup.archive);
        let judged = groups.into_values().flat_map(|group| {
            retention::judge(&group, newest_archive, &rules.policy, &pinned, rules.now)
        });
        let by_archive_and_id: BTreeMap<_, _> =
            backups.iter().map(|backup| ((&backup.archive, backup.id), backup)).collect();
        let with_backup = |(archive, mut verdict): (&ArchivePath, Verdict)| {
            let backup = *by_archive_and_id.get(&(archive, verdict.id))?;
            verdict.why.push_str(kind_of_pin(backup, rules.store_time));
            Some((Arc::clone(backup), verdict))
        };
        judged.filter_map(with_backup).collect()
    }

    /// The archives of concurrent clusters: those whose backups alternate with another archive's.
    pub(super) fn concurrent(&self) -> BTreeSet<ArchivePath> {
        // Backups from the archives A, A, B, A, C make the turns A, B, A, C. An archive with several turns is
        // concurrent, and so is every archive between them: here A and B.
        let mut turns: Vec<_> = self.catalog.backups.iter().map(|backup| &backup.archive).collect();
        turns.dedup();
        let mut concurrent = BTreeSet::new();
        for (index, archive) in turns.iter().enumerate() {
            let last = turns.iter().rposition(|other| other == archive).unwrap_or(index);
            concurrent.extend(turns.get(index..last).unwrap_or_default().iter().copied());
            // A prune may delete the backups that alternated, so it marks the archive in the store (`is_concurrent`).
            // That mark counts while another archive has backups.
            if turns.len() > 1
                && self.archives.get(*archive).is_some_and(|contents| contents.is_concurrent)
            {
                concurrent.insert(*archive);
            }
        }
        concurrent.into_iter().cloned().collect()
    }
}

/// A suffix for the verdict's reasons that says how the backup is pinned in the store, if it is. For any pin, the last
/// reason is "kept by a user or for a restore". Scripts may match that text, so it is extended instead of replaced.
fn kind_of_pin(backup: &Backup, store_time: Timestamp) -> &'static str {
    match &backup.listed {
        Some(listed) if listed.is_kept => " (marked to keep)",
        Some(listed) if listed.is_read(store_time) => " (it was read in the last 24 hours)",
        _ => "",
    }
}

/// Keeps the backup. `why` is added to other reasons to keep it, or replaces the reason to delete it now or later.
fn keep(verdict: &mut Verdict, why: &str) {
    verdict.why = match verdict.fate {
        Fate::Keep => format!("{}, {why}", verdict.why),
        Fate::Delete | Fate::Later => why.to_owned(),
    };
    verdict.fate = Fate::Keep;
}

fn unread_backup_warning(backup: &Backup) -> String {
    // `damaged` also holds the reason why a backup is unreadable.
    let why = backup.stored.damaged.as_deref().unwrap_or_default();
    format!("some backups are kept because they cannot be read, such as {}: {why}", backup.id)
}

fn unread_run_warning(archive: &ArchivePath) -> String {
    format!(
        "some backups are kept because a part of the change log of {archive} cannot be read; if a key is missing, add \
         it to the key file"
    )
}
