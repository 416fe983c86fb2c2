//! The Event for a backup in which most keys have vanished. Pure.

use api::names::objects;
use api::resources::{Backup, status::ClusterStatus};
use api::sidecar_protocol::KeyDropReport;
use kube::ResourceExt;
use planner::names::ClusterName;

use crate::k8s::events::ClusterEvent;

/// Whether a backup needs an Event. The status remembers the last one across restarts.
pub fn is_unreported(before: &ClusterStatus, after: &ClusterStatus) -> bool {
    let id = after.records().key_drop;
    id.is_some() && id != before.records().key_drop
}

/// `records` are the cluster's `Backup` objects.
pub fn event(report: &KeyDropReport, cluster: &ClusterName, records: &[Backup]) -> ClusterEvent {
    let KeyDropReport { later, earlier, is_held } = report;
    let ClusterName { namespace, name } = cluster;
    let is_own = earlier.cluster_uid == later.cluster_uid;
    let hold = if is_own && *is_held {
        let has_id = |record: &&Backup| {
            record.status.as_ref().is_some_and(|status| status.id.as_ref() == Some(&earlier.id))
        };
        // A requested backup has the name that the user chose. The record of another may not exist yet.
        let record = records.iter().find(has_id).map(ResourceExt::name_any);
        let record = record.unwrap_or_else(|| objects::backup_record(name, &earlier.id));
        format!(
            ". That one is held for 14 days; to release it, set spec.keep: false in the Backup {record}"
        )
    } else {
        String::new()
    };
    // With --cluster, the plugin reads all UIDs of the name.
    let scope = if is_own { String::new() } else { format!(" --cluster {name}") };
    // `diff` refuses to go back to a lower revision.
    let (from, to, change) = if earlier.revision <= later.revision {
        (&earlier.id, &later.id, "deleted")
    } else {
        (&later.id, &earlier.id, "created")
    };
    let note = format!(
        "most keys have vanished: backup {} has {}, but backup {} before it has {}{hold}. To see what is missing, run \
         `kubectl etcd diff -n {namespace} {name}{scope} --from {from} --to {to}`, which lists those keys as {change}",
        later.id, later.keys, earlier.id, earlier.keys
    );
    ClusterEvent { warning: true, reason: "KeysVanished", note, pod: None }
}

#[cfg(test)]
mod tests {
    use api::sidecar_protocol::CountedBackup;

    use super::*;

    fn backup(uid: &str, revision: u64, keys: u64) -> CountedBackup {
        CountedBackup { id: format!("B{revision}"), cluster_uid: uid.into(), revision, keys }
    }

    #[test]
    fn the_event_says_how_to_release_a_held_backup_and_how_to_see_the_keys() {
        let cluster = ClusterName { namespace: "shop".into(), name: "kv".into() };
        let note = |earlier, is_held| {
            let report = KeyDropReport { later: backup("new", 9, 5), earlier, is_held };
            event(&report, &cluster, &[]).note
        };
        let held = note(backup("new", 8, 205), true);
        assert!(held.contains("the Backup kv-b8.") && held.contains("kv --from B8 --to B9`"));
        assert!(!note(backup("new", 8, 205), false).contains("held"));
        let recreated = note(backup("old", 70, 205), true);
        assert!(recreated.contains("kv --cluster kv --from B9 --to B70`"), "{recreated}");
        assert!(!recreated.contains("held"), "{recreated}");
    }
}
