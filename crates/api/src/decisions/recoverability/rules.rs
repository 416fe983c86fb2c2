//! Finds the broken rules.

use jiff::{SignedDuration, Timestamp};

use super::facts::{Facts, Reported};
use super::gap::{Gap, NOT_RECOVERABLE, Rule};
use crate::names::reason::Reason;
use crate::sidecar_protocol::evidence::{MissingSecret, OnlyInCopy, StoreCheck};
use crate::sidecar_protocol::report::{CheckResults, Report};

/// The time that a repair gets before its gap is reported.
pub(crate) const GRACE: SignedDuration = SignedDuration::from_mins(2);
/// Changed attachments cause at most one backup in this time. Changed users get no longer.
const CHANGE_DELAY: SignedDuration = SignedDuration::from_mins(5);
/// A new process gets this long to start the backup for an old change.
const STARTUP: SignedDuration = SignedDuration::from_mins(1);

/// The message for an etcd with keys in its v2 store.
pub fn v2_keys_message() -> &'static str {
    "etcd has keys in its v2 store, and no backup contains them; move their clients to the v3 API (Patroni: the section \
     `etcd3`), then delete the keys"
}

/// The gaps that have a reason of their own. Nothing excuses or delays them.
pub(crate) fn known(report: &Report, facts: &Facts) -> Vec<Gap> {
    let mut gaps = facts.known.clone();
    let conflict = report.log.as_ref().and_then(|log| log.conflict.clone());
    gaps.extend(conflict.map(|why| Gap::new(Rule::Objects, Reason::LogConflict.name(), why)));
    let diverged = report.diverged.clone();
    gaps.extend(diverged.map(|it| Gap::new(Rule::History, &it.reason, it.message)));
    gaps.extend(key_problem(report));
    gaps.extend(report.unsaved_secrets.as_deref().map(unsaved));
    gaps.sort_by_key(|gap| gap.rule);
    gaps
}

fn key_problem(report: &Report) -> Option<Gap> {
    let problem = report.key_problem.as_ref()?;
    let mut added = report.added_keys.iter();
    let message = match added.find(|id| report.keys.iter().any(|needed| needed.id == **id)) {
        Some(id) => format!(
            "stored data needs key {id}, which was added to the key file after this process read it; keep the earlier \
             keys in the file too, and restart the process"
        ),
        None => problem.message.clone(),
    };
    Some(Gap::new(Rule::Keys, &problem.reason, message))
}

fn unsaved(why: &str) -> Gap {
    let message = format!("backups are stored without some of the cluster's Secrets: {why}");
    Gap::new(Rule::Attachments, Reason::SecretsNotSaved.name(), message)
}

/// The gaps that the evidence shows. If another problem explains them, those with a delay are not reported.
pub fn gaps_in_evidence(
    report: &Report,
    facts: &Facts,
    is_explained: bool,
    now: Timestamp,
) -> Vec<Gap> {
    let is_progressing =
        report.running.is_some() || report.store.check().is_some_and(|check| check.is_outdated);
    let mut gaps = broken(report, facts);
    gaps.retain(|gap| !is_excused(gap.rule, facts));
    for gap in &mut gaps {
        if let Some(due) = gap.due {
            // The change log orders the backup for changed users itself.
            let awaits_backup = gap.needs_backup || gap.rule == Rule::Credentials;
            let is_being_repaired = awaits_backup && is_progressing;
            gap.is_reported = now >= due && !is_being_repaired && !is_explained;
        }
        gap.needs_backup &= !facts.is_suspended && !facts.is_down;
    }
    gaps
}

fn is_excused(rule: Rule, facts: &Facts) -> bool {
    facts.is_down && matches!(rule, Rule::History | Rule::Coverage)
        || facts.is_suspended && rule == Rule::Attachments
}

fn broken(report: &Report, facts: &Facts) -> Vec<Gap> {
    let mut gaps = gaps_in_stores(report, facts);
    if let Some(id) = &report.removed_key {
        let message = format!(
            "backups are encrypted with key {id}, which is no longer in the key file; put it back before any new \
             key, then restart the process. If it is lost, restart now to get a new backup"
        );
        gaps.push(Gap::new(Rule::Keys, NOT_RECOVERABLE, message));
    }
    gaps.extend(unsaved_users(report));
    let why = "an attached file or Secret has changed since the newest backup";
    gaps.extend(unsaved_attachment(report, report.files_changed, why));
    // Members get their new settings only once they run.
    let why = "spec.TLS, spec.storage or spec.auth.users has changed since the newest backup";
    gaps.extend(unsaved_attachment(
        report,
        report.settings_changed.filter(|_| !facts.is_down),
        why,
    ));
    gaps.extend(report.missing_secrets.iter().map(missing_secret));
    if report.has_v2_keys {
        gaps.push(Gap::new(Rule::Coverage, NOT_RECOVERABLE, v2_keys_message().to_owned()));
    }
    if let Some(why) = &report.no_copy {
        gaps.push(Gap::new(
            Rule::Stores,
            NOT_RECOVERABLE,
            format!("there is no second copy: {why}"),
        ));
    }
    gaps
}

/// The gaps in the stored data itself, before any excuse or delay is applied.
pub fn gaps_in_stores(report: &Report, facts: &Facts) -> Vec<Gap> {
    let mut gaps = report.store.check().map_or_default(|check| of_store(check, facts));
    gaps.extend(only_in_copy(report));
    gaps
}

fn of_store(check: &StoreCheck, facts: &Facts) -> Vec<Gap> {
    if let Some(why) = &check.unreadable {
        let message =
            format!("a recovery cannot read the newest data: {why}; a new backup is needed");
        return vec![delayed(Gap::new(Rule::Keys, NOT_RECOVERABLE, message), check.since)];
    }
    let Some(plan) = &check.plan else {
        let had_backup = check.reported_revision.is_some() || facts.reported.is_some();
        let gap = || repairable(Rule::Objects, "the store has no usable backup", check.since);
        return Vec::from_iter(had_backup.then(gap));
    };
    let mut gaps = Vec::new();
    let mut add = |rule, why: String, since: Timestamp| {
        gaps.push(repairable(rule, &why, since.max(check.since)));
    };
    let backup = &plan.backup;
    let is_of_plan =
        |id: &str| id.trim_start_matches('0') == plan.etcd_cluster_id.trim_start_matches('0');
    if let Some((id, since)) = facts.serving.as_ref().filter(|(id, _)| !is_of_plan(id)) {
        add(
            Rule::History,
            format!("backup {backup} is not of the running etcd cluster, {id}"),
            *since,
        );
    }
    let counts = |it: &&Reported| Some(it.revision) > check.deleted_revision;
    let by_sidecar = check.reported_revision.map(|revision| (revision, check.since));
    let by_caller = facts.reported.as_ref().filter(counts).map(|it| (it.revision, it.time));
    let mut reported = by_sidecar.into_iter().chain(by_caller);
    if let Some((_, since)) = reported.find(|(revision, _)| *revision > plan.revision) {
        let end = plan.revision;
        let why = format!(
            "a recovery would end at revision {end}, because later data is missing or damaged in the store"
        );
        add(Rule::Reported, why, since);
    }
    if let Some(object) = &check.missing_object {
        add(Rule::Objects, format!("{object} is missing or damaged in the store"), check.since);
    }
    // The start of a backup has whole seconds.
    if let Some(changed) =
        facts.credentials_changed.filter(|it| it.as_second() > plan.started.as_second())
    {
        add(
            Rule::Credentials,
            format!("root's password has changed since backup {backup}"),
            changed,
        );
    }
    gaps
}

/// The gap while the newest backup lacks a change of the users. The sidecar orders that backup itself.
pub fn unsaved_users(report: &Report) -> Option<Gap> {
    let changed = report.users_changed?;
    let plan = report.store.plan()?;
    let message =
        "users or roles have changed since the newest backup, so a recovery would undo that";
    let gap = Gap::new(Rule::Credentials, NOT_RECOVERABLE, message.to_owned());
    (changed.as_second() > plan.started.as_second())
        .then(|| Gap { due: Some(change_due(report, changed)), ..gap })
}

/// The sidecar takes a few seconds to compare a new backup, which has what was changed before its start.
fn unsaved_attachment(report: &Report, changed: Option<Timestamp>, why: &str) -> Option<Gap> {
    let changed =
        changed.filter(|time| report.store.plan().is_none_or(|plan| plan.started <= *time))?;
    Some(Gap {
        due: Some(change_due(report, changed)),
        ..repairable(Rule::Attachments, why, changed)
    })
}

/// When a change that only a backup can store becomes a problem.
fn change_due(report: &Report, changed: Timestamp) -> Timestamp {
    let due = later(later(changed, CHANGE_DELAY), GRACE);
    match &report.checks {
        CheckResults::Known(checks) => due.max(later(checks.started, STARTUP)),
        CheckResults::NotReported | CheckResults::NotKnownYet => due,
    }
}

/// Nothing shows that etcd still has this data, until a backup of at least its revision takes its place.
fn only_in_copy(report: &Report) -> Option<Gap> {
    let OnlyInCopy { revision, since } = report.only_in_copy?;
    let backed_up = report.recent_backup.as_ref().map(|recent| recent.revision);
    let deleted = report.store.check().and_then(|check| check.deleted_revision);
    let why = format!(
        "the copy has data up to revision {revision} that the first store lacks, and no backup of etcd has \
         reached that revision since"
    );
    (Some(revision) > backed_up.max(deleted)).then(|| repairable(Rule::History, &why, since))
}

/// The kubelet takes a minute or more to mount a new Secret.
fn missing_secret(MissingSecret { name, backup, since }: &MissingSecret) -> Gap {
    let holder = match backup {
        Some(id) => format!(
            "backup {id} is the last that has it, so export the Secret before that backup expires"
        ),
        None => "no backup has it".to_owned(),
    };
    delayed(unsaved(&format!("the Secret {name} is missing; {holder}")), *since)
}

fn repairable(rule: Rule, why: &str, since: Timestamp) -> Gap {
    let gap = Gap::new(rule, NOT_RECOVERABLE, format!("{why}; a new backup is needed"));
    Gap { needs_backup: true, ..delayed(gap, since) }
}

fn delayed(gap: Gap, since: Timestamp) -> Gap {
    Gap { due: Some(later(since, GRACE)), ..gap }
}

fn later(time: Timestamp, by: SignedDuration) -> Timestamp {
    time.checked_add(by).unwrap_or(Timestamp::MAX)
}
