//! Whether the running etcd cluster is whole and healthy.

use std::collections::{BTreeMap, BTreeSet};

use etcd::{AlarmKind, Member, MemberList, MemberStatus};
use planner::RunningCluster;
use planner::version::{LOWEST, Version};

use crate::observe::etcd::member_answer::OldMemberAnswer;

/// A running etcd cluster all of whose members answer, with the version of each.
pub(super) struct AnsweringCluster<'a> {
    pub(super) list: &'a MemberList,
    pub(super) members: Vec<(&'a Member, Version)>,
    /// The size of the largest database.
    pub(super) size: u64,
}

impl AnsweringCluster<'_> {
    pub(super) fn running(&self) -> RunningCluster {
        let name = |(member, _): &(&Member, Version)| (member.id.0, member.name.clone());
        let versions = self.members.iter().map(|(_, version)| version);
        RunningCluster {
            cluster_id: self.list.cluster_id.0,
            // There is always a member, since one has given the list.
            version: versions.min().cloned().unwrap_or_else(lowest),
            members: self.members.iter().map(name).collect::<BTreeMap<_, _>>(),
        }
    }
}

fn lowest() -> Version {
    let (major, minor, patch) = (3, 5, 11);
    Version { major, minor, patch, pre_release: None }
}

/// Checks that one whole, healthy etcd cluster answers, with versions that this operator runs.
pub(super) fn found<'a>(
    answers: &'a [OldMemberAnswer],
    list: Option<&'a MemberList>,
) -> Result<AnsweringCluster<'a>, String> {
    let statuses: Vec<(&str, &MemberStatus)> = answers
        .iter()
        .filter_map(|one| Some((one.url.as_str(), one.answer.status.as_ref().ok()?)))
        .collect();
    let errors = || answers.iter().filter_map(|one| one.answer.status.as_ref().err());
    if errors().any(|error| matches!(error, etcd::Error::AuthRequired(_))) {
        return Err("it requires a user and a password: create a Secret of type kubernetes.io/basic-auth with root's \
                    credentials, and name it in spec.auth.rootSecret"
            .into());
    }
    if let Some((first, rest)) = statuses.split_first()
        && let Some(other) = rest.iter().find(|one| one.1.cluster_id != first.1.cluster_id)
    {
        return Err(format!(
            "spec.adopt.endpoints lead to two etcd clusters, {} at {} and {} at {}: list the members of only one",
            first.1.cluster_id, first.0, other.1.cluster_id, other.0
        ));
    }
    let Some(list) = list else {
        return Err(match errors().next() {
            Some(error) => format!("spec.adopt.endpoints do not answer: {error}"),
            None => "it has no quorum: start the members that are down".into(),
        });
    };
    let mut members = Vec::new();
    for member in &list.members {
        let (name, id) = (&member.name, member.id);
        let status = statuses.iter().map(|(_, status)| *status).find(|it| it.member_id == id);
        if member.is_learner || name.is_empty() {
            return Err(format!(
                "its member {id} is a learner or has not started: promote or start it, or remove it with `etcdctl \
                 member remove {id}`"
            ));
        }
        let Some(status) = status else {
            return Err(format!(
                "its member {name} does not answer at {}: start it, add its working URL to spec.adopt.endpoints, or \
                 remove it with `etcdctl member remove {id}`",
                member.client_urls.join(", ")
            ));
        };
        let version = status.version.parse::<Version>().ok().filter(Version::is_supported);
        let Some(version) = version else {
            return Err(format!(
                "its member {name} runs etcd {}, and this operator supports {LOWEST} to 3.7: upgrade it first",
                status.version
            ));
        };
        members.push((member, version));
    }
    let minors: BTreeSet<u64> = members.iter().map(|(_, version)| version.minor).collect();
    if minors.len() > 1 {
        return Err("its members run different minor versions: finish the upgrade first".into());
    }
    if statuses.iter().any(|(_, status)| status.is_frozen()) {
        return Err(
            "it is frozen and refuses writes: to end that, run `etcdctl alarm disarm`".into()
        );
    }
    let mut alarms = statuses.iter().flat_map(|(_, status)| status.alarms());
    if let Some(alarm) = alarms.next() {
        return Err(match alarm.kind {
            AlarmKind::NoSpace => "its database is full: compact it, defragment every member, and clear the alarm with \
                                   `etcdctl alarm disarm`"
                .into(),
            AlarmKind::Corrupt => format!(
                "its members hold different data (CORRUPT alarm of member {}): repair that first",
                alarm.member_id
            ),
        });
    }
    let size = statuses.iter().map(|(_, status)| status.db_size).max().unwrap_or_default();
    Ok(AnsweringCluster { list, members, size })
}
