//! Warns a running cluster that another one has written under its name. Pure.

use std::collections::BTreeMap;

use api::decisions::render::Draft;
use api::names::annotations::DECLINE_DATA;
use api::names::condition::LATER_DATA;
use api::names::reason::Reason;
use api::resources::Cluster;
use api::resources::status::Problem;
use api::sidecar_protocol::provenance::Data;
use kube::ResourceExt;

use crate::observe::backups::later_data::LaterData;
use crate::spec::{provenance, question};

/// Keeps the status small. The others are named once these are declined.
const MOST_NAMED: usize = 8;
const DECLINED: &str =
    "you have declined it, and the next backup records that; take one if this lasts";

/// Without an answer of the sidecar, the last problem stays.
pub(super) fn find(draft: &mut Draft, cluster: &Cluster, found: &LaterData) {
    let before = cluster.status.clone().unwrap_or_default();
    match (&found.other_data, before.problem(Reason::OtherData)) {
        (Some(data), _) if data.is_empty() => {}
        // One answer must also cover what only a rebuild by command would meet.
        (Some(data), _) => draft.add(other_data(
            cluster,
            found.obstacles(cluster).unwrap_or(data),
            Reason::OtherData,
        )),
        (None, Some(_)) if is_just_declined(cluster) => {
            draft.add([Problem::new(
                Reason::OtherData,
                format!("another cluster of this name has stored data; {DECLINED}"),
            )]);
        }
        (None, Some(_)) => draft.keep(&before, LATER_DATA),
        (None, None) => {}
    }
}

/// Names data that keeps a rebuild from restoring this cluster, and asks whether rebuilds may do without it.
pub fn other_data(cluster: &Cluster, found: &[Data], reason: Reason) -> Option<Problem> {
    let open = undeclined(cluster, found);
    let Some(problem) = open.first().map(problem) else {
        return Some(Problem::new(reason, format!("{}; {DECLINED}", problem(found.first()?))));
    };
    let message = format!(
        "{problem}: if this cluster is the real one, stop the other and run {}",
        question::command(cluster)
    );
    // The answer overwrites the annotation, so it must repeat the present entries.
    let mut highest = BTreeMap::new();
    for Data { uid, revision } in provenance::declined(cluster).into_iter().chain(open.clone()) {
        let known = highest.entry(uid).or_insert(revision);
        *known = revision.max(*known);
    }
    let entries: Vec<_> =
        highest.iter().map(|(uid, revision)| format!("{uid}:{revision}")).collect();
    let describe =
        |it: &Data| format!("the cluster with UID {} up to revision {}", it.uid, it.revision);
    let others: Vec<_> = open.iter().map(describe).collect();
    let decline = question::choice(
        DECLINE_DATA,
        entries.join(","),
        "from its next backup on, a rebuild restores this cluster without asking".into(),
        format!("in a rebuild, the writes of {}", others.join(" and of ")),
    );
    Some(Problem::new(reason, message).asking(Some(question::question(problem, vec![decline]))))
}

/// Whether the user has answered since the status was written, so that its messages are out of date.
pub fn is_just_declined(cluster: &Cluster) -> bool {
    question::published(cluster, DECLINE_DATA)
        .is_some_and(|it| it.is_answered(cluster.annotations()))
}

fn problem(Data { uid, revision }: &Data) -> String {
    format!(
        "another cluster of this name has stored data (UID {uid}, revision {revision}), so a rebuild may not \
         restore this one"
    )
}

fn undeclined(cluster: &Cluster, found: &[Data]) -> Vec<Data> {
    let declined = provenance::declined(cluster);
    let is_declined =
        |data: &Data| declined.iter().any(|it| it.uid == data.uid && it.revision >= data.revision);
    found.iter().filter(|data| !is_declined(data)).take(MOST_NAMED).cloned().collect()
}
