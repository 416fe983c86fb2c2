//! The way to a moment from before a cluster was rebuilt.

use api::resources::Cluster;
use kube::ResourceExt;

/// What to do if `--at` fails. `None` if no other cluster is known to have had the data.
pub(super) fn advice(cluster: &Cluster) -> Option<String> {
    let status = cluster.status.as_ref()?;
    let source = status.last_restore.as_ref().and_then(|last| {
        let mut folders = last.backup.location.rsplit_once("/snapshots/")?.0.rsplit('/');
        folders.next().zip(folders.next())
    });
    let location = match source.filter(|(uid, _)| Some(*uid) != cluster.metadata.uid.as_deref()) {
        Some((uid, name)) => format!("clusterName: {name}, uid: {uid}"),
        None if status.backup_service_status.as_ref()?.earlier_backups > 0 => {
            format!("clusterName: {}, the earlier cluster's uid", cluster.name_any())
        }
        None => return None,
    };
    Some(format!(
        "--at finds only moments in this cluster's own backups. For one from before it was rebuilt, create an \
         EtcdRestore with that target, and a location with {location} and the store; see \
         docs/rebuild.md#go-back-to-a-moment-before-the-loss"
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_advice_names_the_cluster_that_had_the_data() {
        let advice_after = |uid: &str, earlier_backups: u32| {
            let time = "2026-11-24T03:00:00Z";
            let location = format!("s3://b/v1/shop/kv/{uid}/snapshots/b");
            let backup = json!({"id": "b", "manifestDigest": "ab", "revision": 7, "finishTime": time, "location": location});
            let cluster = json!({"metadata": {"name": "kv", "uid": "new"}, "spec": {"size": 1}, "status": {
                "lastRestore": {"cause": "Manual", "backup": backup, "revision": 7, "time": time},
                "backupServiceStatus": {"earlierBackups": earlier_backups},
            }});
            advice(&serde_json::from_value(cluster).unwrap())
        };
        assert!(advice_after("old", 0).unwrap().contains("clusterName: kv, uid: old"));
        assert!(advice_after("new", 2).unwrap().contains("the earlier cluster's uid"));
        assert_eq!(advice_after("new", 0), None);
    }
}
