//! Checks whether this version of etcd can start on the backup.

use archive::choosing::compatibility::{self, Incompatible};
use archive::formats::manifest::{Manifest, Source};

use crate::problem::RestoreError;

pub(crate) fn check(manifest: &Manifest, target: &str) -> Result<(), RestoreError> {
    check_source(&manifest.source, target)
        .map_err(|words| RestoreError::Incompatible(format!("backup {} {words}", manifest.id)))
}

fn check_source(source: &Source, target: &str) -> Result<(), String> {
    compatibility::check(target, source).map_err(|why| match why {
        Incompatible::NoVersion(version) | Incompatible::Unnamed(version) => {
            format!("cannot be compared: {version:?} is not an etcd version")
        }
        Incompatible::Data { data, wanted } => format!(
            "holds data of etcd {data}, but this is etcd {wanted}: use {data} or {} (and upgrade from there); etcd \
             reads only data of its own minor version or the one before",
            data.next()
        ),
    })
}

#[cfg(test)]
mod tests {
    use archive::formats::manifest::EtcdId;

    use super::*;

    fn source(storage: Option<&str>, cluster: Option<&str>, etcd: &str) -> Source {
        Source {
            member: "quince-0".into(),
            member_id: EtcdId(7),
            etcd_version: etcd.into(),
            cluster_version: cluster.map(str::to_owned),
            storage_version: storage.map(str::to_owned),
            unknown: serde_json::Map::new(),
        }
    }

    #[test]
    fn data_goes_to_the_same_minor_version_or_one_up() {
        let data = source(Some("3.6.0"), Some("3.6.0"), "3.6.16");
        for target in ["3.6.0", "3.6.99", "3.7.3", "3.7.0-rc.1", "v3.7.1"] {
            assert_eq!(check_source(&data, target), Ok(()), "{target}");
        }
        for target in ["3.5.35", "3.8.0", "4.6.0", "main"] {
            assert!(check_source(&data, target).is_err(), "{target}");
        }
        let words = check_source(&data, "3.5.35").unwrap_err();
        assert!(words.contains("this is etcd 3.5.35: use 3.6 or 3.7"), "{words}");
    }

    #[test]
    fn the_layout_of_the_data_counts_and_not_the_server_that_sent_it() {
        for (data, old) in [
            (source(Some("3.7.0"), Some("3.7.0"), "3.7.3"), "3.6.16"),
            (source(Some("3.6.0"), Some("3.7.0"), "3.7.3"), "3.5.35"),
            (source(None, Some("3.5.0"), "3.6.16"), "3.4.23"),
            (source(Some(""), None, "3.5.9"), "3.4.23"),
        ] {
            assert!(check_source(&data, old).is_err(), "{data:?}");
        }
        // In the middle of an upgrade: a newer server, and still the old layout.
        assert_eq!(check_source(&source(None, Some("3.5.0"), "3.6.16"), "3.5.35"), Ok(()));
        assert_eq!(check_source(&source(Some("3.6.0"), Some("3.7.0"), "3.7.3"), "3.6.1"), Ok(()));
    }
}
