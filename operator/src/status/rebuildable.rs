//! The condition `Rebuildable`: whether the cluster would come back if it were lost now. With `spec.restore.ifNoBackup`,
//! that means from its manifest. With encryption, the rebuild command must work too. Pure.

#[cfg(test)]
mod tests;

use api::decisions::rebuild::{
    BackupFacts, Finding, SecretSource, Site, compare, is_copied, lost_with_kubernetes, needs_copy,
    why_restore_is_unproven,
};
use api::decisions::recoverability::{Facts, gaps_in_stores};
use api::decisions::render::Draft;
use api::names::condition::{LATER_DATA, REBUILDABLE, status::TRUE};
use api::names::reason::Reason;
use api::resources::spec::{IfNoBackup, PlainClients};
use api::resources::status::{ClusterStatus, Problem};
use api::resources::{Cluster, ClusterSpec};
use api::sidecar_protocol::{Check, CheckResults, Report, StoreState, StoredBackup};

use crate::observe::backups::bucket_sites::Sites;
use crate::observe::backups::later_data::LaterData;
use crate::observe::state::ClusterState;
use crate::sidecar::state::BackupState;
use crate::spec::modes::TlsProgress;
use crate::spec::{rebuild, source};
use crate::status::later_data::{is_just_declined, other_data};

/// Adds the forecast. It is a problem only if the spec asks for a rebuild, or if the user has to answer a question.
pub fn find(
    draft: &mut Draft,
    current: &ClusterState,
    backups: &BackupState,
    sites: Option<Sites>,
    later: &LaterData,
) {
    let (cluster, after) = (&current.cluster, &mut draft.status);
    let (before, generation) =
        (cluster.status.clone().unwrap_or_default(), cluster.metadata.generation);
    let was_true =
        after.records_mut().rebuildable_generation.take().is_some_and(|it| Some(it) == generation);
    if !rebuild::is_forecast(&cluster.spec) || !after.served {
        return;
    }
    if let Some((service, sites)) = after.backup_service_status.as_mut().zip(sites) {
        [service.site, service.copy_site] = sites;
    }
    let (spec, policy) = (cluster.effective_spec(), source::if_no_backup(cluster));
    let listed = backups.seen.backups.as_ref().map(|list| list.backups.as_slice());
    let reads_copy = reads_copy(cluster, sites.unwrap_or_default());
    let why_unproven = doubt_in_status(after, reads_copy);
    // A restart of the operator must not change the status.
    let is_starting = (listed.is_none() || later.is_pending) && !is_just_declined(cluster);
    let is_known =
        before.observed_generation == generation && before.changed(REBUILDABLE).is_some();
    if is_known && is_starting && (why_unproven.is_none() || !was_true) {
        after.records_mut().rebuildable_generation = generation.filter(|_| was_true);
        return draft.keep(&before, REBUILDABLE);
    }
    let is_own =
        |backup: &&StoredBackup| Some(&backup.cluster_uid) == cluster.metadata.uid.as_ref();
    let newest = listed.unwrap_or_default().iter().filter(is_own).find(|it| it.damaged.is_none());
    let others = later.obstacles(cluster);
    let why_unproven = why_unproven
        .or(sites.is_none().then_some("it is not known yet where the bucket is"))
        .or_else(|| missing_evidence(backups, newest, reads_copy, was_true))
        .or(others.is_none().then_some(
            "the store is still being checked for backups of other clusters under this name",
        ));
    let findings = findings(current, newest, policy.is_some());
    let fault = (findings.iter().find(|it| it.is_fault()).map(with_remedy))
        .or_else(|| sites.and_then(lost_with_kubernetes).map(str::to_owned))
        .or_else(|| export_fault(backups));
    let problem = other_data(cluster, others.unwrap_or_default(), Reason::RebuildAtRisk)
        .or(fault.map(|why| {
            Problem::new(
                Reason::RebuildAtRisk,
                format!("a rebuild from the backups would fail or differ: {why}"),
            )
        }))
        .or(why_unproven.map(|why| {
            Problem::new(
                Reason::NoHealthyBackup,
                format!(
                    "it is not proven that the backups would recreate this cluster, because {why}"
                ),
            )
        }));
    let Some(problem) = problem else {
        after.records_mut().rebuildable_generation = generation;
        let mut parts = steps(&findings, policy.is_some(), sites.unwrap_or_default());
        parts.extend(caveats(&spec, policy, sites.unwrap_or_default()));
        return draft.state(REBUILDABLE, TRUE, Reason::SpecFitsBackup, parts.join("; "));
    };
    draft.state(REBUILDABLE, problem.status(), problem.reason, &problem.message);
    draft.add(
        Some(problem).filter(|it| rebuild::is_expected(&cluster.spec) || it.question.is_some()),
    );
}

/// The rebuild command prefers the copy, unless that is lost with this Kubernetes.
fn reads_copy(cluster: &Cluster, sites @ [_, copy]: Sites) -> bool {
    needs_copy(sites)
        || source::rebuilds_by_command(cluster) && copy.is_some_and(|site| site != Site::Inside)
}

fn doubt_in_status(after: &ClusterStatus, reads_copy: bool) -> Option<&'static str> {
    let has_later_data = after.problem_of(LATER_DATA).is_some_and(|it| it.status() == TRUE);
    why_restore_is_unproven(after)
        .or((reads_copy && !is_copied(after))
            .then_some("the second store (spec.backup.copy) is not up to date"))
        .or(has_later_data.then_some("the backups may hold newer data than this cluster"))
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

fn steps(findings: &[Finding], is_from_git: bool, sites: Sites) -> Vec<String> {
    let secrets = findings.iter().filter_map(Finding::secret);
    // A rebuild from Git gets the Secrets that its spec names from the secret manager.
    let (saved, own): (Vec<_>, Vec<_>) = secrets
        .partition(|it| if is_from_git { it.source == SecretSource::Backup } else { it.is_saved });
    let by_command = if is_from_git {
        "you must first run etcd-backup-sidecar export --secrets-only for these Secrets"
    } else {
        "etcd-backup-sidecar export brings back these Secrets"
    };
    let unless = if sites.contains(&Some(Site::Outside)) {
        ""
    } else {
        "if the bucket is outside this Kubernetes, "
    };
    let scope = if is_from_git { " from its live spec" } else { "" };
    let mut parts = vec![format!("{unless}the newest backup would rebuild this cluster{scope}")];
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
