//! The paths in the pod of the sidecar.

/// The [`crate::sidecar_protocol::SidecarConfig`], from the `ConfigMap`.
pub const CONFIG: &str = "/etc/etcd-backup-sidecar/config.json";
/// `tls.crt`, `tls.key` and `ca.crt` of the API, from the Secret; read again when they change.
pub const TLS: &str = "/etc/etcd-backup-sidecar/tls";
/// The store's credentials, from the Secret that the policy names.
pub const CREDENTIALS: &str = "/etc/etcd-backup-sidecar/credentials";
/// The CA certificates of the store, from the object in the policy.
pub const STORE_CA: &str = "/etc/etcd-backup-sidecar/store-ca.crt";
/// The credentials of the copy.
pub const COPY_CREDENTIALS: &str = "/etc/etcd-backup-sidecar/copy-credentials";
/// The CA certificates of the copy.
pub const COPY_CA: &str = "/etc/etcd-backup-sidecar/copy-ca.crt";
/// The key file of encrypted backups.
pub const KEY_FILE: &str = "/etc/etcd-backup-sidecar/key.txt";
/// etcd's client certificates (`ca.crt`, `tls.crt`, `tls.key`), with `spec.TLS`.
pub const ETCD_TLS: &str = "/etc/etcd-backup-sidecar/etcd-tls";
/// etcd's user and its password (`username`, `password`), with `spec.auth.rootSecret`.
pub const ETCD_USER: &str = "/etc/etcd-backup-sidecar/etcd-user";
/// The Secrets that backups include, with `includeSecrets`. See [`crate::sidecar_protocol::attachments`].
pub const SECRETS: &str = "/etc/etcd-backup-sidecar/secrets";
/// The backup volume, with storageType `PersistentVolume`.
pub const VOLUME: &str = "/var/lib/etcd-backups";
