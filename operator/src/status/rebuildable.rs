//! The condition `Rebuildable`: what `spec.restore.ifNoBackup` would find if the cluster were lost now. Pure.

#[cfg(test)]
mod tests;

use api::condition::{BACKUP_HEALTHY, LATER_DATA, REBUILDABLE, reason, status};
use api::current::ClusterStatus;
use api::internal::rebuild::{BackupFacts, Finding, SecretSource, compare};
use api::sidecar::StoredBackup;
use api::v1beta1::StorageType;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::observe::state::ClusterState;
use crate::sidecar::watch::SidecarReport;
use crate::spec::if_no_backup;
use crate::spec::modes::TlsProgress;
use crate::status::conditions::since;

/// This status with the condition.
#[must_use]
pub fn with_rebuildable(
    mut after: ClusterStatus,
    current: &ClusterState,
    seen: &SidecarReport,
    now: Timestamp,
) -> ClusterStatus {
    let cluster = &current.cluster;
    if if_no_backup::policy(cluster).is_none() || !after.served {
        return after;
    }
    let before = cluster.status.as_ref().map_or(&[][..], |status| &status.conditions);
    let generation = cluster.metadata.generation;
    let listed = seen.backups.as_ref().map(|list| list.backups.as_slice());
    let doubt = doubt(&after.conditions, seen);
    let known =
        before.iter().find(|it| it.type_ == REBUILDABLE && it.observed_generation == generation);
    // A restart of the operator must not change the status.
    if let Some(known) =
        known.filter(|it| listed.is_none() && (doubt.is_none() || it.status != status::TRUE))
    {
        after.conditions.push(known.clone());
        return after;
    }
    let newest = listed.unwrap_or_default().iter().find(|backup| backup.damaged.is_none());
    let findings = compare(&current.name.name, &cluster.spec, &facts(current, newest));
    let mut faults: Vec<_> = findings.iter().filter(|it| it.is_fault()).map(with_remedy).collect();
    let policy = cluster.spec.backup.as_ref();
    if policy
        .is_some_and(|it| it.storage_type == StorageType::PersistentVolume && it.copy.is_none())
    {
        faults.push(
            "backups go only to a volume, which is lost with the namespace: add a bucket".into(),
        );
    }
    let (status, reason, message) = if !faults.is_empty() {
        let message = format!("a rebuild would fail or differ: {}", faults.join("; "));
        (status::FALSE, reason::REBUILD_AT_RISK, message)
    } else if let Some(why) = doubt.or(newest.is_none().then_some("no backup is listed yet")) {
        (
            status::UNKNOWN,
            reason::NO_HEALTHY_BACKUP,
            format!("a rebuild is not proven, because {why}"),
        )
    } else {
        (status::TRUE, reason::SPEC_FITS_BACKUP, steps(&findings))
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

/// Why the newest backup cannot be relied on.
fn doubt(conditions: &[Condition], seen: &SidecarReport) -> Option<&'static str> {
    let holds = |type_| conditions.iter().any(|it| it.type_ == type_ && it.status == status::TRUE);
    let lacks_secrets = seen.status.as_ref().is_some_and(|it| it.files_changed.is_some());
    let doubts = [
        (!holds(BACKUP_HEALTHY), "BackupHealthy is not true"),
        (
            conditions.iter().any(|it| it.reason == reason::DRILL_FAILED),
            "the last drill has failed",
        ),
        (holds(LATER_DATA), "an earlier cluster of this name has left later data"),
        (lacks_secrets, "no backup has the present Secrets yet"),
    ];
    doubts.into_iter().find_map(|(applies, why)| applies.then_some(why))
}

/// The list does not show a backup's key and Secrets. Unless there is a [`doubt`], they follow the spec.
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

fn steps(findings: &[Finding]) -> String {
    let mut parts = vec!["the newest backup would rebuild this cluster".to_owned()];
    for (source, step) in [
        (SecretSource::User, "you must supply these Secrets again"),
        (SecretSource::Backup, "you must bring back these Secrets with the recovery command"),
    ] {
        let secrets = findings.iter().filter_map(Finding::secret).filter(|it| it.source == source);
        let names: Vec<_> = secrets.map(|secret| secret.name.as_str()).collect();
        if !names.is_empty() {
            parts.push(format!("{step}: {}", names.join(", ")));
        }
    }
    parts.extend(findings.iter().filter(|it| it.secret().is_none()).map(ToString::to_string));
    parts.join("; ")
}
