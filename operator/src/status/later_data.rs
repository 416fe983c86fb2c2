//! The condition `LaterData`. Pure.
//!
//! A cluster that starts on a backup or on volumes gets it as Unknown before it first serves. It is removed
//! if nothing is later. Once True, it stays until the user restores that data or decides to do without it.
//!
//! A running cluster can get it again, with the reason `OtherData`.

mod other_data;
#[cfg(test)]
mod tests;

use api::decisions::restored_spec::{first_store, second_store};
use api::init_protocol::drill;
use api::names::annotations;
use api::names::condition::{LATER_DATA, reason, status};
use api::resources::status::{ClusterStatus, LaterRecord, Question};
use api::resources::{Cluster, EtcdRestore};
use api::sidecar_protocol::later_data::{Comparison, LaterArchive};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{Resource, ResourceExt};
use serde_json::json;

pub use self::other_data::{
    ask_to_decline, decline_question, is_just_declined, last_question, other_data_message,
};
use crate::k8s::events::ClusterEvent;
use crate::observe::backups::later_data::LaterData;
use crate::spec::origin::uid_in;
use crate::spec::{in_place, origin, question, source};
use crate::status::conditions::since;

const NOT_COMPARED: &str =
    "whether the backups hold newer data from a deleted Cluster of this name";
/// Keeps the message short if a name had many clusters.
const MOST_NAMED: usize = 3;

/// Status, reason and message.
type Finding = (&'static str, &'static str, String);

/// The condition for a cluster that has not served yet. Only a backup or volumes can turn out to be older than the stores.
pub fn of_new_cluster(cluster: &Cluster, now: Timestamp) -> Option<Condition> {
    let spec = &cluster.spec;
    let has_source = spec.restore.is_some()
        || spec.backup.is_some()
            && (source::choice(cluster).is_some() || origin::predecessor(cluster).is_some());
    let is_wanted = has_source && !origin::is_acknowledged(cluster);
    is_wanted.then(|| condition(cluster, not_compared(None), now))
}

/// This status with the condition, and with its question added. `revision` is that of the members, if they have a quorum.
#[must_use]
pub fn with_later_data(
    mut after: ClusterStatus,
    cluster: &Cluster,
    has_served: bool,
    revision: Option<i64>,
    found: &LaterData,
    now: Timestamp,
) -> ClusterStatus {
    let mut named = after.records_mut().later_data.take();
    let Some(open) = origin::open_condition(cluster) else {
        if !has_served && !after.served {
            after.conditions.extend(of_new_cluster(cluster, now));
        } else if let Some((message, asked)) =
            other_data::report(cluster, found.other_data.as_deref())
        {
            ask_to_decline(&mut after, asked);
            after.conditions.push(condition(
                cluster,
                (status::TRUE, reason::OTHER_DATA, message),
                now,
            ));
        }
        return after;
    };
    if origin::predecessor(cluster).is_some() && after.last_restore.is_none() {
        // Only the first revision shows how old the volumes are, since clients soon add more.
        after.highest_revision = after.highest_revision.or(revision);
    }
    if named.as_ref().is_some_and(|named| is_restored(cluster, named)) {
        return after;
    }
    let unchanged = Condition { observed_generation: cluster.metadata.generation, ..open.clone() };
    let is_reported = open.status == status::TRUE;
    let mut asked = None;
    let new = match &found.stores {
        None => Some(unchanged),
        Some(_) if is_reported && found.origin.is_none() => Some(unchanged),
        Some(stores) => match finding(cluster, found, stores.as_ref()) {
            Some(finding) if finding.0 == status::TRUE => {
                let later = stores.as_ref().map_or_default(|it| undeclined(cluster, it));
                named = later.first().map(record);
                let records: Vec<_> = later.iter().take(MOST_NAMED).map(record).collect();
                asked = Some(ignore_question(cluster, finding.1, &records));
                Some(condition(cluster, finding, now))
            }
            _ if is_reported => Some(unchanged),
            finding => finding.map(|finding| condition(cluster, finding, now)),
        },
    };
    if let Some(reported) = new.as_ref().filter(|it| it.status == status::TRUE) {
        let last = || question::published(cluster, annotations::IGNORE_LATER_DATA).cloned();
        // An earlier release has reported the data without a question.
        let from_record = || ignore_question(cluster, &reported.reason, named.as_slice());
        after.records_mut().questions.push(asked.or_else(last).unwrap_or_else(from_record));
    }
    after.conditions.extend(new);
    after.records_mut().later_data = named;
    after
}

/// The Event for later data that was just found.
pub fn event(before: &ClusterStatus, after: &ClusterStatus) -> Option<ClusterEvent> {
    let is_true = |it: &&Condition| it.type_ == LATER_DATA && it.status == status::TRUE;
    let note = after.conditions.iter().find(is_true)?.message.clone();
    let is_new = !before.conditions.iter().any(|it| is_true(&it));
    is_new.then_some(ClusterEvent { warning: true, reason: LATER_DATA, note, pod: None })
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
) -> Option<Finding> {
    // A cluster starts empty only beside empty stores, or after an answer.
    if found.origin.as_ref().is_some_and(|it| it.backup.is_none() && it.cluster_uid.is_none()) {
        return None;
    }
    let stores = match stores {
        Ok(stores) => stores,
        Err(why) => return Some(not_compared(Some(why))),
    };
    if let Some(message) = in_stores(cluster, found, &undeclined(cluster, stores)) {
        return Some((status::TRUE, reason::LATER_BACKUPS, message));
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

fn in_stores(cluster: &Cluster, found: &LaterData, later: &[LaterArchive]) -> Option<String> {
    let newest = later.first()?;
    let start = match &found.origin {
        None => "this cluster may lack data".to_owned(),
        Some(origin) if origin.backup.is_some() => {
            format!("this cluster was restored to revision {}", origin.revision)
        }
        Some(origin) => format!("this cluster took over volumes at revision {}", origin.revision),
    };
    let describe = |it: &LaterArchive| {
        let store = if it.store == drill::COPY { "the copy" } else { "the store" };
        format!("(UID {}, revision {}, in {store})", it.cluster_uid, it.revision)
    };
    let name = cluster.name_any();
    let mut parts = vec![format!(
        "{start}, but the backups hold newer data from a previous Cluster {name} {}",
        describe(newest)
    )];
    let command = restore_command(cluster, newest);
    parts.push(format!("to restore it, after a backup of the present data: `{command}`"));
    parts.push(how_to_ignore(cluster));
    parts.extend(newest.obstacle.iter().map(|why| format!("it cannot be read as it is: {why}")));
    let others = later.iter().take(MOST_NAMED).skip(1);
    parts.extend(
        others.map(|it| format!("there is also newer data from another one {}", describe(it))),
    );
    Some(parts.join("; "))
}

/// Creates an `EtcdRestore` of the archive's newest data, with its change log.
fn restore_command(cluster: &Cluster, later: &LaterArchive) -> String {
    let name = cluster.name_any();
    let policy = cluster.spec.backup.clone().unwrap_or_default();
    let copy = second_store(&name, &policy).filter(|_| later.store == drill::COPY);
    let mut location = copy.unwrap_or_else(|| first_store(&name, &policy));
    location.uid = Some(later.cluster_uid.clone());
    let request = json!({
        "apiVersion": EtcdRestore::api_version(&()),
        "kind": EtcdRestore::kind(&()),
        "metadata": {"generateName": format!("{name}-later-")},
        "spec": {"clusterName": name, "clusterUid": cluster.uid(), "location": location},
    });
    let request = request.to_string();
    // Only a NUL cannot be quoted, and JSON escapes it.
    let request = shlex::try_quote(&request).unwrap_or_default();
    format!("echo {request} | kubectl -n {} create -f -", cluster.namespace().unwrap_or_default())
}

fn how_to_ignore(cluster: &Cluster) -> String {
    format!("to keep the present data, run {}", question::command(cluster))
}

/// Asks whether the cluster does without the `stored` data.
fn ignore_question(cluster: &Cluster, reason: &str, stored: &[LaterRecord]) -> Question {
    let in_stores = stored.iter().map(|it| {
        format!(
            "the stored writes of the cluster with UID {} up to revision {}",
            it.cluster_uid, it.revision
        )
    });
    let mut lost: Vec<_> = in_stores.collect();
    if lost.is_empty() {
        lost.push("the later data that the condition LaterData names".into());
    }
    let ignore = question::choice(
        annotations::IGNORE_LATER_DATA,
        cluster.uid().unwrap_or_default(),
        "this cluster keeps its present data, and the warning ends".into(),
        lost.join("; "),
    );
    let problem = format!(
        "a previous Cluster {} may have left newer data than this one has; the condition LaterData says how to get \
         it back",
        cluster.name_any()
    );
    question::question(reason, problem, vec![ignore])
}

fn not_compared(why: Option<&str>) -> Finding {
    let message = why.map_or_else(
        || format!("checking {NOT_COMPARED}"),
        |why| format!("cannot check {NOT_COMPARED}: {why}"),
    );
    (status::UNKNOWN, reason::NOT_COMPARED, message)
}

fn condition(cluster: &Cluster, (status, reason, message): Finding, now: Timestamp) -> Condition {
    let before = cluster.status.as_ref().map_or(&[][..], |status| &status.conditions);
    Condition {
        type_: LATER_DATA.into(),
        status: status.into(),
        reason: reason.into(),
        message,
        observed_generation: cluster.metadata.generation,
        last_transition_time: since(LATER_DATA, status, before, now),
    }
}
