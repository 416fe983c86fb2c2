//! The condition `LaterData`. Pure.
//!
//! A cluster that starts on a backup or on volumes gets it as Unknown before it first serves. It is removed
//! if nothing is later. Once True, it stays until the user restores that data or decides to do without it.
//!
//! A running cluster can get it again, with the reason `OtherData`.

mod other_data;
#[cfg(test)]
mod tests;

use api::decisions::render::Draft;
use api::init_protocol::drill;
use api::names::annotations;
use api::names::condition::LATER_DATA;
use api::names::reason::Reason;
use api::resources::Cluster;
use api::resources::status::{LaterRecord, Problem, Question};
use api::sidecar_protocol::later_data::{Comparison, LaterArchive};
use kube::ResourceExt;

pub use self::other_data::{is_just_declined, other_data};
use crate::observe::backups::later_data::LaterData;
use crate::spec::origin::uid_in;
use crate::spec::{in_place, origin, question, source};

const NOT_COMPARED: &str =
    "whether the backups hold newer data from a deleted Cluster of this name";
/// Keeps the message short if a name had many clusters.
const MOST_NAMED: usize = 3;

/// Adds the problem, if there is one. `revision` is that of the members, if they have a quorum.
pub fn find(
    draft: &mut Draft,
    cluster: &Cluster,
    has_served: bool,
    revision: Option<i64>,
    found: &LaterData,
) {
    let (after, before) = (&mut draft.status, &cluster.status.clone().unwrap_or_default());
    let mut named = after.records_mut().later_data.take();
    let is_new = !has_served && !after.served;
    if !origin::is_comparing(cluster) && !is_new {
        after.records_mut().is_comparing = false;
        return other_data::find(draft, cluster, found);
    }
    if origin::is_comparing(cluster)
        && origin::predecessor(cluster).is_some()
        && after.last_restore.is_none()
    {
        // Only the first revision shows how old the volumes are, since clients soon add more.
        after.highest_revision = after.highest_revision.or(revision);
    }
    let reported = before.problem(Reason::LaterBackups);
    let stores = found.stores.as_ref().filter(|_| reported.is_none() || found.origin.is_some());
    let new = stores.and_then(|stores| finding(cluster, found, stores.as_ref()));
    let problem = match (new, reported) {
        _ if !origin::is_comparing(cluster) => {
            source::needs_comparison(cluster).then(|| not_compared(None))
        }
        _ if named.as_ref().is_some_and(|named| is_restored(cluster, named)) => None,
        (Some(later), _) if later.reason == Reason::LaterBackups => {
            let archives =
                stores.and_then(|it| it.as_ref().ok()).map_or_default(|it| undeclined(cluster, it));
            named = archives.first().map(record);
            Some(later)
        }
        (_, Some(reported)) => {
            let asked = question::published(cluster, annotations::IGNORE_LATER_DATA).cloned();
            // An earlier release has reported the data without a question.
            let asked = asked.unwrap_or_else(|| {
                let lost = named.as_ref().map_or("a previous Cluster".into(), |it| {
                    question::earlier_data(&it.cluster_uid, it.revision.unsigned_abs(), None)
                });
                ignore_question(cluster, &[format!("the stored writes of {lost}")])
            });
            Some(Problem::new(reported.reason, &reported.message).asking(Some(asked)))
        }
        (new, None) if stores.is_some() => new,
        _ => Some(
            before
                .problem_of(LATER_DATA)
                .map_or_else(|| not_compared(None), |it| Problem::new(it.reason, &it.message)),
        ),
    };
    let records = after.records_mut();
    (records.is_comparing, records.later_data) =
        (problem.is_some(), named.filter(|_| problem.is_some()));
    draft.add(problem);
}

/// Whether the user has restored all of the data that the condition names first.
fn is_restored(cluster: &Cluster, named: &LaterRecord) -> bool {
    let Some(row) = in_place::last_succeeded(cluster) else { return false };
    uid_in(&row.selected.backup.location).as_ref() == Some(&named.cluster_uid)
        && row.selected.revision >= named.revision
}

fn record(later: &LaterArchive) -> LaterRecord {
    let mut record = LaterRecord::default();
    record.cluster_uid.clone_from(&later.cluster_uid);
    record.revision = i64::try_from(later.revision).unwrap_or(i64::MAX);
    record
}

/// `None` if nothing is later.
fn finding(
    cluster: &Cluster,
    found: &LaterData,
    stores: Result<&Comparison, &String>,
) -> Option<Problem> {
    // A cluster starts empty only beside empty stores, or after an answer.
    if found.origin.as_ref().is_some_and(|it| it.backup.is_none() && it.cluster_uid.is_none()) {
        return None;
    }
    let stores = match stores {
        Ok(stores) => stores,
        Err(why) => return Some(not_compared(Some(why))),
    };
    if let Some(later) = in_stores(cluster, found, &undeclined(cluster, stores)) {
        return Some(later);
    }
    let why = stores.unlisted.as_ref()?;
    Some(not_compared(Some(&format!("the copy cannot be listed: {why}"))))
}

/// With `restore-from`, the user has already chosen against the other clusters.
fn undeclined(cluster: &Cluster, stores: &Comparison) -> Vec<LaterArchive> {
    let chosen = source::choice(cluster).and_then(|choice| choice.split('/').next());
    let is_open = |later: &&LaterArchive| chosen.is_none_or(|uid| uid == later.cluster_uid);
    stores.later.iter().filter(is_open).cloned().collect()
}

fn in_stores(cluster: &Cluster, found: &LaterData, later: &[LaterArchive]) -> Option<Problem> {
    let newest = later.first()?;
    let start = match &found.origin {
        None => "this cluster may lack data".to_owned(),
        Some(origin) if origin.backup.is_some() => {
            format!("this cluster was restored to revision {}", origin.revision)
        }
        Some(origin) => format!("this cluster took over volumes at revision {}", origin.revision),
    };
    let (name, namespace) = (cluster.name_any(), cluster.namespace().unwrap_or_default());
    let remedy = newest.obstacle.as_ref().map_or_else(
        || {
            let from = if newest.store == drill::COPY { " --from-copy" } else { "" };
            format!(
                "restore it with `kubectl etcd restore {name} -n {namespace} --uid {}{from}`",
                newest.cluster_uid
            )
        },
        |why| format!("it cannot be read as it is: {why}"),
    );
    let message = format!(
        "{start}, but the backups hold newer data from a previous Cluster {name} (UID {}, revision {}): {remedy}; to keep \
         the present data, run {}",
        newest.cluster_uid,
        newest.revision,
        question::command(cluster)
    );
    let describe = |it: &LaterArchive| {
        format!(
            "the stored writes of {}",
            question::earlier_data(&it.cluster_uid, it.revision, it.last_backup.as_ref())
        )
    };
    let lost: Vec<_> = later.iter().take(MOST_NAMED).map(describe).collect();
    Some(Problem::new(Reason::LaterBackups, message).asking(Some(ignore_question(cluster, &lost))))
}

/// Asks whether the cluster does without the `lost` data.
fn ignore_question(cluster: &Cluster, lost: &[String]) -> Question {
    let ignore = question::choice(
        annotations::IGNORE_LATER_DATA,
        cluster.uid().unwrap_or_default(),
        "this cluster keeps its present data, and the warning ends".into(),
        lost.join("; "),
    );
    let problem = format!(
        "a previous Cluster {} may have left newer data than this one has; `kubectl etcd status` says how to get it back",
        cluster.name_any()
    );
    question::question(problem, vec![ignore])
}

fn not_compared(why: Option<&str>) -> Problem {
    let message = why.map_or_else(
        || format!("checking {NOT_COMPARED}"),
        |why| format!("cannot check {NOT_COMPARED}: {why}"),
    );
    Problem::new(Reason::NotCompared, message)
}
