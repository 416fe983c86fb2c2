//! Warns a running cluster that another one has written under its name. Pure.

use std::collections::BTreeMap;

use api::names::annotations::DECLINE_DATA;
use api::names::condition::{LATER_DATA, reason};
use api::resources::Cluster;
use api::resources::status::{ClusterStatus, Question};
use api::sidecar_protocol::provenance::Data;
use kube::ResourceExt;

use crate::spec::{provenance, question};

/// Keeps the status small. The others are named once these are declined.
const MOST_NAMED: usize = 8;
const DECLINED: &str =
    "you have declined it, and the next backup records that; take one if this lasts";

/// The message of the condition and its question, if there is other data. Without an answer of the sidecar, the last
/// ones stay.
pub(super) fn report(
    cluster: &Cluster,
    found: Option<&[Data]>,
) -> Option<(String, Option<Question>)> {
    let Some(found) = found else {
        let mut conditions = cluster.status.as_ref()?.conditions.iter();
        let last =
            conditions.find(|it| it.type_ == LATER_DATA && it.reason == reason::OTHER_DATA)?;
        if is_just_declined(cluster) {
            return Some((
                format!("another cluster of this name has stored data; {DECLINED}"),
                None,
            ));
        }
        return Some((last.message.clone(), last_question(cluster, reason::OTHER_DATA)));
    };
    Some((
        other_data_message(cluster, found)?,
        decline_question(cluster, found, reason::OTHER_DATA),
    ))
}

/// Names data that keeps a rebuild from restoring this cluster, and the remedy. `None` if there is none.
pub fn other_data_message(cluster: &Cluster, found: &[Data]) -> Option<String> {
    let open = undeclined(cluster, found);
    let Some(first) = open.first() else {
        return Some(format!("{}; {DECLINED}", problem(found.first()?)));
    };
    let command = question::command(cluster);
    Some(format!(
        "{}: if this cluster is the real one, stop the other and run {command}",
        problem(first)
    ))
}

/// Asks whether rebuilds may do without this data. `None` if it is all declined.
pub fn decline_question(cluster: &Cluster, found: &[Data], reason: &str) -> Option<Question> {
    let open = undeclined(cluster, found);
    let problem = problem(open.first()?);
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
    Some(question::question(reason, problem, vec![decline]))
}

/// The question in the Cluster's status, for a condition with this reason that stays as it is.
pub fn last_question(cluster: &Cluster, reason: &str) -> Option<Question> {
    let mut last = question::published(cluster, DECLINE_DATA)?.clone();
    last.reason = reason.into();
    Some(last)
}

/// Whether the user has answered since the status was written, so that its messages are out of date.
pub fn is_just_declined(cluster: &Cluster) -> bool {
    question::published(cluster, DECLINE_DATA)
        .is_some_and(|it| it.is_answered(cluster.annotations()))
}

/// Adds a question from this module. Two conditions may ask it, and the second one covers all data of the first.
pub fn ask_to_decline(status: &mut ClusterStatus, asked: Option<Question>) {
    let Some(mut asked) = asked else { return };
    let questions = &mut status.records_mut().questions;
    match questions.iter_mut().find(|it| question::sets(it, DECLINE_DATA)) {
        Some(first) => {
            asked.reason.clone_from(&first.reason);
            *first = asked;
        }
        None => questions.push(asked),
    }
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
