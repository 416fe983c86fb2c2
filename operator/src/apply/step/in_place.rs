//! Steps of a restore in place.

use api::resources::{InPlaceRestoreStatus, status::ClusterStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use planner::InPlaceRestore;

use crate::apply::step::StepRunner;
use crate::clock;
use crate::error::Error;
use crate::record::restore::whole_seconds;
use crate::spec::in_place;
use crate::status::outcome::StepOutcome;

/// How many restores the status remembers.
const REMEMBERED: usize = 10;

impl StepRunner<'_> {
    /// Records that a restore begins, is given up, or has ended without a change.
    pub(crate) async fn record_in_place(
        &mut self,
        record: Option<&InPlaceRestore>,
    ) -> Result<StepOutcome, Error> {
        let Some(record) = record else { return self.update_status(|it| drop(finish(it))).await };
        let new = self.current.restore_request.as_deref().and_then(|request| {
            let selected = request.status.as_ref()?.selected.clone()?;
            let (name, asked) = (request.name_any(), in_place::asked(request));
            let began = Time(record.began);
            Some(InPlaceRestoreStatus {
                name,
                uid: record.id.clone(),
                asked,
                selected,
                began,
                finished: None,
                failure: None,
                undo: None,
            })
        });
        self.update_status(|status| match running(status) {
            Some(row) => row.failure.clone_from(&record.failure),
            None => add(&mut status.in_place_restores, new),
        })
        .await
    }
}

/// The restore that is under way.
pub(super) fn running(status: &mut ClusterStatus) -> Option<&mut InPlaceRestoreStatus> {
    status.in_place_restores.last_mut().filter(|row| row.finished.is_none())
}

pub(super) fn finish(status: &mut ClusterStatus) -> Option<InPlaceRestoreStatus> {
    let row = running(status)?;
    row.finished = Some(Time(whole_seconds(clock::now())));
    Some(row.clone())
}

/// The last successful restore stays, since it says which backups a recovery may use.
fn add(rows: &mut Vec<InPlaceRestoreStatus>, new: Option<InPlaceRestoreStatus>) {
    rows.extend(new);
    if rows.len() > REMEMBERED {
        let is_needed = rows.iter().rposition(InPlaceRestoreStatus::has_succeeded) == Some(0);
        rows.remove(usize::from(is_needed));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn row(name: usize, failure: Option<&str>) -> InPlaceRestoreStatus {
        let time = "2026-11-24T03:00:00Z";
        let backup = json!({"id": "b", "manifestDigest": "ab", "location": "s3://b", "revision": 1, "finishTime": time});
        serde_json::from_value(json!({
            "name": name.to_string(), "uid": "u", "began": time, "finished": time, "failure": failure,
            "selected": {"backup": backup, "revision": 1, "message": ""},
        }))
        .unwrap()
    }

    #[test]
    fn the_last_success_outlasts_any_number_of_failures() {
        let mut rows = vec![row(0, None), row(1, None)];
        (2..30).for_each(|name| add(&mut rows, Some(row(name, Some("no")))));
        let names: Vec<&str> = rows.iter().map(|row| row.name.as_str()).collect();
        assert_eq!(names, ["1", "21", "22", "23", "24", "25", "26", "27", "28", "29"]);
    }
}
