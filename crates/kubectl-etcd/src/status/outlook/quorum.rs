//! Whether a quorum outlasts the loss of a member, a node or a zone. Each answer is for the worst one to lose.

use std::collections::BTreeMap;

use api::resources::Cluster;
use api::resources::spec::StorageType;
use api::resources::status::{ClusterStatus, Health, MemberStatus, Role};

use super::answer::{Forecast, Outcome, listed};
use crate::status::placement::{ZONE_LABEL, Zones};

pub(super) struct Voters<'a> {
    cluster: &'a Cluster,
    count: usize,
    healthy: Vec<&'a MemberStatus>,
    /// What happens if all of them are lost.
    all_lost: &'a Forecast,
}

/// A node or a zone, with its healthy voters.
struct Domain<'a> {
    name: &'a str,
    members: Vec<&'a str>,
}

impl<'a> Voters<'a> {
    pub fn of(cluster: &'a Cluster, status: &'a ClusterStatus, all_lost: &'a Forecast) -> Self {
        let voters = status
            .member_statuses
            .iter()
            .filter(|it| !matches!(it.role, Role::Learner | Role::Unstarted));
        let healthy = voters.clone().filter(|it| it.health == Health::Healthy).collect();
        Self { cluster, count: voters.count(), healthy, all_lost }
    }

    pub fn without_a_member(&self) -> Forecast {
        if self.count == 1 {
            return self.all_lost.clone();
        }
        self.without_any_voter().unwrap_or_else(unaffected)
    }

    pub fn without_a_node(&self) -> Forecast {
        match self.fullest(|member| member.node.as_ref()) {
            Ok(node) => self.without(&node, "on"),
            Err(member) => self.unknown(&format!("the node of {member} is not known")),
        }
    }

    pub fn without_a_zone(&self, zones: &'a Zones) -> Forecast {
        let zones = match zones {
            Ok(zones) => zones,
            Err(why) => return self.unknown(why),
        };
        match self.fullest(|member| zones.get(member.node.as_ref()?)) {
            Ok(zone) => {
                let mut forecast = self.without(&zone, "in");
                if forecast.outcome != Outcome::Unaffected {
                    forecast.notes.extend(self.how_to_spread());
                }
                forecast
            }
            Err(member) => self.unknown(&format!("the node of {member} has no label {ZONE_LABEL}")),
        }
    }

    fn keeps_quorum_without(&self, lost: usize) -> bool {
        self.healthy.len().saturating_sub(lost) > self.count / 2
    }

    /// The answer if no voter can be spared, wherever it runs.
    fn without_any_voter(&self) -> Option<Forecast> {
        let details = match (self.healthy.len(), self.count) {
            _ if self.keeps_quorum_without(1) => return None,
            _ if !self.keeps_quorum_without(0) => "no quorum is serving now".to_owned(),
            (healthy, count) if healthy < count => {
                format!("only {healthy} of {count} members are healthy")
            }
            (_, count) => format!("a cluster of {count} cannot spare a member"),
        };
        Some(Forecast::new(Outcome::Downtime, &details))
    }

    fn unknown(&self, why: &str) -> Forecast {
        self.without_any_voter().unwrap_or_else(|| Forecast::new(Outcome::Unknown, why))
    }

    /// The domain with the most healthy voters, or a voter whose domain is unknown.
    fn fullest(
        &self,
        domain_of: impl Fn(&'a MemberStatus) -> Option<&'a String>,
    ) -> Result<Domain<'a>, &'a str> {
        let mut domains = BTreeMap::<&str, Vec<&str>>::new();
        for member in &self.healthy {
            let domain = domain_of(member).ok_or(member.name.as_str())?;
            domains.entry(domain).or_default().push(&member.name);
        }
        let (name, members) =
            domains.into_iter().max_by_key(|(_, members)| members.len()).unwrap_or_default();
        Ok(Domain { name, members })
    }

    fn without(&self, Domain { name, members }: &Domain<'_>, preposition: &str) -> Forecast {
        let has_all = !members.is_empty() && members.len() == self.count;
        let mut forecast = match self.without_any_voter() {
            _ if self.keeps_quorum_without(members.len()) => unaffected(),
            _ if has_all => Forecast::new(
                Outcome::Downtime,
                &format!(
                    "every member is {preposition} {name}; if their data is lost too, see \"all members\""
                ),
            ),
            Some(forecast) => forecast,
            None => Forecast::new(
                Outcome::Downtime,
                &format!(
                    "{} are {preposition} {name}, which must return or be declared lost",
                    listed(members)
                ),
            ),
        };
        let policy = self.cluster.spec.backup.as_ref();
        if policy.is_some_and(|policy| policy.storage_type() == StorageType::PersistentVolume) {
            let effect = if has_all {
                "its backups can be lost too"
            } else {
                "backups and recoveries wait for it"
            };
            forecast.notes.push(format!("if the backup volume is there, {effect}"));
        }
        forecast
    }

    /// The operator moves a member only while all are healthy.
    fn how_to_spread(&self) -> Option<String> {
        let is_whole = usize::try_from(self.cluster.spec.size) == Ok(self.count)
            && self.healthy.len() == self.count;
        let advice = "the operator moves one once spec.pod spreads members over zones, and a third zone has a free node";
        (is_whole && self.count >= 3).then(|| advice.to_owned())
    }
}

fn unaffected() -> Forecast {
    Forecast::new(Outcome::Unaffected, "no downtime and no loss")
}
