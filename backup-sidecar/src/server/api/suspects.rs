//! `GET /v1/suspects`: the backups that were taken from corrupt members, and which of them a recovery skips.
//!
//! A member's data turns wrong at an unknown time, and stays wrong. So of its backups from which the change log leads to
//! the newest data, the earliest is the most likely to be right. Nothing is marked as damaged: a later one is needed
//! again if that backup or the log is lost.

use api::sidecar_protocol::corruption::SuspectBackup;
use archive::formats::log::{self, Run, UsersChanged};
use archive::formats::manifest::Reason;
use archive_reader::{Backup, reason_name};
use axum::extract::{RawQuery, State};
use axum::http::StatusCode;
use axum::response::Response;

use super::{answers::json, failure::Failure, parameters::Parameters, state::Api};

pub(super) async fn list(
    State(api): State<Api>,
    RawQuery(query): RawQuery,
) -> Result<Response, Failure> {
    let parameters = Parameters::of(query.as_deref());
    let listed = |name: &str| parameters.text(name).unwrap_or_default().split(',').collect();
    let members: Vec<&str> = listed("members");
    let refused: Vec<&str> = listed("refused");
    let stores = api.stores(&parameters)?;
    let catalog = stores.catalog_of(None).await?;
    let usable = catalog.backups.iter().map(AsRef::as_ref);
    let usable: Vec<&Backup> =
        usable.filter(|one| one.is_good() && !refused.contains(&one.stored.id.as_str())).collect();
    // A passed drill is not enough: an older record may be of a drill that compared the backup with its own source.
    let is_doubted = |one: &Backup| corrupt_source(one, &members).is_some();
    let skipped = if usable.first().is_some_and(|newest| is_doubted(newest)) {
        count_skipped(&usable, stores.log(None).await?, is_doubted)
    } else {
        0
    };
    let suspects = usable.iter().enumerate().filter_map(|(index, one)| {
        let mut suspect =
            SuspectBackup { member: corrupt_source(one, &members)?, ..SuspectBackup::default() };
        suspect.id.clone_from(&one.stored.id);
        suspect.is_proven = is_proven(one);
        suspect.is_skipped = index < skipped;
        Some(suspect)
    });
    json(StatusCode::OK, &suspects.collect::<Vec<_>>())
}

fn corrupt_source(backup: &Backup, members: &[&str]) -> Option<String> {
    let source = format!("{:x}", backup.source_member?.0);
    members.contains(&source.as_str()).then_some(source)
}

fn is_proven(backup: &Backup) -> bool {
    backup.listed.as_ref().is_some_and(|listed| listed.drills().any(|(_, has_passed)| has_passed))
}

/// How many of the newest backups can be replaced by the next one and the change log.
fn count_skipped(
    newest_first: &[&Backup],
    mut runs: Vec<Run>,
    is_doubted: impl Fn(&Backup) -> bool,
) -> usize {
    let Some(newest) = newest_first.first() else { return 0 };
    let cluster = &newest.stored.etcd_cluster_id;
    runs.retain(|run| {
        run.info.as_ref().map(|info| String::from(info.cluster.etcd_cluster_id)) == *cluster
    });
    // Without a log nothing shows that the users and leases are the same.
    if runs.is_empty() {
        return 0;
    }
    let pairs = newest_first.iter().zip(newest_first.iter().skip(1));
    let replaceable = pairs.take_while(|(later, earlier)| {
        is_doubted(later)
            && is_routine(later)
            && earlier.stored.etcd_cluster_id == *cluster
            && earlier.stored.auth_enabled == later.stored.auth_enabled
            && log::path(&runs, earlier.id.revision(), newest.id.revision()).is_ok()
    });
    replaceable.count()
}

/// Whether the backup was taken for nothing that the change log lacks, such as new users or the last state of a cluster.
fn is_routine(backup: &Backup) -> bool {
    let reasons = [Reason::Scheduled, Reason::OnDemand].map(reason_name);
    reasons.contains(&backup.stored.reason.as_str())
        && backup.stored.request.as_deref().and_then(UsersChanged::of_order).is_none()
}
