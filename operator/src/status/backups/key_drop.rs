//! The Event for a backup in which most keys have vanished. Pure.

use api::names::objects;
use api::resources::{Backup, status::ClusterStatus};
use api::sidecar_protocol::{CountedBackup, KeyDropReport};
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
    let KeyDropReport { later, earlier, remaining } = report;
    let finding = format!(
        "most keys have vanished: backup {} has {}, but backup {} before it has {}",
        later.id, later.keys, earlier.id, earlier.keys
    );
    let note = match remaining {
        Some(kept) if kept == earlier => {
            format!("{finding}. {}", advice(kept, later, cluster, records))
        }
        Some(kept) => format!(
            "{finding}. Retention has already deleted that one, but backup {} has {}. {}",
            kept.id,
            kept.keys,
            advice(kept, later, cluster, records)
        ),
        None => format!(
            "{finding}. Retention has already deleted that one. If you need the keys, restore revision {} from the \
             change log if you have one, or look in the copy and in the bucket's earlier versions",
            earlier.revision
        ),
    };
    ClusterEvent { warning: true, reason: "KeysVanished", note, pod: None }
}

fn advice(
    kept: &CountedBackup,
    later: &CountedBackup,
    ClusterName { namespace, name }: &ClusterName,
    records: &[Backup],
) -> String {
    let (keep, scope) = if kept.cluster_uid == later.cluster_uid {
        let has_id = |record: &&Backup| {
            record.status.as_ref().is_some_and(|status| status.id.as_ref() == Some(&kept.id))
        };
        // A requested backup has the name that the user chose. The record of another may not exist yet.
        let record = records.iter().find(has_id).map(ResourceExt::name_any);
        let record = record.unwrap_or_else(|| objects::backup_record(name, &kept.id));
        let patch = r#"--type=merge -p '{"spec":{"keep":true}}'"#;
        let keep = format!(
            "To keep retention from deleting the backup with the keys, mark its Backup object: `kubectl patch -n \
             {namespace} etcdbackup {record} {patch}`"
        );
        (keep, String::new())
    } else {
        // With --cluster, the plugin reads all UIDs of the name.
        let keep = "It is of an earlier cluster, so this one's retention does not delete it";
        (keep.to_owned(), format!(" --cluster {name}"))
    };
    // `diff` refuses to go back to a lower revision.
    let (from, to, change) = if kept.revision <= later.revision {
        (&kept.id, &later.id, "deleted")
    } else {
        (&later.id, &kept.id, "created")
    };
    format!(
        "{keep}. To see what is missing, run `kubectl etcd diff -n {namespace} {name}{scope} --from {from} --to {to}`, \
         which lists those keys as {change}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn backup(uid: &str, revision: u64, keys: u64) -> CountedBackup {
        CountedBackup { id: format!("B{revision}"), cluster_uid: uid.into(), revision, keys }
    }

    #[test]
    fn the_commands_name_a_backup_that_is_still_stored() {
        let cluster = ClusterName { namespace: "shop".into(), name: "kv".into() };
        let note = |earlier, remaining| {
            let report = KeyDropReport { later: backup("new", 9, 5), earlier, remaining };
            event(&report, &cluster, &[]).note
        };
        let (last, older, of_other) =
            (backup("new", 8, 205), backup("new", 7, 190), backup("old", 70, 205));
        let stored = note(last.clone(), Some(last.clone()));
        assert!(stored.contains("etcdbackup kv-b8 ") && stored.contains("kv --from B8 --to B9`"));
        let replaced = note(last.clone(), Some(older));
        assert!(replaced.contains("already deleted") && replaced.contains("etcdbackup kv-b7 "));
        let gone = note(last, None);
        assert!(gone.contains("restore revision 8 ") && !gone.contains("kubectl"), "{gone}");
        let recreated = note(of_other.clone(), Some(of_other));
        assert!(recreated.contains("kv --cluster kv --from B9 --to B70`"), "{recreated}");
        assert!(!recreated.contains("patch"), "{recreated}");
    }
}
