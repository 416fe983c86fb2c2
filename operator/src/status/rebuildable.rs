//! The condition `Rebuildable`: whether the cluster would come back if it were lost now. With `spec.restore.ifNoBackup`,
//! that means from its manifest. With encryption, the rebuild command must work too. Pure.

#[cfg(test)]
mod tests;

use api::decisions::rebuild::{
    BackupFacts, Finding, SecretSource, Site, compare, is_copied, lost_with_kubernetes, needs_copy,
    why_restore_is_unproven,
};
use api::decisions::recoverability::{Facts, gaps_in_stores};
use api::names::condition::{LATER_DATA, REBUILDABLE, reason, status};
use api::resources::ClusterSpec;
use api::resources::spec::{IfNoBackup, PlainClients};
use api::resources::status::ClusterStatus;
use api::sidecar_protocol::{Check, CheckResults, Report, StoreState, StoredBackup};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::observe::backups::bucket_sites::Sites;
use crate::observe::backups::later_data::LaterData;
use crate::observe::state::ClusterState;
use crate::sidecar::state::BackupState;
use crate::spec::modes::TlsProgress;
use crate::spec::{rebuild, source};
use crate::status::conditions::since;
use crate::status::later_data::{
    ask_to_decline, decline_question, is_just_declined, last_question, other_data_message,
};

/// This status with the condition, and with its question added.
#[must_use]
pub fn with_rebuildable(
    mut after: ClusterStatus,
    current: &ClusterState,
    backups: &BackupState,
    sites: Option<Sites>,
    later: &LaterData,
    now: Timestamp,
) -> ClusterStatus {
    let cluster = &current.cluster;
    if !rebuild::is_forecast(&cluster.spec) || !after.served {
        return after;
    }
    let before = cluster.status.as_ref().map_or(&[][..], |status| &status.conditions);
    let generation = cluster.metadata.generation;
    let known =
        before.iter().find(|it| it.type_ == REBUILDABLE && it.observed_generation == generation);
    let was_true = known.is_some_and(|it| it.status == status::TRUE);
    let listed = backups.seen.backups.as_ref().map(|list| list.backups.as_slice());
    let reads_copy = reads_copy(&cluster.effective_spec(), sites.unwrap_or_default());
    let why_unproven = doubt_in_status(&after, reads_copy);
    // A restart of the operator must not change the status.
    let is_starting = (listed.is_none() || later.is_pending) && !is_just_declined(cluster);
    if let Some(known) = known.filter(|_| is_starting && (why_unproven.is_none() || !was_true)) {
        after.conditions.push(known.clone());
        let asked = last_question(cluster, &known.reason).filter(|_| known.status == status::FALSE);
        ask_to_decline(&mut after, asked);
        return after;
    }
    let is_own =
        |backup: &&StoredBackup| Some(&backup.cluster_uid) == cluster.metadata.uid.as_ref();
    let newest = listed.unwrap_or_default().iter().filter(is_own).find(|it| it.damaged.is_none());
    let why_unproven =
        why_unproven.or(sites.is_none().then_some("it is not known yet where the bucket is"));
    let why_unproven =
        why_unproven.or_else(|| missing_evidence(backups, newest, reads_copy, was_true));
    let uncompared =
        "the store is still being checked for backups of other clusters under this name";
    let policy = source::if_no_backup(cluster);
    let is_only_from_git = policy.is_some() && !has_command(&cluster.effective_spec());
    let others = if is_only_from_git { &later.other_data } else { &later.export_obstacles };
    let why_unproven = why_unproven.or(others.is_none().then_some(uncompared));
    let findings = findings(current, newest, policy.is_some());
    let mut faults: Vec<_> = findings.iter().filter(|it| it.is_fault()).map(with_remedy).collect();
    faults.extend(sites.and_then(lost_with_kubernetes).map(str::to_owned));
    let others = others.as_deref().unwrap_or_default();
    faults.extend(other_data_message(cluster, others));
    ask_to_decline(&mut after, decline_question(cluster, others, reason::REBUILD_AT_RISK));
    faults.extend(export_fault(backups));
    let (status, reason, message) = if !faults.is_empty() {
        let message = format!("a rebuild would fail or differ: {}", faults.join("; "));
        (status::FALSE, reason::REBUILD_AT_RISK, message)
    } else if let Some(why) = why_unproven {
        (
            status::UNKNOWN,
            reason::NO_HEALTHY_BACKUP,
            format!("a rebuild is not proven, because {why}"),
        )
    } else {
        let mut parts = steps(&findings, policy.is_some());
        parts.extend(caveats(&cluster.effective_spec(), policy, sites.unwrap_or_default()));
        (status::TRUE, reason::SPEC_FITS_BACKUP, parts.join("; "))
    };
    // Only a promise can mislead about Git.
    let scope = policy
        .filter(|_| status == status::TRUE)
        .map_or("", |_| "; this checks the live spec, not the one in Git");
    after.conditions.push(Condition {
        type_: REBUILDABLE.into(),
        status: status.into(),
        reason: reason.into(),
        message: format!("{message}{scope}"),
        observed_generation: generation,
        last_transition_time: since(REBUILDABLE, status, before, now),
    });
    after
}

/// Only encrypted backups have a rebuild command.
fn has_command(spec: &ClusterSpec) -> bool {
    spec.backup.as_ref().is_some_and(|policy| policy.encryption.is_some())
}

/// The rebuild command prefers the copy, unless that is lost with this Kubernetes.
fn reads_copy(spec: &ClusterSpec, sites @ [_, copy]: Sites) -> bool {
    needs_copy(sites) || has_command(spec) && copy.is_some_and(|site| site != Site::Inside)
}

fn doubt_in_status(after: &ClusterStatus, reads_copy: bool) -> Option<&'static str> {
    let has_later_data =
        after.conditions.iter().any(|it| it.type_ == LATER_DATA && it.status == status::TRUE);
    why_restore_is_unproven(after)
        .or((reads_copy && !is_copied(after))
            .then_some("the second store (spec.backup.copy) is not up to date"))
        .or(has_later_data.then_some(
            "the backups may hold newer data than this cluster: follow the condition LaterData",
        ))
}

fn export_fault(backups: &BackupState) -> Option<String> {
    let report = backups.seen.status.as_deref().filter(|_| backups.follows_spec)?;
    let why = report.store.check()?.unexportable.as_ref()?;
    Some(format!("the newest backup cannot be exported ({why}): take a backup"))
}

/// Returns a reason for an unproven rebuild that the Cluster's status does not show.
fn missing_evidence(
    backups: &BackupState,
    newest: Option<&StoredBackup>,
    reads_copy: bool,
    was_true: bool,
) -> Option<&'static str> {
    let Some(report) = backups.seen.status.as_deref().filter(|_| backups.follows_spec) else {
        return Some("no sidecar with the present settings has answered yet");
    };
    let Some(newest) = newest.filter(|_| backups.seen.unlisted.is_none()) else {
        return Some("no backup is listed yet");
    };
    let is_copied = report.copied_backups().is_some_and(|ids| ids.contains(&newest.id));
    let has_gap = !gaps_in_stores(report, &Facts::default()).is_empty();
    let reasons = [
        // `BackupHealthy` allows two minutes for a repair.
        (has_gap, "the store lacks part of the newest data"),
        (report.files_changed.is_some(), "no backup has the present Secrets yet"),
        // Checks and copies follow every backup. Only the first for a spec is waited for, or the condition would flap.
        (!was_true && is_checking(report), "the sidecar has not checked the backups yet"),
        (
            !was_true && reads_copy && !is_copied,
            "the newest backup has not reached the second store (spec.backup.copy) yet",
        ),
    ];
    reasons.into_iter().find_map(|(applies, why)| applies.then_some(why))
}

/// Checks that need etcd do not count, since a hibernated cluster never has their results.
fn is_checking(report: &Report) -> bool {
    let is_open =
        |it: &Check| !it.needs_etcd && it.finding != api::sidecar_protocol::Finding::Holds;
    report.store == StoreState::NotCheckedYet
        || matches!(&report.checks, CheckResults::Known(checks) if checks.all.iter().any(is_open))
}

fn findings(
    current: &ClusterState,
    newest: Option<&StoredBackup>,
    is_from_git: bool,
) -> Vec<Finding> {
    let mut spec = current.cluster.effective_spec();
    if !is_from_git {
        // The rebuild command sets both.
        (spec.restore, spec.version) = (None, None);
    }
    compare(&current.name.name, &spec, &facts(current, newest))
}

/// The list does not show a backup's key and Secrets. Unless the rebuild is unproven, they follow the spec.
fn facts(current: &ClusterState, newest: Option<&StoredBackup>) -> BackupFacts {
    let mut facts = BackupFacts::expected(&current.cluster.effective_spec());
    if let Some(clients) = &mut facts.clients {
        clients.requires_tls |= TlsProgress::of(&current.cluster).needs_approval();
        clients.has_password |= current.certificates.users.is_some();
    }
    match newest {
        Some(newest) => facts.with_listed(newest),
        None => facts,
    }
}

/// Adds what helps only while the cluster still runs.
fn with_remedy(fault: &Finding) -> String {
    match fault {
        Finding::NoUsers => format!("{fault}: take a backup"),
        Finding::NoLogin => format!("{fault}, or take a backup if you have turned it off"),
        Finding::NotEncrypted => format!("{fault}: remove spec.restore.keySecret"),
        _ => fault.to_string(),
    }
}

fn steps(findings: &[Finding], is_from_git: bool) -> Vec<String> {
    let secrets = findings.iter().filter_map(Finding::secret);
    // A rebuild from Git gets the Secrets that its spec names from the secret manager.
    let (saved, own): (Vec<_>, Vec<_>) = secrets
        .partition(|it| if is_from_git { it.source == SecretSource::Backup } else { it.is_saved });
    let by_command = if is_from_git {
        "you must first run etcd-backup-sidecar export --secrets-only for these Secrets"
    } else {
        "etcd-backup-sidecar export brings back these Secrets"
    };
    let mut parts = vec!["the newest backup would rebuild this cluster".to_owned()];
    for (secrets, step) in [(own, "you must supply these Secrets again"), (saved, by_command)] {
        let names: Vec<_> = secrets.iter().map(|secret| secret.name.as_str()).collect();
        if !names.is_empty() {
            parts.push(format!("{step}: {}", names.join(", ")));
        }
    }
    // The version of the newest backup is the one that runs, so it is no step.
    let is_step = |it: &&Finding| !matches!(it, Finding::Secret(_) | Finding::VersionFromBackup(_));
    parts.extend(findings.iter().filter(is_step).map(ToString::to_string));
    parts
}

fn caveats(spec: &ClusterSpec, policy: Option<IfNoBackup>, sites: Sites) -> Vec<String> {
    let all = [
        (
            !sites.contains(&Some(Site::Outside)),
            "check that the bucket is outside this Kubernetes, since the operator cannot tell",
        ),
        (
            sites.contains(&Some(Site::Inside)),
            "one bucket is in this Kubernetes, so you must recreate it first",
        ),
        (
            spec.backup.as_ref().is_some_and(|it| it.cleanup_backups_on_cluster_delete),
            "if the Cluster is deleted first, so are its backups (cleanupBackupsOnClusterDelete)",
        ),
        (
            policy == Some(IfNoBackup::StartEmpty),
            "spec.restore.ifNoBackup is still StartEmpty, so a mistyped bucket path would start an empty cluster: set it to Wait",
        ),
        (
            spec.tls.as_ref().and_then(|tls| tls.plain_clients) == Some(PlainClients::Allow),
            "plainClients is still Allow, so clients need no certificate: set Refuse",
        ),
    ];
    all.into_iter().filter(|(applies, _)| *applies).map(|(_, text)| text.to_owned()).collect()
}
