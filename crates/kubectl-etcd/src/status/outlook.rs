//! What a cluster would survive. Pure: it relies on the operator's verdicts, and asks no store.

mod answer;
mod data;
mod quorum;
#[cfg(test)]
mod tests;

use api::resources::Cluster;
use jiff::Timestamp;

use self::answer::{Answer, Loss};
use self::data::Backups;
use self::quorum::Voters;
use super::placement::Placement;
use super::text::Fact;

/// One answer for each kind of loss, the smallest first.
pub(super) fn answers(cluster: &Cluster, placement: &Placement, now: Timestamp) -> Vec<Answer> {
    let status = cluster.status.clone().unwrap_or_default();
    let backups = Backups { cluster, status: &status, now };
    let all_members = backups.without_members(placement);
    let voters = Voters::of(cluster, &status, &all_members);
    let forecasts = [
        (Loss::Member, voters.without_a_member()),
        (Loss::Node, voters.without_a_node()),
        (Loss::Zone, voters.without_a_zone(placement)),
        (Loss::AllMembers, all_members),
        (Loss::Kubernetes, backups.without_kubernetes(placement)),
    ];
    forecasts.into_iter().map(|(loss, forecast)| Answer { loss, forecast }).collect()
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
