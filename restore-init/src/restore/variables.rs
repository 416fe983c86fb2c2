//! Warns if a variable of `etcd-backup-sidecar`, which this program ignores, names other data than it restores.

use std::sync::Once;

use archive_reader::input;

use super::config::From;

// A drill selects its data more than once.
static SOURCE: Once = Once::new();
static UID: Once = Once::new();

/// Call this before the store is read, because the variable may explain why nothing is found.
pub(super) fn warn_of_source(from: &From) {
    let From::Store { location, namespace, cluster } = from else { return };
    SOURCE.call_once(|| {
        let is_same_store =
            |text: &str| input::store(text).is_ok_and(|it| it.location() == location.location());
        warn("ETCD_BACKUP_STORE", "--from", is_same_store);
        warn("ETCD_BACKUP_NAMESPACE", "--namespace", |text| text == namespace);
        warn("ETCD_BACKUP_CLUSTER", "--cluster", |text| text == cluster);
    });
}

pub(super) fn warn_of_uid(from: &From, uid: &str) {
    if !matches!(from, From::File(_)) {
        UID.call_once(|| warn("ETCD_BACKUP_UID", "--uid", |text| text == uid));
    }
}

/// Leaves out the value, because a mistyped URL may contain a secret.
fn warn(variable: &str, flag: &str, is_used: impl Fn(&str) -> bool) {
    if std::env::var(variable).is_ok_and(|value| !value.is_empty() && !is_used(&value)) {
        eprintln!(
            "warning: {variable} names other data, and is ignored; to select that data, pass it as {flag}"
        );
    }
}
