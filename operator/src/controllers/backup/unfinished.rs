//! The Backups that their controller still has work with. The others are most of all objects, and stay unparsed.

use futures::{StreamExt, future};
use kube::runtime::reflector::{self, ObjectRef, Store};
use kube::runtime::watcher::Event;

use super::next_step;
use crate::k8s::cache::Cache;
use crate::k8s::watches::{GuardedBackup, Trigger};

/// A store for the controller, and the changes that concern it.
pub fn select(
    all: Cache<GuardedBackup>,
    changes: Trigger<GuardedBackup>,
) -> (Trigger<GuardedBackup>, Store<GuardedBackup>) {
    let (store, mut writer) = reflector::store();
    // Makes the store ready. Each reconcile waits for the caches itself.
    writer.apply_watcher_event(&Event::InitDone);
    let changes = changes.filter(move |changed| {
        let Ok(backup) = changed else { return future::ready(false) };
        let is_done = backup.0.as_ref().is_ok_and(next_step::is_done);
        let has_work = !is_done && all.get(&ObjectRef::from_obj(backup)).is_some();
        let event = if has_work { Event::Apply } else { Event::Delete };
        writer.apply_watcher_event(&event(backup.clone()));
        future::ready(has_work)
    });
    (changes.boxed(), store)
}
