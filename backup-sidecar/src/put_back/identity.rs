//! Whether the running etcd is the cluster that was backed up, or a restore of it.

use archive::choosing::moment::Moment;
use archive::formats::lineage::Verdict;
use archive::formats::manifest::{EtcdId, Manifest};
use archive_reader::{Backup, Code, Reader, RestorePlan, Scope, StoreSource, Target};

use crate::members::source::ReachableMember;
use crate::reading::opened::Opened;
use crate::terminal::output;

/// A snapshot file does not record the cluster's ID, so the member's ID stands in for it.
pub(super) fn has_same_id(plan: &RestorePlan, member: &ReachableMember) -> bool {
    let Manifest { cluster, members, .. } = &plan.manifest;
    match plan.manifest.file.valid() {
        Some(_) => members.iter().any(|it| it.id.0 == member.status.member_id.0),
        None => cluster.etcd_cluster_id.0 == member.status.cluster_id.0,
    }
}

/// Why the etcd may have nothing to do with the backup. A restored cluster has another ID, but its backups are stored
/// under the same name.
pub(super) async fn why_other_cluster(
    opened: &Opened,
    plan: &RestorePlan,
    member: &ReachableMember,
) -> anyhow::Result<Option<String>> {
    if has_same_id(plan, member) {
        return Ok(None);
    }
    let (url, cluster) = (&member.url, member.status.cluster_id.0);
    let Some(store) = opened.store.clone().filter(|_| !plan.manifest.is_from_file()) else {
        return Ok(Some(format!(
            "{url} is not among the members in the file: it has been replaced or restored, or is a different cluster"
        )));
    };
    let [now, then] = [EtcdId(cluster), plan.manifest.cluster.etcd_cluster_id].map(String::from);
    let archive = &plan.archive;
    let name = Scope::new(Some(archive.namespace()), Some(archive.cluster()), None);
    let mut all = Reader::new(StoreSource::new(store, "", name)).catalog().await?;
    // The data is from an ancestor, which may have another name.
    if !opened.reader.source().selects(archive) {
        all.backups.extend(opened.reader.catalog().await?.backups);
    }
    let is_known = all.backups.iter().any(|it| it.stored.etcd_cluster_id.as_ref() == Some(&now));
    Ok((!is_known).then(|| {
        format!("{url} is etcd cluster {now}, but the backup is from {then}: it has been restored, or is a different \
                 cluster")
    }))
}

/// If several histories cover the moment, reads only that of the running etcd, or the one that it was restored from.
/// Any failure leaves the choice to the plan, which warns of them.
pub(super) async fn prefer_own_history(
    opened: &mut Opened,
    target: Target,
    member: &ReachableMember,
) {
    let is_selected = target.backup.is_some() || matches!(target.moment, Some(Moment::Revision(_)));
    if !is_selected && let Some((uid, reader)) = own_history(opened, target, member).await {
        output::note(format!(
            "several etcd clusters have this name; reading the history of {} (--uid {uid})",
            member.url
        ));
        opened.reader = reader;
    }
}

async fn own_history(
    opened: &Opened,
    target: Target,
    member: &ReachableMember,
) -> Option<(String, Reader)> {
    let store = opened.store.clone()?;
    let inventory =
        opened.reader.inventory_of_backups().await.ok().filter(|it| it.archives.len() > 1)?;
    let cluster = String::from(EtcdId(member.status.cluster_id.0));
    let is_of_member = |one: &Backup| {
        one.stored.etcd_cluster_id.as_ref() == Some(&cluster)
            && one.stored.revision <= member.status.revision
    };
    let own = inventory.catalog.backups.iter().find(|one| is_of_member(one))?;
    // The user may well mean the data that this etcd lacks.
    if !inventory.unsettled(own).is_empty() {
        return None;
    }
    let (has_rival, is_usual_exact) = match opened.reader.plan(target).await {
        Ok(usual) => {
            let codes = usual.warning_codes();
            (
                codes.contains(&Code::SeveralHistories) || codes.contains(&Code::UnrelatedEtcd),
                usual.inexact.is_none(),
            )
        }
        Err(archive_reader::Error::NoBackup(_)) => (false, false),
        Err(_) => return None,
    };
    if !has_rival && (is_usual_exact || target.is_latest()) {
        return None;
    }
    let earlier = inventory.lineage(own).earlier.into_iter();
    let ancestors = earlier.filter(|it| it.verdict == Some(Verdict::Restored)).map(|it| it.uid);
    for uid in std::iter::once(own.archive.uid().to_owned()).chain(ancestors) {
        let scope =
            Scope::new(Some(own.archive.namespace()), Some(own.archive.cluster()), Some(&uid));
        let reader = opened.reader.narrowed(StoreSource::new(
            store.clone(),
            opened.reader.source().url(),
            scope,
        ));
        if reader.plan(target).await.is_ok_and(|plan| has_rival || plan.inexact.is_none()) {
            return Some((uid, reader));
        }
    }
    None
}
