//! What must be kept. Every route that deletes backups asks [`Inventory::decide`], and differs only in its [`Rules`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use archive::{
    catalogue::Listed,
    layout::{ArchivePath, BackupId},
    retention::{self, Candidate, Fate, Policy, Verdict},
};
use jiff::{SignedDuration, Timestamp};

use super::{
    items::{Inventory, is_of_log},
    log_needs::{LogRule, Need, may_be_intact},
};
use crate::inventory::backup::Backup;

/// What a caller knows and wants.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Rules {
    /// How many backups are kept.
    pub policy: Policy,
    /// How much of the change log stays restorable.
    pub log: LogRule,
    /// Backups that stay although the store has no marker for them.
    pub pinned: BTreeSet<BackupId>,
    /// Until when the store locks a backup.
    pub locks: LockRule,
    /// If set, only backups whose request ID has this prefix may be deleted.
    pub own_requests: Option<&'static str>,
    /// The local time, with which the starts of backups are compared.
    pub now: Timestamp,
    /// The store's time, with which the ages of objects are computed. An earlier time keeps more.
    pub store_time: Timestamp,
}

/// Until when the store locks a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LockRule {
    /// As its manifest says.
    Manifest,
    /// For this long after its start, or not at all. The manifests in a copy name the locks of the first store.
    After(Option<SignedDuration>),
}

impl Rules {
    /// Keeps all that the stored log reaches, and assumes that the store's clock agrees with `now`.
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

    fn candidate(&self, backup: &Backup) -> Candidate {
        let locked_until = match self.locks {
            LockRule::Manifest => backup.locked_until,
            LockRule::After(time) => time.and_then(|it| backup.id.start().checked_add(it).ok()),
        };
        Candidate { locked_until, ..backup.candidate() }
    }

    fn is_foreign(&self, backup: &Backup) -> bool {
        let request = backup.stored.request.as_deref().unwrap_or_default();
        self.own_requests.is_some_and(|prefix| !request.starts_with(prefix))
    }
}

/// The verdict on every backup of an inventory.
#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Decision {
    /// Newest first. The archives of concurrent clusters follow one after the other.
    pub verdicts: Vec<(Arc<Backup>, Verdict)>,
    /// The archives of clusters that ran at the same time under one name. The policy applies to each separately.
    pub concurrent: BTreeSet<ArchivePath>,
    /// What could not be judged because it cannot be read, for users.
    pub warnings: Vec<String>,
}

impl Decision {
    /// The backups to delete.
    pub fn unwanted(&self) -> Vec<&Listed> {
        let unwanted = self.verdicts.iter().filter(|(_, verdict)| verdict.fate == Fate::Delete);
        unwanted.filter_map(|(backup, _)| backup.listed.as_ref()).collect()
    }
}

impl Inventory {
    /// Judges all backups, which must belong to one cluster name. Besides those that the policy keeps, these stay:
    /// pinned ones, those that a change log needs, and unreadable ones that no usable backup supersedes.
    pub fn decide(&self, rules: &Rules) -> Decision {
        let concurrent = self.concurrent();
        // Backups in an unreadable folder might show that the archives are concurrent.
        let is_complete = self.archives.values().all(|it| it.unreadable_folders.is_empty());
        let separate = if is_complete { concurrent.clone() } else { self.catalog.archives() };
        let mut verdicts = self.by_policy(rules, &separate);
        // The policy keeps the newest backup anyway, but users must learn that it was not read.
        let newest = self.catalog.latest().filter(|backup| may_be_intact(backup));
        let mut unread_backup = newest.map(|backup| unread_backup_warning(backup));
        let mut unread_run = None;
        for archive in self.catalog.archives() {
            let needs = self.log_needs(&archive, rules.log, rules.store_time);
            let superseded = self.superseded(&archive);
            let awaiting_choice = self.awaiting_choice(&archive);
            let mut unreadable = self.unreadable_folders_of(&archive).iter();
            let hides_log = unreadable.any(|folder| is_of_log(folder, &archive));
            let usable = self.backups_of(&archive).filter(|backup| backup.is_good());
            let newest_usable = usable.map(|backup| backup.id).max();
            for (backup, verdict) in verdicts.iter_mut().filter(|(it, _)| it.archive == archive) {
                let need = needs.get(&backup.id).copied();
                let is_later = may_be_intact(backup)
                    && Some(backup.id) > newest_usable
                    && !superseded.contains(&backup.id);
                let is_unwanted = verdict.fate != Fate::Keep;
                if need == Some(Need::Start) {
                    keep(verdict, "the change log begins with it");
                } else if is_unwanted && awaiting_choice.contains(&backup.id) {
                    keep(verdict, "it is the last of one of several histories");
                } else if is_unwanted && (is_later || need == Some(Need::UnreadBackup)) {
                    keep(verdict, "it cannot be read, and may still be needed");
                    unread_backup.get_or_insert_with(|| unread_backup_warning(backup));
                } else if is_unwanted && (hides_log || need == Some(Need::UnreadRun)) {
                    keep(verdict, "a part of the change log cannot be read, and may need it");
                    unread_run.get_or_insert_with(|| unread_run_warning(&archive));
                } else if rules.is_foreign(backup) {
                    keep(verdict, "another process has taken it");
                }
            }
        }
        let warnings = unread_backup.into_iter().chain(unread_run).collect();
        Decision { verdicts, concurrent, warnings }
    }

    /// The backups of a cluster before and after a restore are one group. Each concurrent archive has its own, so that
    /// it does not push out the backups of another cluster.
    fn by_policy(
        &self,
        rules: &Rules,
        concurrent: &BTreeSet<ArchivePath>,
    ) -> Vec<(Arc<Backup>, Verdict)> {
        let backups = &self.catalog.backups;
        let listed: Vec<_> = backups.iter().filter_map(|backup| backup.listed.clone()).collect();
        let pinned = &retention::pinned(&listed, rules.store_time) | &rules.pinned;
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for backup in backups {
            let group = groups.entry(concurrent.get(&backup.archive)).or_default();
            group.push((&backup.archive, rules.candidate(backup)));
        }
        let newest = backups.first().map(|backup| &backup.archive);
        let judged = groups.into_values().flat_map(|group| {
            retention::judge_in_order(&group, newest, &rules.policy, &pinned, rules.now)
        });
        let by_name: BTreeMap<_, _> = backups.iter().map(|it| ((&it.archive, it.id), it)).collect();
        let with_backup = |(archive, mut verdict): (&ArchivePath, Verdict)| {
            let backup = *by_name.get(&(archive, verdict.id))?;
            verdict.why.push_str(kind_of_pin(backup, rules.store_time));
            Some((Arc::clone(backup), verdict))
        };
        judged.filter_map(with_backup).collect()
    }

    /// The archives whose backups alternate with another archive's, or did so before an earlier prune.
    pub(super) fn concurrent(&self) -> BTreeSet<ArchivePath> {
        let mut turns: Vec<_> = self.catalog.backups.iter().map(|it| &it.archive).collect();
        turns.dedup();
        let mut concurrent = BTreeSet::new();
        for (index, archive) in turns.iter().enumerate() {
            let last = turns.iter().rposition(|other| other == archive).unwrap_or(index);
            concurrent.extend(turns.get(index..last).unwrap_or_default().iter().copied());
            if turns.len() > 1 && self.archives.get(*archive).is_some_and(|it| it.is_concurrent) {
                concurrent.insert(*archive);
            }
        }
        concurrent.into_iter().cloned().collect()
    }
}

/// Completes the policy's last reason, which is the same for all pins and which scripts may match.
fn kind_of_pin(backup: &Backup, store_time: Timestamp) -> &'static str {
    match &backup.listed {
        Some(listed) if listed.is_kept => " (marked to keep)",
        Some(listed) if listed.is_read(store_time) => " (it was read in the last 24 hours)",
        _ => "",
    }
}

fn keep(verdict: &mut Verdict, why: &str) {
    verdict.why = match verdict.fate {
        Fate::Keep => format!("{}, {why}", verdict.why),
        Fate::Delete | Fate::Later => why.to_owned(),
    };
    verdict.fate = Fate::Keep;
}

fn unread_backup_warning(backup: &Backup) -> String {
    let why = backup.stored.damaged.as_deref().unwrap_or_default();
    format!("some backups are kept because they cannot be read, such as {}: {why}", backup.id)
}

fn unread_run_warning(archive: &ArchivePath) -> String {
    format!(
        "some backups are kept because a part of the change log of {archive} cannot be read; if a key is missing, add \
         it to the key file"
    )
}
