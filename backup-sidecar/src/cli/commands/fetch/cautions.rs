//! Says where a fetched file is less safe than a data directory from `etcd-restore-init run`.

use std::fs::File;

use archive_reader::{Code, DatabaseFile, RestorePlan};
use snapshot::{AlarmKind, Database};

use crate::terminal::output;

/// `etcd-restore-init` clears outdated alarms, but other tools restore them.
pub(super) fn note_alarms(written: &DatabaseFile, plan: &mut RestorePlan) -> anyhow::Result<()> {
    let alarms = Database::open(File::open(&written.path)?, written.size)?.alarms()?;
    for (kind, name) in [(AlarmKind::NoSpace, "NOSPACE"), (AlarmKind::Corrupt, "CORRUPT")] {
        if alarms.iter().any(|alarm| alarm.kind == kind) {
            let text = format!(
                "the file has the alarm {name}, so the restored etcd refuses writes until you run `etcdctl alarm disarm`"
            );
            plan.warn(Code::Alarm, text);
        }
    }
    Ok(())
}

/// These are not warnings, because they depend on how the file is restored, and it may only be inspected.
pub(super) fn print(plan: &RestorePlan, is_bumped: bool) {
    if !is_bumped {
        output::note(
            "note: restoring this file takes etcd's revision back, so watchers can miss changes; restart all clients",
        );
    }
    output::note(
        "note: give etcdutl a new --initial-cluster-token, or clients such as Patroni may reject the restored etcd",
    );
    if plan.manifest.auth_enabled {
        output::note(
            "note: after the restore, restart the clients that log in with a password, or their requests time out",
        );
    }
}
