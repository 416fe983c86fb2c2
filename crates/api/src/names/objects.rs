//! Names of the objects of a cluster.
//!
//! Each name is that of the cluster with a suffix, so the longest suffix limits the name of a cluster: see
//! [`CLUSTER_NAME_MAX`].

use std::collections::BTreeSet;

/// Longest name of a cluster, in characters. A name becomes a DNS label (63 at most) together
/// with the longest suffix (`-backup-sidecar`, 15).
pub const CLUSTER_NAME_MAX: usize = 48;

/// The headless service: DNS names of the members.
pub fn headless_service(cluster: &str) -> String {
    cluster.to_owned()
}

/// The service that clients use.
pub fn client_service(cluster: &str) -> String {
    format!("{cluster}-client")
}

/// The pod that tries an image on the node of this member.
pub fn image_trial(member: &str) -> String {
    format!("{member}-trial")
}

/// How the name of a pod begins that makes the node of this member report.
pub fn node_probe_prefix(member: &str) -> String {
    format!("{member}-probe-")
}

/// The pod of a restore drill.
pub fn drill(cluster: &str) -> String {
    format!("{cluster}-drill")
}

/// Secret with the key file that the operator creates for encrypted backups. It outlives the cluster.
pub fn backup_key(cluster: &str) -> String {
    format!("{cluster}-backup-key")
}

/// The key file's name in that Secret, and in a user's own.
pub const KEY_FILE: &str = "key.txt";

/// The pod disruption budget.
pub fn disruption_budget(cluster: &str) -> String {
    cluster.to_owned()
}

/// The backup sidecar: its Deployment, Service and `ConfigMap`.
pub fn backup_sidecar(cluster: &str) -> String {
    format!("{cluster}-backup-sidecar")
}

/// The `PersistentVolumeClaim` for backups. It outlives the cluster. The name is the same as in 2017.
pub fn backup_claim(cluster: &str) -> String {
    format!("{cluster}-pvc")
}

/// The `PersistentVolumeClaim` of a member.
pub fn data_claim(member: &str) -> String {
    format!("data-{member}")
}

/// The read-only sidecar from which a new cluster is restored: its pod, Service and `ConfigMap`.
pub fn restore_reader(cluster: &str) -> String {
    format!("{cluster}-restore-reader")
}

/// The host name of the read-only sidecar, which is also in its certificate.
pub fn restore_reader_host(cluster: &str, namespace: &str) -> String {
    format!("{}.{namespace}.svc", restore_reader(cluster))
}

/// Secret with the certificate of the read-only sidecar.
pub fn restore_reader_tls(cluster: &str) -> String {
    format!("{cluster}-restore-reader-tls")
}

/// Secret with the sidecar's own certificate.
pub fn backup_server_tls(cluster: &str) -> String {
    format!("{cluster}-backup-server-tls")
}

/// Secret with the certificate by which the operator, and a restore, call the sidecar.
pub fn backup_client_tls(cluster: &str) -> String {
    format!("{cluster}-backup-client-tls")
}

/// Secret with the copy of the store's credentials that the operator was started with.
pub fn backup_credentials(cluster: &str) -> String {
    format!("{cluster}-backup-credentials")
}

/// Secret with the URL of the operator's proxy for buckets, if that has a login.
pub fn backup_proxy(cluster: &str) -> String {
    format!("{cluster}-backup-proxy")
}

/// Secret with the operator's certificate authority, in the operator's namespace.
pub const OPERATOR_CA: &str = "etcd-operator-ca";

/// The host name of the sidecar, which is also the first name in its certificate.
pub fn backup_sidecar_host(cluster: &str, namespace: &str) -> String {
    format!("{}.{namespace}.svc", backup_sidecar(cluster))
}

/// The name in the client certificate. One CA signs the certificates of all clusters, so a sidecar accepts only the
/// name of its own cluster.
pub fn backup_client_host(cluster: &str, namespace: &str) -> String {
    format!("{cluster}-backup-client.{namespace}.svc")
}

/// Secret with the CA of the peer certificates, with `TLS.auto`.
pub fn peer_ca(cluster: &str) -> String {
    format!("{cluster}-peer-ca")
}

/// Secret with the CA of the client and server certificates, with `TLS.auto`.
pub fn client_ca(cluster: &str) -> String {
    format!("{cluster}-client-ca")
}

/// Secret with the members' peer certificate, with `TLS.auto`.
pub fn peer_tls(cluster: &str) -> String {
    format!("{cluster}-peer-tls")
}

/// Secret with the members' server certificate, with `TLS.auto`.
pub fn server_tls(cluster: &str) -> String {
    format!("{cluster}-server-tls")
}

/// Secret with the client certificate of the operator and the backup sidecar, with `TLS.auto`.
pub fn operator_tls(cluster: &str) -> String {
    format!("{cluster}-operator-tls")
}

/// Secret with the certificate for clients, with `TLS.auto`.
pub fn client_tls(cluster: &str) -> String {
    format!("{cluster}-client-tls")
}

/// In etcd, the role of a user in `spec.auth.users` has this prefix, and then that user's name.
pub const DECLARED_ROLE: &str = "declared:";

/// Secret with the names and passwords of all users in `spec.auth.users`.
pub fn users(cluster: &str) -> String {
    format!("{cluster}-users")
}

/// Secret with what one of those users needs to connect.
pub fn user(cluster: &str, user: &str) -> String {
    format!("{cluster}-user-{user}")
}

/// Secret with what an application needs to connect.
pub fn connection(cluster: &str) -> String {
    format!("{cluster}-connection")
}

/// Secret with the password of etcd's user root, if the spec names no other.
pub fn root_secret(cluster: &str) -> String {
    format!("{cluster}-root")
}

/// The etcd user of the cluster's clients, also named in their certificate. The user differs from the cluster's name,
/// because a cluster may be called root, like etcd's superuser.
pub fn client_user(cluster: &str) -> String {
    format!("{cluster}-client")
}

/// The `Backup` that records the stored backup of this ID.
pub fn backup_record(cluster: &str, id: &str) -> String {
    let safe = |c: char| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' };
    format!("{cluster}-{}", id.chars().map(safe).collect::<String>())
}

/// The kinds of objects whose names may clash between two clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Kind {
    /// A Service.
    Service,
    /// A Secret.
    Secret,
}

/// The Services and Secrets of a cluster whose names may clash with those of another cluster. For all other kinds
/// the names differ if the names of the clusters differ.
pub fn needed(
    cluster: &str,
    makes_certificates: bool,
    has_backups: bool,
) -> BTreeSet<(Kind, String)> {
    let services = [headless_service, client_service, backup_sidecar, restore_reader];
    let certificates = [peer_ca, client_ca, peer_tls, server_tls, operator_tls, client_tls];
    let backups = [backup_server_tls, backup_client_tls, backup_credentials, restore_reader_tls];
    let certificates = certificates.into_iter().filter(|_| makes_certificates);
    let secrets = [connection, root_secret]
        .into_iter()
        .chain(certificates)
        .chain(backups.into_iter().filter(|_| has_backups));
    let services = services.into_iter().map(|name| (Kind::Service, name(cluster)));
    services.chain(secrets.map(|name| (Kind::Secret, name(cluster)))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_name_still_makes_host_names() {
        let name = "k".repeat(CLUSTER_NAME_MAX);
        assert!(backup_sidecar(&name).len() <= 63);
        assert!(restore_reader(&name).len() <= 63);
    }

    /// All pairs of clusters of which one is named like an object of the other.
    #[test]
    fn only_the_names_that_admission_refuses_are_needed_by_another_cluster() {
        let objects = needed("kv", true, true);
        let claims =
            [backup_claim("kv"), data_claim("kv-0000"), "kv-0000".into(), image_trial("kv-0000")];
        // A cluster gets in the way if one of its names is an object's of `kv`, with one of the endings taken off.
        let endings: Vec<String> =
            needed("", true, true).into_iter().map(|(_, ending)| ending).collect();
        let names = objects.iter().map(|(_, name)| name).chain(&claims);
        let others: BTreeSet<&str> = names
            .flat_map(|name| endings.iter().filter_map(|ending| name.strip_suffix(ending.as_str())))
            .filter(|other| *other != "kv" && !other.is_empty())
            .collect();
        let clash =
            |other: &&str, certificates| !objects.is_disjoint(&needed(other, certificates, true));
        let plain: Vec<&str> = others.iter().copied().filter(|it| clash(it, false)).collect();
        assert_eq!(plain, ["kv-backup-sidecar", "kv-client", "kv-restore-reader"]);
        let encrypted: Vec<&str> = others.iter().copied().filter(|it| clash(it, true)).collect();
        assert_eq!(encrypted, ["kv-backup", "kv-backup-sidecar", "kv-client", "kv-restore-reader"]);
    }

    #[test]
    fn a_record_is_named_by_its_backup_in_lower_case() {
        let name = backup_record("kv", "000000000000002a-20261122T164906Z");
        assert_eq!(name, "kv-000000000000002a-20261122t164906z");
    }
}
