//! Selects the backup that is restored. Pure.

use std::collections::BTreeSet;

use api::sidecar::{RestorePoint, StoredBackup};
use api::v1beta1::LastRestoreStatus;
use jiff::SignedDuration;
use planner::BackupRef;

use crate::apply::restore_source::namesakes;
use crate::observe::backups::reference;
#[cfg(test)]
use crate::sidecar::pins::uid_in;
use crate::spec::restore::{BackupQuery, BackupTarget};

/// How far the last time in a change log may be before a time at which its cluster existed.
const LOG_GAP: SignedDuration = SignedDuration::from_mins(2);

/// The result of a selection.
#[derive(Clone, Debug, PartialEq)]
pub enum BackupSelection {
    /// A backup was found.
    One {
        /// The backup.
        backup: Box<BackupRef>,
        /// The ID of the backup before it, which a message names if this one is refused.
        before: Option<String>,
        /// Which backup it is, and how far it is from the target.
        message: String,
        /// The highest revision in any backup of any cluster of the name.
        highest: i64,
        /// The last revision that is restored, if it is not that of the backup and of the change log after it.
        revision: Option<i64>,
    },
    /// No backup was found, and what there is instead.
    None(String),
}

/// Selects from a list, newest first. Only the backups of one cluster count: revisions of different clusters cannot be
/// compared.
pub fn choose(query: &BackupQuery, all: &[StoredBackup]) -> BackupSelection {
    let uid = match namesakes::meant(query, all) {
        Ok(uid) => uid,
        Err(why) => return BackupSelection::None(why),
    };
    let is_meant = |backup: &&StoredBackup| {
        Some(backup.cluster_uid.as_str()) == uid
            && query.id.as_ref().is_none_or(|id| backup.id == *id)
    };
    let meant: Vec<&StoredBackup> = all.iter().filter(is_meant).collect();
    if meant.is_empty() {
        return none(query, &meant);
    }
    if let (BackupTarget::Time(time), Some(uid)) = (query.target, uid)
        && let Some(why) = namesakes::unknown_at(query, uid, time, all)
    {
        return BackupSelection::None(why);
    }
    let mut fit = meant.iter().filter(|backup| is_at_or_before(backup, query.target));
    let Some(chosen) = fit.next().copied() else { return too_early(query, &meant) };
    let before = fit.find(|backup| backup.damaged.is_none()).map(|backup| backup.id.clone());
    if let Some(why) = &chosen.damaged {
        return damaged(query, chosen, why, before);
    }
    BackupSelection::One {
        backup: Box::new(reference(chosen)),
        before,
        message: message(query, chosen, all),
        highest: highest(all),
        // One that was named, or is from before the moment, is taken as it is.
        revision: (query.id.is_some() || query.target != BackupTarget::Latest)
            .then_some(chosen.revision),
    }
}

/// The backup that leads to the moment that is asked for, or to the last one before it. None if it is not in the list.
pub fn exact(
    query: &BackupQuery,
    point: &RestorePoint,
    all: &[StoredBackup],
) -> Option<BackupSelection> {
    let is_it = |it: &&StoredBackup| it.id == point.backup && it.cluster_uid == point.cluster_uid;
    let chosen = all.iter().find(is_it)?;
    // A change log that reaches the time shows that its cluster existed then.
    if let BackupTarget::Time(time) = query.target
        && point.time.is_none_or(|logged| time.duration_since(logged) > LOG_GAP)
        && let Some(why) = namesakes::unknown_at(query, &point.cluster_uid, time, all)
    {
        return Some(BackupSelection::None(why));
    }
    let before = match query.target {
        BackupTarget::Revision(wanted) if wanted != point.revision => {
            let missing = wanted.saturating_sub(point.revision);
            format!(", {missing} revisions before the requested revision {wanted}")
        }
        BackupTarget::Time(wanted) => match point.time {
            Some(time) => format!(", the last one at {time}, for {wanted}"),
            None => format!(", the last one at {wanted}"),
        },
        BackupTarget::Revision(_) | BackupTarget::Latest => String::new(),
    };
    Some(BackupSelection::One {
        backup: Box::new(reference(chosen)),
        before: None,
        message: format!(
            "revision {}{before}, from backup {} of {}{}",
            point.revision,
            chosen.id,
            description(query),
            others(query, chosen, all)
        ),
        highest: highest(all),
        revision: Some(point.revision),
    })
}

/// The highest revision that any cluster of the name has used. Clients know only the name, so an earlier restore under
/// the same name counts, too.
fn highest(all: &[StoredBackup]) -> i64 {
    all.iter().map(|backup| backup.revision).max().unwrap_or_default()
}

/// The selected backup is damaged. Only the user decides to restore an older one.
fn damaged(
    query: &BackupQuery,
    chosen: &StoredBackup,
    why: &str,
    before: Option<String>,
) -> BackupSelection {
    let Some(before) = before else { return none(query, &[chosen]) };
    BackupSelection::None(format!(
        "the selected backup {} (revision {}, finished at {}) of {} is damaged: {why}; the operator does not fall \
         back to an older one; to use the one before it, {before}, set that in spec.restore",
        chosen.id,
        chosen.revision,
        chosen.finish_time,
        description(query)
    ))
}

/// The backup that a cluster started from, even if there are newer ones: the cluster never had their data.
/// `revision` is the last one that is restored.
pub fn same(
    query: &BackupQuery,
    origin: &LastRestoreStatus,
    revision: i64,
    all: &[StoredBackup],
) -> BackupSelection {
    let pinned = &origin.backup;
    let is_it = |backup: &&StoredBackup| {
        backup.id == pinned.id && backup.manifest_digest == pinned.manifest_digest
    };
    let found = all.iter().find(is_it);
    let Some(backup) = found.filter(|backup| backup.damaged.is_none()) else {
        let damage = found.and_then(|backup| backup.damaged.as_deref());
        let why = damage.unwrap_or("it no longer exists");
        return BackupSelection::None(format!("of {}: {why}", description(query)));
    };
    let (id, last, time) = (&backup.id, backup.revision, backup.finish_time);
    let missing = origin.up_to.filter(|up_to| *up_to > revision).map_or_else(String::new, |up_to| {
        format!("; the changes up to revision {up_to} are missing, since the change log no longer has them")
    });
    BackupSelection::One {
        backup: Box::new(reference(backup)),
        before: None,
        message: format!(
            "backup {id} (revision {last}, finished at {time}) of {}, from which this cluster was created: it has not \
             stored a backup of its own yet{missing}",
            description(query)
        ),
        highest: highest(all),
        revision: Some(revision),
    }
}

fn is_at_or_before(backup: &StoredBackup, target: BackupTarget) -> bool {
    match target {
        BackupTarget::Latest => true,
        BackupTarget::Revision(revision) => backup.revision <= revision,
        BackupTarget::Time(time) => backup.finish_time <= time,
    }
}

/// What the query asks for.
fn description(query: &BackupQuery) -> String {
    let mut words = format!("{}/{}", query.namespace, query.cluster);
    if let Some(uid) = &query.uid {
        words = format!("{words} (UID {uid})");
    }
    let place = match &query.claim {
        Some(claim) => format!("the volume of PersistentVolumeClaim {claim}"),
        None => query.place.store.clone(),
    };
    format!("{words} in {place}")
}

fn none(query: &BackupQuery, damaged: &[&StoredBackup]) -> BackupSelection {
    let place = description(query);
    let what = query.id.as_ref().map_or("backup".to_owned(), |id| format!("backup {id}"));
    BackupSelection::None(match damaged.first() {
        Some(first) => format!(
            "every {what} of {place} is damaged; the newest, {}: {}",
            first.id,
            first.damaged.as_deref().unwrap_or_default()
        ),
        None => format!("there is no {what} of {place}: check the names and the location"),
    })
}

fn too_early(query: &BackupQuery, meant: &[&StoredBackup]) -> BackupSelection {
    let oldest = meant.last().map_or_else(String::new, |oldest| {
        format!(
            "; the oldest is {} (revision {}, finished at {})",
            oldest.id, oldest.revision, oldest.finish_time
        )
    });
    let target = match query.target {
        BackupTarget::Latest => "at all".to_owned(),
        BackupTarget::Revision(revision) => format!("at or before revision {revision}"),
        BackupTarget::Time(time) => format!("that had finished by {time}"),
    };
    BackupSelection::None(format!("there is no backup of {} {target}{oldest}", description(query)))
}

fn message(query: &BackupQuery, chosen: &StoredBackup, all: &[StoredBackup]) -> String {
    let mut words = format!(
        "backup {} (revision {}, finished at {}) of {}",
        chosen.id,
        chosen.revision,
        chosen.finish_time,
        description(query)
    );
    words = match query.target {
        BackupTarget::Latest => words,
        BackupTarget::Revision(revision) => {
            let before = revision.saturating_sub(chosen.revision);
            format!("{words}, {before} revisions before the requested revision {revision}")
        }
        BackupTarget::Time(time) => {
            let before = time.duration_since(chosen.finish_time);
            format!("{words}, {before:#} before the requested time {time}")
        }
    };
    format!("{words}{}", others(query, chosen, all))
}

/// Names the other clusters of the name, unless the user has chosen one.
fn others(query: &BackupQuery, chosen: &StoredBackup, all: &[StoredBackup]) -> String {
    let uids = all.iter().map(|backup| backup.cluster_uid.as_str());
    let others: BTreeSet<&str> = uids.filter(|uid| *uid != chosen.cluster_uid).collect();
    if others.is_empty() || query.uid.is_some() || query.id.is_some() {
        return String::new();
    }
    format!(
        "; from the cluster with UID {}: for another cluster of this name, set its uid in spec.restore.location ({})",
        chosen.cluster_uid,
        Vec::from_iter(others).join(", ")
    )
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::spec::backup::{Credentials, ValidatedBackup};
    use crate::spec::store_access::StoreAccess;

    fn query(target: BackupTarget) -> BackupQuery {
        BackupQuery {
            namespace: "shop".into(),
            cluster: "orders".into(),
            uid: None,
            id: None,
            target,
            place: ValidatedBackup {
                key: None,
                copy: None,
                policy: serde_json::from_value(json!({})).unwrap(),
                store: "s3://b".into(),
                credentials: Credentials::None,
                ca: None,
                access: StoreAccess::default(),
                volume: None,
            },
            claim: None,
            copied: None,
        }
    }

    fn stored(uid: &str, id: &str, revision: i64, minute: u32, more: &Value) -> StoredBackup {
        let mut backup = json!({
            "id": id, "clusterUid": uid, "reason": "scheduled", "etcdVersion": "3.6.16",
            "revision": revision, "compactRevision": 0, "rawSize": 9, "storedSize": 9,
            "manifestDigest": "ab", "startTime": "2026-11-24T02:00:00Z",
            "finishTime": format!("2026-11-24T03:{minute:02}:00Z"),
            "location": format!("s3://b/v1/shop/orders/{uid}/snapshots/{id}"),
        });
        backup.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        serde_json::from_value(backup).unwrap()
    }

    fn all() -> Vec<StoredBackup> {
        vec![
            stored("new", "c", 30, 30, &json!({})),
            stored("new", "b", 20, 20, &json!({})),
            stored("new", "a", 10, 10, &json!({})),
            stored("old", "x", 4, 5, &json!({})),
        ]
    }

    /// A cluster, and one that was restored from it under the same name at 03:20.
    fn restored_once() -> Vec<StoredBackup> {
        let started = |minute: u32, compacted: i64| json!({"startTime": format!("2026-11-24T03:{minute:02}:00Z"), "compactRevision": compacted});
        vec![
            stored("second", "n", 1_000_000_950, 30, &started(30, 1_000_000_900)),
            stored("second", "m", 1_000_000_900, 20, &started(20, 1_000_000_900)),
            stored("first", "b", 900, 15, &started(15, 0)),
            stored("first", "a", 500, 5, &started(5, 0)),
        ]
    }

    #[test]
    fn a_target_means_the_cluster_of_the_name_that_existed_then() {
        let at = |minute: u32| {
            let time = format!("2026-11-24T03:{minute:02}:30Z").parse().unwrap();
            chosen(&query(BackupTarget::Time(time)), &restored_once()).0
        };
        assert_eq!([at(10), at(25), at(40)], ["a", "m", "n"]);
        let to = |revision| chosen(&query(BackupTarget::Revision(revision)), &restored_once()).0;
        assert_eq!([to(600), to(950), to(1_000_000_920), to(2_000_000_000)], ["a", "b", "m", "n"]);
        assert_eq!(chosen(&query(BackupTarget::Latest), &restored_once()).0, "n");
    }

    /// The later cluster may have existed then, and may have lost its older backups to retention.
    #[test]
    fn a_time_between_two_clusters_needs_a_uid_or_a_change_log_of_that_time() {
        let at = |text: &str| format!("2026-11-24T03:{text}Z").parse::<jiff::Timestamp>().unwrap();
        let (between, all) = (query(BackupTarget::Time(at("19:00"))), restored_once());
        let BackupSelection::None(why) = choose(&between, &all) else { panic!() };
        assert!(why.contains("UID first") && why.contains("UID second"), "{why}");
        assert_eq!(
            chosen(&BackupQuery { uid: Some("first".into()), ..between.clone() }, &all).0,
            "b"
        );
        let is_restored = |logged: &str| {
            let (backup, cluster_uid) = ("b".into(), "first".into());
            let point = RestorePoint { backup, cluster_uid, revision: 950, time: Some(at(logged)) };
            matches!(exact(&between, &point, &all), Some(BackupSelection::One { .. }))
        };
        assert!(is_restored("18:59") && !is_restored("15:01"));
    }

    #[test]
    fn a_cluster_that_started_empty_is_not_preferred_to_the_one_before_it() {
        let all =
            [stored("empty", "e", 3, 30, &json!({})), stored("full", "f", 900, 5, &json!({}))];
        let BackupSelection::None(why) = choose(&query(BackupTarget::Latest), &all) else {
            panic!()
        };
        for part in ["UID empty, revision 3", "UID full, revision 900", "uid: UID"] {
            assert!(why.contains(part), "{why}");
        }
        for (uid, id) in [("empty", "e"), ("full", "f")] {
            let named = BackupQuery { uid: Some(uid.into()), ..query(BackupTarget::Latest) };
            assert_eq!(chosen(&named, &all).0, id);
        }
        assert_eq!(chosen(&query(BackupTarget::Revision(950)), &all).0, "f");
        // The earlier cluster has its data in the change log.
        let all = [stored("empty", "e", 1, 30, &json!({})), stored("full", "f", 1, 5, &json!({}))];
        assert!(matches!(choose(&query(BackupTarget::Latest), &all), BackupSelection::None(_)));
    }

    fn chosen(query: &BackupQuery, all: &[StoredBackup]) -> (String, Option<String>, String) {
        let BackupSelection::One { backup, before, message, .. } = choose(query, all) else {
            panic!()
        };
        (backup.id, before, message)
    }

    #[test]
    fn the_newest_backup_of_all_clusters_of_the_name_is_selected_and_the_others_are_named() {
        let (id, before, message) = chosen(&query(BackupTarget::Latest), &all());
        assert_eq!((id.as_str(), before.as_deref()), ("c", Some("b")));
        assert!(message.contains("UID new") && message.contains("(old)"), "{message}");
        let (id, before, message) =
            chosen(&BackupQuery { uid: Some("old".into()), ..query(BackupTarget::Latest) }, &all());
        assert_eq!((id.as_str(), before), ("x", None));
        assert!(!message.contains("another cluster of this name"), "{message}");
    }

    #[test]
    fn a_target_selects_the_last_backup_at_or_before_it_and_the_message_says_how_far_that_is() {
        let (id, _, message) = chosen(&query(BackupTarget::Revision(29)), &all());
        assert_eq!(id, "b");
        assert!(message.contains("9 revisions before the requested revision 29"), "{message}");
        assert_eq!(chosen(&query(BackupTarget::Revision(30)), &all()).0, "c");
        let time = "2026-11-24T03:19:59Z".parse().unwrap();
        let (id, _, message) = chosen(&query(BackupTarget::Time(time)), &all());
        assert_eq!(id, "a");
        assert!(message.contains("9m 59s before"), "{message}");
    }

    #[test]
    fn the_highest_revision_may_be_beyond_the_selected_backup() {
        let highest = |query: &BackupQuery, all: &[StoredBackup]| {
            let BackupSelection::One { highest, .. } = choose(query, all) else { panic!() };
            highest
        };
        let new = &all()[..3];
        assert_eq!(highest(&query(BackupTarget::Revision(15)), new), 30);
        // Restored from "a" before under the same name, and now once more.
        let mut all = new.to_vec();
        all.insert(0, stored("between", "m", 1_000_000_050, 40, &json!({})));
        let again = BackupQuery { uid: Some("new".into()), ..query(BackupTarget::Revision(15)) };
        assert_eq!(highest(&again, &all), 1_000_000_050);
    }

    #[test]
    fn a_message_about_a_missing_backup_says_what_there_is() {
        let BackupSelection::None(why) = choose(&query(BackupTarget::Revision(9)), &all()) else {
            panic!()
        };
        assert!(why.contains("before revision 9") && why.contains("the oldest is a"), "{why}");
        let BackupSelection::None(why) = choose(&query(BackupTarget::Latest), &[]) else {
            panic!()
        };
        assert!(why.contains("shop/orders in s3://b"), "{why}");
    }

    #[test]
    fn the_first_of_the_list_is_the_newest_whatever_its_time() {
        let mut all = all();
        all.insert(2, stored("new", "ahead", 15, 59, &json!({})));
        let (id, before, _) = chosen(&query(BackupTarget::Latest), &all);
        assert_eq!((id.as_str(), before.as_deref()), ("c", Some("b")));
    }

    #[test]
    fn a_selected_backup_that_is_damaged_is_not_replaced_by_an_older_one() {
        let damaged = json!({"damaged": "read back and found damaged"});
        let mut all = all();
        all.insert(0, stored("new", "d", 40, 40, &damaged));
        let BackupSelection::None(why) = choose(&query(BackupTarget::Latest), &all) else {
            panic!()
        };
        for part in ["backup d (revision 40", "read back and found", "the one before it, c,"] {
            assert!(why.contains(part), "{why}");
        }
        assert_eq!(chosen(&query(BackupTarget::Revision(39)), &all).0, "c", "it is not asked for");
        let named = BackupQuery { id: Some("c".into()), ..query(BackupTarget::Latest) };
        assert_eq!(chosen(&named, &all).0, "c");
        // Nor by one of an earlier cluster.
        let earlier =
            [stored("new", "d", 40, 40, &damaged), stored("old", "x", 900, 5, &json!({}))];
        assert!(matches!(choose(&query(BackupTarget::Latest), &earlier), BackupSelection::None(_)));
        let only = [stored("new", "d", 40, 40, &damaged)];
        let BackupSelection::None(why) = choose(&query(BackupTarget::Latest), &only) else {
            panic!()
        };
        assert!(why.contains("is damaged; the newest, d: read back"), "{why}");
    }

    #[test]
    fn the_backup_that_a_cluster_started_from_is_found_again_and_no_newer_one_is_selected() {
        let origin = |id: &str, digest: &str| -> LastRestoreStatus {
            let backup = json!({
                "id": id, "manifestDigest": digest, "location": "s3://b", "revision": 20,
                "finishTime": "2026-11-24T03:20:00Z",
            });
            serde_json::from_value(json!({
                "cause": "Manual", "backup": backup, "revision": 20, "upTo": 17,
                "time": "2026-11-24T04:00:00Z",
            }))
            .unwrap()
        };
        let with_earlier = [all(), vec![stored("older", "w", 900, 1, &json!({}))]].concat();
        let BackupSelection::One { backup, before, message, highest, revision } =
            same(&query(BackupTarget::Latest), &origin("b", "ab"), 17, &with_earlier)
        else {
            panic!()
        };
        assert_eq!(
            (backup.id.as_str(), before, highest),
            ("b", None, 900),
            "an earlier cluster has used them"
        );
        assert_eq!(revision, Some(17), "it goes back to just the same data");
        assert!(message.ends_with("a backup of its own yet"), "{message}");
        let logged = LastRestoreStatus { up_to: Some(25), ..origin("b", "ab") };
        assert!(matches!(
            same(&query(BackupTarget::Latest), &logged, 20, &all()),
            BackupSelection::One { message, .. } if message.contains("up to revision 25 are missing")
        ));
        for gone in [origin("z", "ab"), origin("b", "cd")] {
            let choice = same(&query(BackupTarget::Latest), &gone, 17, &all());
            assert!(
                matches!(choice, BackupSelection::None(why) if why.contains("no longer exists"))
            );
        }
        let damaged = [stored("new", "b", 20, 20, &json!({"damaged": "page 7 is damaged"}))];
        let choice = same(&query(BackupTarget::Latest), &origin("b", "ab"), 17, &damaged);
        assert!(matches!(choice, BackupSelection::None(why) if why.contains("page 7")));
    }

    #[test]
    fn the_uid_is_read_from_the_location() {
        let on_volume = "file:///var/lib/etcd-backups/v1/shop/orders/u-1/snapshots/0a-2026/";
        assert_eq!(uid_in(on_volume).as_deref(), Some("u-1"));
        assert_eq!(uid_in("s3://b"), None);
    }
}
