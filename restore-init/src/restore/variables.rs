//! Notices if a variable of `etcd-backup-sidecar`, which this program ignores, names other data than it restores.

use std::{path::Path, sync::Once};

use archive::formats::layout::ArchivePath;
use archive::stores::location::Location;
use archive_reader::input;

use super::config::{Config, From};
use crate::output;
use crate::problem::RestoreError;

// A drill selects its data more than once.
static SOURCE: Once = Once::new();
static UID: Once = Once::new();

/// Call this before the store is read, because the variable may explain why nothing is found.
pub(super) fn warn_of_source(from: &From) {
    let From::Store { location, namespace, cluster } = from else { return };
    SOURCE.call_once(|| {
        let is_same_store = |text: &str| {
            input::store(text).is_ok_and(|it| is_same(it.location(), location.location()))
        };
        warn("ETCD_BACKUP_STORE", "--from", is_same_store);
        warn("ETCD_BACKUP_NAMESPACE", "--namespace", |text| text == namespace);
        warn("ETCD_BACKUP_CLUSTER", "--cluster", |text| text == cluster);
    });
}

/// A flag overrides its variable, but a default that does so is a doubt.
pub(super) fn check(config: &Config, selected: &ArchivePath) -> Result<(), RestoreError> {
    if matches!(config.from, From::File(_)) {
        return Ok(());
    }
    let has_namespace = config.has_namespace || matches!(config.from, From::Sidecar { .. });
    for (variable, flag, has_flag, used) in [
        ("ETCD_BACKUP_NAMESPACE", "--namespace", has_namespace, selected.namespace()),
        ("ETCD_BACKUP_UID", "--uid", config.uid.is_some(), selected.uid()),
    ] {
        if config.is_strict && !has_flag && differs(variable, |text| text == used) {
            return Err(RestoreError::Doubtful(format!(
                "{variable} names other data, but this command ignores it; pass its value as {flag}. If you do want \
                 {selected}, add {flag} {used}"
            )));
        }
    }
    UID.call_once(|| warn("ETCD_BACKUP_UID", "--uid", |text| text == selected.uid()));
    Ok(())
}

fn differs(variable: &str, is_used: impl Fn(&str) -> bool) -> bool {
    std::env::var(variable).is_ok_and(|value| !value.is_empty() && !is_used(&value))
}

/// A folder has many paths, and most options of a bucket do not change what is in it.
fn is_same(one: &Location, other: &Location) -> bool {
    match (one, other) {
        (Location::Files(one), Location::Files(other)) => {
            let real = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
            real(one) == real(other)
        }
        (Location::S3 { settings: one, .. }, Location::S3 { settings: other, .. }) => {
            one.endpoint == other.endpoint
                && one.bucket == other.bucket
                && one.prefix == other.prefix
        }
        _ => one == other,
    }
}

/// Leaves out the value, because a mistyped URL may contain a secret.
fn warn(variable: &str, flag: &str, is_used: impl Fn(&str) -> bool) {
    if differs(variable, is_used) {
        output::warn(format_args!(
            "{variable} names other data, and is ignored; to select that data, pass it as {flag}"
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_is_the_same_however_it_is_written() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path().display();
        for name in ["plums", "figs"] {
            std::fs::create_dir(folder.path().join(name)).unwrap();
        }
        std::os::unix::fs::symlink("plums", folder.path().join("link")).unwrap();
        let plums = format!("file://{root}/plums");
        for (one, other, expected) in [
            (plums.as_str(), format!("{root}/figs/../plums/"), true),
            (&plums, format!("{root}/link"), true),
            (&plums, format!("{root}/figs"), false),
            ("s3://plums/a", "s3://plums/a?region=eu-west-1".to_owned(), true),
            ("s3://plums/a", "s3://plums/b".to_owned(), false),
            ("s3://plums/a", "s3://plums/a?endpoint=http://127.0.0.1:1".to_owned(), false),
        ] {
            let [first, second] = [one, &other].map(|text| input::store(text).unwrap());
            assert_eq!(is_same(first.location(), second.location()), expected, "{one} {other}");
        }
    }
}
