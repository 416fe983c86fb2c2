//! Warns of Kubernetes objects that would be put back in the middle of their deletion.
//!
//! An object with a finalizer or a grace period is first marked with `deletionTimestamp`, and deleted in a later
//! revision. So the revision before its deletion is too late.

use std::sync::Arc;

use archive_reader::{Keyspace, Selection, Sorted, Sorter, show_key};
use kube_objects::Names;

use super::difference::Difference;
use crate::reading::moment::blocking;
use crate::terminal::output;

/// A deleted namespace can have thousands of such pods.
const SHOWN: u64 = 10;

/// Returns the differences.
pub(super) async fn warn(
    keyspace: Arc<Keyspace>,
    selection: Selection,
    names: Names,
    mut differences: Sorted,
) -> anyhow::Result<Sorted> {
    blocking(move || {
        search(&keyspace, &selection, names.prefix().as_bytes(), &mut differences)?;
        Ok(differences)
    })
    .await
}

/// Reads the database only if a key below the API server's prefix is written.
fn search(
    keyspace: &Keyspace,
    selection: &Selection,
    prefix: &[u8],
    differences: &mut Sorted,
) -> anyhow::Result<()> {
    let is_object = |it: &Difference| !it.deletes() && it.key.starts_with(prefix);
    if !Difference::all(differences)?.any(|it| it.is_ok_and(|it| is_object(&it))) {
        return Ok(());
    }
    let mut marked = Sorter::default();
    keyspace.records(selection, |record| {
        if kube_objects::is_being_deleted(&record.value) {
            marked.push(&record.key, &row([record.mod_revision, record.sub_revision]))?;
        }
        Ok(())
    })?;
    let (mut marked, mut count) = (marked.finish()?.entries()?, 0);
    for difference in Difference::all(differences)? {
        let Difference { key, row: written, .. } = difference?;
        while marked.next_key().is_some_and(|next| next <= &key[..]) {
            if marked.next().transpose()?.is_some_and(|it| it.0 == key && it.1 == row(written)) {
                count += 1;
                if count <= SHOWN {
                    output::warn(format!(
                        "{} has a deletionTimestamp at that moment, so Kubernetes will delete it again; pick an earlier \
                         moment, or use `get --for-apply`",
                        show_key(&key)
                    ));
                }
            }
        }
    }
    if count > SHOWN {
        output::warn(format!(
            "the same applies to {}",
            output::counted(count - SHOWN, "more object")
        ));
    }
    Ok(())
}

fn row(row: [u64; 2]) -> Vec<u8> {
    row.map(u64::to_be_bytes).concat()
}
