//! What a cluster would survive. Pure: it relies on the operator's verdicts, and asks no store.

mod answer;
mod data;
mod quorum;
#[cfg(test)]
mod tests;

use api::resources::{Cluster, status::ClusterStatus};
use jiff::Timestamp;

use self::answer::{Answer, Forecast, Loss, Outcome};
use self::data::Backups;
use self::quorum::Voters;
use super::placement::Zones;
use super::text::Fact;
use super::verdict::is_outdated;

/// One answer for each kind of loss, the smallest first.
pub(super) fn answers(
    cluster: &Cluster,
    status: &ClusterStatus,
    zones: &Zones,
    now: Timestamp,
) -> Vec<Answer> {
    let backups = Backups { cluster, status, now };
    let all_members = backups.without_members();
    let voters = Voters::of(cluster, status, &all_members);
    let forecasts = [
        (Loss::Member, voters.without_a_member()),
        (Loss::Node, voters.without_a_node()),
        (Loss::Zone, voters.without_a_zone(zones)),
        (Loss::AllMembers, all_members),
        (Loss::Kubernetes, backups.without_kubernetes()),
    ];
    let unknown =
        is_outdated(status).then(|| Forecast::new(Outcome::Unknown, "the status is out of date"));
    forecasts
        .into_iter()
        .map(|(loss, forecast)| Answer { loss, forecast: unknown.clone().unwrap_or(forecast) })
        .collect()
}

/// Members that do not run have no downtime to forecast.
pub(super) fn concerns_stopped_cluster(answer: &Answer) -> bool {
    matches!(answer.loss, Loss::AllMembers | Loss::Kubernetes)
}

/// The rows for the screen.
pub(super) fn table(answers: &[Answer]) -> Vec<Fact> {
    let mut rows = vec![("If you lose", "You get".to_owned())];
    for Answer { loss, forecast } in answers {
        rows.push((loss.name(), forecast.message.clone()));
        rows.extend(forecast.notes.iter().map(|note| ("", format!("- {note}"))));
    }
    rows
}
