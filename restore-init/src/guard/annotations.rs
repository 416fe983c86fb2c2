//! Reads the annotations of the pod from a downward-API volume.
//!
//! Each line is `key="value"`, with the value quoted as a Go string (Kubernetes,
//! pkg/fieldpath/fieldpath.go, `FormatMap`), so a value with line ends is still on one line.

use std::{fs, path::Path};

use anyhow::{Context, bail};
use api::names::annotations::{DATA_OWNER, SERVED};

/// Whether the operator has recorded that this pod served. Fails if the file cannot be read, because the pod may
/// have served.
pub(crate) fn has_served(file: &Path) -> anyhow::Result<bool> {
    let text = fs::read_to_string(file).with_context(|| {
        format!("the pod's annotations cannot be read from {}; mount them there", file.display())
    })?;
    served(&text)
}

/// The member whose data the volume must hold. `None` also if the file cannot be read: a member with a write-ahead log
/// starts without it, and any other fails in [`has_served`].
pub(crate) fn data_owner(file: &Path) -> Option<String> {
    let text = fs::read_to_string(file).ok()?;
    quoted_value(&text, DATA_OWNER).map(|value| value.trim_matches('"').to_owned())
}

fn quoted_value<'a>(text: &'a str, key: &str) -> Option<&'a str> {
    text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='))
}

fn served(text: &str) -> anyhow::Result<bool> {
    match quoted_value(text, SERVED) {
        None | Some(r#""false""#) => Ok(false),
        Some(r#""true""#) => Ok(true),
        Some(other) => bail!("the annotation {SERVED} is {other}; set it to \"true\" or \"false\""),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_annotation_says_whether_the_pod_has_served() {
        let others = "etcd.coreos.com/role=\"joiner\"\nkubernetes.io/config.seen=\"2026\"\n";
        for (line, expected) in [
            ("", false),
            ("etcd.coreos.com/served=\"true\"\n", true),
            ("etcd.coreos.com/served=\"false\"\n", false),
            ("etcd.coreos.com/served-before=\"true\"\n", false),
            ("example.com/etcd.coreos.com/served=\"true\"\n", false),
            ("note=\"see\\netcd.coreos.com/served=\\\"true\\\"\"\n", false),
        ] {
            assert_eq!(served(&format!("{others}{line}")).unwrap(), expected, "{line}");
        }
        assert!(!served("").unwrap());
    }

    #[test]
    fn any_other_value_is_an_error_that_says_what_to_write() {
        let error = served("etcd.coreos.com/served=\"yes\"\n").unwrap_err();
        assert!(error.to_string().contains("set it to \"true\" or \"false\""), "{error}");
    }
}
