//! The condition `Rebuildable`: what `spec.restore.ifNoBackup` would find if the cluster were lost now. Pure.

#[cfg(test)]
mod tests;

use api::condition::{REBUILDABLE, reason, status};
use api::current::ClusterStatus;
use api::internal::rebuild::{
    BackupFacts, Finding, SecretSource, Site, compare, lost_with_kubernetes, needs_copy,
    why_rebuild_is_unproven,
};
use api::internal::{Check, CheckResults, Report, StoreState};
use api::sidecar::StoredBackup;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::observe::bucket_sites::Sites;
use crate::observe::later_data::LaterData;
use crate::observe::state::ClusterState;
use crate::sidecar::state::BackupState;
use crate::spec::if_no_backup;
use crate::spec::modes::TlsProgress;
use crate::status::conditions::since;

/// This status with the condition.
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
    if if_no_backup::policy(cluster).is_none() || !after.served {
        return after;
    }
    let before = cluster.status.as_ref().map_or(&[][..], |status| &status.conditions);
    let generation = cluster.metadata.generation;
    let known =
        before.iter().find(|it| it.type_ == REBUILDABLE && it.observed_generation == generation);
    let was_true = known.is_some_and(|it| it.status == status::TRUE);
    let listed = backups.seen.backups.as_ref().map(|list| list.backups.as_slice());
    let why_unproven = why_rebuild_is_unproven(&after, sites.unwrap_or_default());
    // A restart of the operator must not change the status.
    if let Some(known) = known.filter(|_| listed.is_none() && (why_unproven.is_none() || !was_true))
    {
        after.conditions.push(known.clone());
        return after;
    }
    let is_own =
        |backup: &&StoredBackup| Some(&backup.cluster_uid) == cluster.metadata.uid.as_ref();
    let newest = listed.unwrap_or_default().iter().filter(is_own).find(|it| it.damaged.is_none());
    let why_unproven = why_unproven.or_else(|| missing_evidence(backups, newest, sites, was_true));
    let uncompared = "the sidecar has not said whether another cluster has written under this name";
    let why_unproven = why_unproven.or(later.other_data.is_none().then_some(uncompared));
    let findings = compare(&current.name.name, &cluster.spec, &facts(current, newest));
    let mut faults: Vec<_> = findings.iter().filter(|it| it.is_fault()).map(with_remedy).collect();
    faults.extend(sites.and_then(lost_with_kubernetes).map(str::to_owned));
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
        (status::TRUE, reason::SPEC_FITS_BACKUP, steps(&findings, sites.unwrap_or_default()))
    };
    after.conditions.push(Condition {
        type_: REBUILDABLE.into(),
        status: status.into(),
        reason: reason.into(),
        message: format!("{message}; this checks the live spec, not the one in Git"),
        observed_generation: generation,
        last_transition_time: since(REBUILDABLE, status, before, now),
    });
    after
}

/// Returns a reason for an unproven rebuild that the Cluster's status does not show. The plugin learns of it
/// through the condition.
fn missing_evidence(
    backups: &BackupState,
    newest: Option<&StoredBackup>,
    sites: Option<Sites>,
    was_true: bool,
) -> Option<&'static str> {
    let Some(sites) = sites else { return Some("it is not known yet where the bucket is") };
    let Some(report) = backups.seen.status.as_deref().filter(|_| backups.follows_spec) else {
        return Some("no sidecar with the present settings has answered yet");
    };
    let Some(newest) = newest.filter(|_| backups.seen.unlisted.is_none()) else {
        return Some("no backup is listed yet");
    };
    let is_copied = report.copied_backups().is_some_and(|ids| ids.contains(&newest.id));
    let reasons = [
        (report.files_changed.is_some(), "no backup has the present Secrets yet"),
        // Checks and copies follow every backup. Only the first for a spec is waited for, or the condition would flap.
        (!was_true && is_checking(report), "the sidecar has not checked the backups yet"),
        (!was_true && needs_copy(sites) && !is_copied, "the copy lacks the newest backup"),
    ];
    reasons.into_iter().find_map(|(applies, why)| applies.then_some(why))
}

/// Checks that need etcd do not count, since a hibernated cluster never has their results.
fn is_checking(report: &Report) -> bool {
    let is_open = |it: &Check| !it.needs_etcd && it.finding != api::internal::Finding::Holds;
    report.store == StoreState::NotCheckedYet
        || matches!(&report.checks, CheckResults::Known(checks) if checks.all.iter().any(is_open))
}

/// The list does not show a backup's key and Secrets. Unless the rebuild is unproven, they follow the spec.
fn facts(current: &ClusterState, newest: Option<&StoredBackup>) -> BackupFacts {
    let mut facts = BackupFacts::expected(&current.cluster.spec);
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

fn steps(findings: &[Finding], sites: Sites) -> String {
    let mut parts = vec!["the newest backup would rebuild this cluster".to_owned()];
    for (source, step) in [
        (SecretSource::User, "you must supply these Secrets again"),
        (SecretSource::Backup, "you must bring back these Secrets with the rebuild command"),
    ] {
        let secrets = findings.iter().filter_map(Finding::secret).filter(|it| it.source == source);
        let names: Vec<_> = secrets.map(|secret| secret.name.as_str()).collect();
        if !names.is_empty() {
            parts.push(format!("{step}: {}", names.join(", ")));
        }
    }
    parts.extend(findings.iter().filter(|it| it.secret().is_none()).map(ToString::to_string));
    if !sites.contains(&Some(Site::Outside)) {
        parts.push(
            "check that the bucket is outside this Kubernetes, since the operator cannot tell"
                .into(),
        );
    }
    if sites.contains(&Some(Site::Inside)) {
        parts.push("one bucket is in this Kubernetes, so you must recreate it first".into());
    }
    parts.join("; ")
}
