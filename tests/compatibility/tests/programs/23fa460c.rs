//! A program written against release 23fa460c: it sets the new fields of the spec, and reads the members' modes.
//! That release added no exhaustive type. Never edit this file.

use api::cluster::{Cluster, ClusterSpec, IfNoBackup, PlainClients, RestorePolicy, TlsPolicy};
use api::current::{BackupFailure, ClusterStatus, MemberModes, StartRecord, TlsMode};

pub fn main() {
    let mut tls = TlsPolicy::default();
    tls.plain_clients = Some(PlainClients::Allow);
    let mut restore = RestorePolicy::default();
    restore.backup_cluster_name = Some("kv".into());
    restore.if_no_backup = Some(IfNoBackup::StartEmpty);
    let mut spec = ClusterSpec::default();
    (spec.size, spec.tls, spec.restore) = (3, Some(tls), Some(restore));

    let mut cluster = Cluster::new("kv", spec);
    let written = serde_json::to_value(&cluster).unwrap();
    assert_eq!(written["spec"]["TLS"]["plainClients"], "Allow");
    assert_eq!(written["spec"]["restore"]["ifNoBackup"], "StartEmpty");
    let released: api::v1beta1::ClusterSpec = cluster.spec.released();
    assert_eq!(released.restore.unwrap().backup_cluster_name.as_deref(), Some("kv"));

    let mut modes = MemberModes::default();
    modes.most_secure = TlsMode::Both;
    let status = cluster.status.insert(ClusterStatus::default());
    status.records_mut().modes = Some(modes);
    let modes = status.records().modes.unwrap();
    assert_eq!((modes.least_secure, modes.most_secure), (TlsMode::Plain, TlsMode::Both));
}

// The rest is only compiled.

fn start(status: &ClusterStatus) -> Option<(Option<String>, Option<i64>)> {
    let StartRecord { running_source, empty_generation, .. } = status.records().start?;
    Some((running_source, empty_generation))
}

fn failure(status: &ClusterStatus) -> Option<(String, String)> {
    let BackupFailure { reason, process, .. } = status.records().backup_failure?;
    Some((reason, process))
}
