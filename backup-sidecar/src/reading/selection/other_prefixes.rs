//! Warns of objects of a namespace that `--etcd-prefix` leaves out. OpenShift, for one, has two API servers that store
//! their objects below different prefixes.

use std::collections::BTreeSet;

use archive_reader::{Keyspace, Selection, show_key};
use kube_objects::Names;

use crate::terminal::output;

/// The prefixes that a warning names.
const MOST: usize = 8;

/// Reads the database once, and sorts only the keys that have the namespace below another prefix. Blocks.
pub(crate) fn check(
    keyspace: &Keyspace,
    known: &[Names],
    namespace: &str,
    is_strict: bool,
) -> anyhow::Result<()> {
    let known: Vec<_> = known.iter().map(|names| names.prefix().as_bytes().to_vec()).collect();
    let wanted = namespace.to_owned();
    let elsewhere = Selection::new(Vec::new(), vec![b"/".to_vec()]).filtered(
        format!("{namespace} outside {known:?}"),
        move |key| {
            prefix_of(key, &wanted).is_some_and(|prefix| !known.iter().any(|it| it == prefix))
        },
    );
    let mut found = BTreeSet::new();
    for row in keyspace.values(&elsewhere)? {
        let row = row?;
        let Some((prefix, value)) = prefix_of(&row.key, namespace).zip(row.value) else { continue };
        let prefix = prefix.strip_suffix(b"/").filter(|it| !it.is_empty()).unwrap_or(prefix);
        let prefix = show_key(prefix).into_owned();
        if !found.contains(&prefix) && kube_objects::is_object(&value) {
            found.insert(prefix);
        }
        if found.len() > MOST {
            break;
        }
    }
    if !found.is_empty() {
        let more = if found.len() > MOST { " and more" } else { "" };
        let found: Vec<_> = found.into_iter().take(MOST).collect();
        let text = format!(
            "namespace {namespace} also has objects below {}{more}; to include them, pass --etcd-prefix once for each \
             prefix",
            found.join(", ")
        );
        anyhow::ensure!(!is_strict, "{text}. To leave them out, pass --strict=false");
        output::warn(text);
    }
    Ok(())
}

/// The API server's prefix with its last slash, if the key is `PREFIX/[GROUP/]TYPE/NAMESPACE/NAME`.
fn prefix_of<'a>(key: &'a [u8], namespace: &str) -> Option<&'a [u8]> {
    let (rest, _name) = split_last(key)?;
    let (rest, _) = split_last(rest).filter(|(_, last)| *last == namespace.as_bytes())?;
    // After a group, the namespace's place holds the type of a cluster-scoped object.
    let (rest, _) = split_last(rest).filter(|(_, last)| !is_group(last))?;
    let prefix = match split_last(rest) {
        // A prefix may have a dot too, as `/openshift.io` does.
        Some((before, last)) if is_group(last) && !before.is_empty() => before,
        _ => rest,
    };
    key.get(..=prefix.len())
}

fn is_group(segment: &[u8]) -> bool {
    segment == b"services" || segment.contains(&b'.')
}

fn split_last(path: &[u8]) -> Option<(&[u8], &[u8])> {
    let (before, last) = path.split_at_checked(path.iter().rposition(|byte| *byte == b'/')?)?;
    Some((before, last.get(1..)?))
}

#[cfg(test)]
mod tests {
    use kube_objects::Namespaces;

    use super::*;

    #[test]
    fn the_prefix_that_is_named_selects_the_key() {
        for (key, expected) in [
            ("/openshift.io/routes/shop/web", Some("/openshift.io/")),
            ("/kubernetes.io/services/specs/shop/web", Some("/kubernetes.io/")),
            ("/second/plane/example.com/widgets/shop/a", Some("/second/plane/")),
            ("/secrets/shop/db", Some("/")),
            ("/registry/secrets/shop-2/db", None),
            ("/registry/example.com/shop/cluster-scoped", None),
            ("/registry/namespaces/shop", None),
            ("/shop/cart", None),
        ] {
            assert_eq!(prefix_of(key.as_bytes(), "shop"), expected.map(str::as_bytes), "{key}");
            if let Some(prefix) = expected {
                let names = Names::new(prefix, Namespaces::One("shop".into())).unwrap();
                assert!(names.whole_namespace().unwrap()[1].contains(key.as_bytes()), "{key}");
            }
        }
    }
}
