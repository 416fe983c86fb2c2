//! Converts a hibernation between the status and the planner.

use api::resources::status::HibernationStatus;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use planner::Hibernation;

use crate::record::restore::{backup, pinned, whole_seconds};

pub fn read(status: &HibernationStatus) -> Hibernation {
    Hibernation {
        began: status.began.0,
        order: u32::try_from(status.order).unwrap_or_default(),
        ending: status.ending,
        backup: status.backup.as_ref().map(backup),
        auth_revision: status.auth_revision.and_then(|it| it.try_into().ok()),
    }
}

pub fn write(record: &Hibernation) -> HibernationStatus {
    HibernationStatus {
        began: Time(whole_seconds(record.began)),
        order: i32::try_from(record.order).unwrap_or(i32::MAX),
        ending: record.ending,
        backup: record.backup.as_ref().map(pinned),
        auth_revision: record.auth_revision.and_then(|it| it.try_into().ok()),
    }
}

#[cfg(test)]
mod tests {
    use planner::BackupRef;

    use super::*;

    #[test]
    fn what_is_written_is_read_back_whole() {
        let time = "2026-11-24T03:00:09Z".parse().unwrap();
        let backup = BackupRef {
            id: "b".into(),
            manifest_digest: "ab".into(),
            location: "s3://b/v1/shop/orders/u-1".into(),
            revision: 42,
            applied: Some(50),
            cluster_id: Some(0xc1),
            finished: time,
        };
        for (ending, backup) in [(false, None), (true, None), (true, Some(backup))] {
            let record =
                Hibernation { began: time, order: 3, ending, backup, auth_revision: Some(7) };
            let text = serde_json::to_string(&write(&record)).unwrap();
            assert_eq!(read(&serde_json::from_str(&text).unwrap()), record, "{text}");
        }
    }
}
