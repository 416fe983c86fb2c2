//! Labels on every object of a cluster, and the selectors made of them.
//!
//! `app`, `etcd_cluster` and `etcd_node` are the labels of 2017: dashboards and network policies that select by
//! them keep working. The `app.kubernetes.io/*` set is Kubernetes' recommended one.

use std::collections::BTreeMap;

/// The label that all objects of all clusters share since 2017.
pub const APP: &str = "app";

/// Value of [`APP`] on members and on the objects around them.
pub const APP_ETCD: &str = "etcd";

/// Name of the cluster an object belongs to.
pub const CLUSTER: &str = "etcd_cluster";

/// Name of the member, on its pod and its volume.
pub const NODE: &str = "etcd_node";

/// On the pod of a new member that replaces another one: the name of the old member.
pub const SUCCESSOR_OF: &str = "etcd.coreos.com/successor-of";

/// Recommended label: the program.
pub const NAME: &str = "app.kubernetes.io/name";

/// Recommended label: the cluster's name. Only on objects with an owner: Argo CD deletes other objects with
/// this label, because it assumes that they were removed from git.
pub const INSTANCE: &str = "app.kubernetes.io/instance";

/// Recommended label: the part of the cluster, for example [`COMPONENT_MEMBER`].
pub const COMPONENT: &str = "app.kubernetes.io/component";

/// Value of [`COMPONENT`] on etcd members.
pub const COMPONENT_MEMBER: &str = "member";

/// Value of [`COMPONENT`] on a first member that is restored from a backup, until the restore has finished. Before
/// that no Service selects it.
pub const COMPONENT_RESTORING: &str = "restoring-member";
/// A member's pod that the anti-affinity of older pods must not count, until it has a node.
pub const COMPONENT_UNSCHEDULED: &str = "unscheduled-member";

/// Value of [`APP`] on the pod of the backup sidecar, the same as in 2017. No selector for members matches it.
pub const APP_BACKUP: &str = "etcd_backup_tool";

/// Value of [`COMPONENT`] on the backup sidecar.
pub const COMPONENT_BACKUP: &str = "backup-sidecar";

/// Value of [`COMPONENT`] on the read-only sidecar from which a restore gets its backup.
pub const COMPONENT_READER: &str = "restore-reader";

/// Value of [`COMPONENT`] on a pod that tries an image.
pub const COMPONENT_TRIAL: &str = "image-trial";

/// Value of [`COMPONENT`] on the pod of a restore drill.
pub const COMPONENT_DRILL: &str = "drill";

/// Value of [`COMPONENT`] on a pod that makes a node report.
pub const COMPONENT_NODE_PROBE: &str = "node-probe";

/// Recommended label: what manages the object.
pub const MANAGED_BY: &str = "app.kubernetes.io/managed-by";

/// Value of [`MANAGED_BY`].
pub const MANAGED_BY_OPERATOR: &str = "etcd-operator";

/// UID of the cluster that an object belongs to. Distinguishes the objects of a cluster from those of an earlier
/// one with the same name, which may still be terminating.
pub const CLUSTER_UID: &str = "etcd.coreos.com/cluster-uid";

/// On the objects of a rehearsal, set by `export`: the name of its Cluster, or on the Namespace its own name.
pub const REHEARSAL: &str = "etcd.coreos.com/rehearsal";

/// The labels of every object of the cluster of this name and UID.
pub fn of_cluster(cluster: &str, uid: &str) -> BTreeMap<String, String> {
    pairs([
        (APP, APP_ETCD),
        (CLUSTER, cluster),
        (CLUSTER_UID, uid),
        (NAME, APP_ETCD),
        (INSTANCE, cluster),
        (MANAGED_BY, MANAGED_BY_OPERATOR),
    ])
}

/// The labels of the pod of `member`, a member of `cluster`.
pub fn of_member(cluster: &str, uid: &str, member: &str) -> BTreeMap<String, String> {
    let mut labels = of_cluster(cluster, uid);
    labels.extend(pairs([(NODE, member), (COMPONENT, COMPONENT_MEMBER)]));
    labels
}

/// The labels of a member that is restored from a backup, until the restore has finished.
pub fn of_restoring_member(cluster: &str, uid: &str, member: &str) -> BTreeMap<String, String> {
    let mut labels = of_member(cluster, uid, member);
    labels.extend(pairs([(COMPONENT, COMPONENT_RESTORING)]));
    labels
}

/// What services and the disruption budget select: the members of `cluster` and no other pod of
/// it, nor of an earlier cluster of its name.
pub fn member_selector(cluster: &str, uid: &str) -> BTreeMap<String, String> {
    pairs([(APP, APP_ETCD), (CLUSTER, cluster), (CLUSTER_UID, uid), (COMPONENT, COMPONENT_MEMBER)])
}

/// [`member_selector`] in the text form that the scale subresource and `kubectl -l` take.
pub fn member_selector_text(cluster: &str, uid: &str) -> String {
    text(&member_selector(cluster, uid))
}

fn text(selector: &BTreeMap<String, String>) -> String {
    selector.iter().map(|(k, v)| format!("{k}={v}")).collect::<Vec<_>>().join(",")
}

/// The labels of the backup sidecar's pod.
pub fn of_sidecar(cluster: &str, uid: &str) -> BTreeMap<String, String> {
    let mut labels = of_cluster(cluster, uid);
    labels.extend(pairs([(APP, APP_BACKUP), (COMPONENT, COMPONENT_BACKUP)]));
    labels
}

/// What the sidecar's Deployment and Service select.
pub fn sidecar_selector(cluster: &str, uid: &str) -> BTreeMap<String, String> {
    pairs([(APP, APP_BACKUP), (CLUSTER, cluster), (CLUSTER_UID, uid)])
}

/// [`sidecar_selector`] in the text form that lists take.
pub fn sidecar_selector_text(cluster: &str, uid: &str) -> String {
    text(&sidecar_selector(cluster, uid))
}

/// The labels of the pod with the read-only sidecar of a restore. The operator watches it together with the members.
pub fn of_reader(cluster: &str, uid: &str) -> BTreeMap<String, String> {
    let mut labels = of_cluster(cluster, uid);
    labels.extend(pairs([(COMPONENT, COMPONENT_READER)]));
    labels
}

/// The labels of the pod that tries an image on the node of `member`. The operator watches it together with the
/// members.
pub fn of_trial(cluster: &str, uid: &str, member: &str) -> BTreeMap<String, String> {
    let mut labels = of_cluster(cluster, uid);
    labels.extend(pairs([(NODE, member), (COMPONENT, COMPONENT_TRIAL)]));
    labels
}

/// The labels of the pod of a restore drill. The operator watches it together with the members.
pub fn of_drill(cluster: &str, uid: &str) -> BTreeMap<String, String> {
    let mut labels = of_cluster(cluster, uid);
    labels.extend(pairs([(COMPONENT, COMPONENT_DRILL)]));
    labels
}

/// The labels of a pod that makes a node report. The operator watches it together with the members.
pub fn of_node_probe(cluster: &str, uid: &str) -> BTreeMap<String, String> {
    let mut labels = of_cluster(cluster, uid);
    labels.extend(pairs([(COMPONENT, COMPONENT_NODE_PROBE)]));
    labels
}

/// The selector of the Service for the read-only sidecar of a restore.
pub fn reader_selector(cluster: &str, uid: &str) -> BTreeMap<String, String> {
    pairs([(APP, APP_ETCD), (CLUSTER, cluster), (CLUSTER_UID, uid), (COMPONENT, COMPONENT_READER)])
}

/// The labels of the `PersistentVolumeClaim` for backups. It outlives the cluster, and the next cluster with the same
/// name finds it by the labels of 2017.
pub fn of_claim(cluster: &str) -> BTreeMap<String, String> {
    pairs([
        (APP, APP_ETCD),
        (CLUSTER, cluster),
        (NAME, APP_ETCD),
        (COMPONENT, COMPONENT_BACKUP),
        (MANAGED_BY, MANAGED_BY_OPERATOR),
    ])
}

/// These labels on an object without an owner.
pub fn without_owner(mut labels: BTreeMap<String, String>) -> BTreeMap<String, String> {
    labels.remove(INSTANCE);
    labels
}

fn pairs<const N: usize>(pairs: [(&str, &str); N]) -> BTreeMap<String, String> {
    pairs.into_iter().map(|(k, v)| (k.to_owned(), v.to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_member_is_selected() {
        let member = of_member("kv", "u-7", "kv-0003");
        assert!(member_selector("kv", "u-7").iter().all(|(k, v)| member.get(k) == Some(v)));
        assert_eq!(member[NODE], "kv-0003");
    }

    #[test]
    fn no_service_leads_to_a_member_that_is_being_restored() {
        let member = of_restoring_member("kv", "u-7", "kv-0003");
        assert!(member_selector("kv", "u-7").iter().any(|(k, v)| member.get(k) != Some(v)));
        assert_eq!(member[NODE], "kv-0003");
    }

    #[test]
    fn the_sidecar_is_no_member() {
        let sidecar = of_sidecar("kv", "u-7");
        assert!(member_selector("kv", "u-7").iter().any(|(k, v)| sidecar.get(k) != Some(v)));
        assert!(sidecar_selector("kv", "u-7").iter().all(|(k, v)| sidecar.get(k) == Some(v)));
    }

    #[test]
    fn a_reader_is_no_member_and_its_service_leads_to_it() {
        let reader = of_reader("kv", "u-7");
        assert!(member_selector("kv", "u-7").iter().any(|(k, v)| reader.get(k) != Some(v)));
        assert!(reader_selector("kv", "u-7").iter().all(|(k, v)| reader.get(k) == Some(v)));
    }

    #[test]
    fn a_trial_is_no_member() {
        let trial = of_trial("kv", "u-7", "kv-0003");
        assert!(member_selector("kv", "u-7").iter().any(|(k, v)| trial.get(k) != Some(v)));
    }

    #[test]
    fn an_object_without_an_owner_is_found_by_its_cluster_and_not_by_argo_cd() {
        let kept = without_owner(of_member("kv", "u-7", "kv-0003"));
        for labels in [kept, without_owner(of_cluster("kv", "u-7")), of_claim("kv")] {
            assert_eq!(labels.get(INSTANCE), None);
            assert_eq!((&*labels[APP], &*labels[CLUSTER]), ("etcd", "kv"));
        }
    }

    #[test]
    fn selector_text_is_what_kubectl_takes() {
        assert_eq!(
            member_selector_text("kv", "u-7"),
            "app=etcd,app.kubernetes.io/component=member,etcd.coreos.com/cluster-uid=u-7,\
             etcd_cluster=kv"
        );
    }
}
