//! Which modes the members should get now. Pure.

use std::collections::BTreeMap;

use api::resources::status::MemberModes;
use planner::{Mode, Modes, Storage, TlsMode};

use crate::effective::obstacles;
use crate::effective::volumes::with_possible_size;
use crate::observe::state::ClusterState;
use crate::spec::Effective;
use crate::spec::modes::{RequestedVolume, recorded};

/// Adds the members' modes, and the size of new volumes.
#[must_use]
pub fn with_modes(cluster: Effective, current: &ClusterState) -> Effective {
    let cluster = with_wanted_modes(cluster, current);
    // Members move to the spec's size only after their databases were found to fit. Nothing checks a backup that way.
    // The member that is being replaced was measured before, so one missed answer does not resize its successor.
    let replaced = current.observed.record.rollout.as_ref().and_then(|it| it.recreating);
    let mut measured = current.observed.space.databases.keys().chain(&replaced);
    let is_moving = current.observed.record.restore.is_none()
        && measured.any(|number| cluster.modes.has_other_storage(*number));
    if is_moving { cluster } else { with_possible_size(cluster, &current.claims) }
}

/// Without a record, admission has refused every change, and all pods follow the spec.
fn with_wanted_modes(mut cluster: Effective, current: &ClusterState) -> Effective {
    let Some(record) = recorded(&current.cluster) else { return cluster };
    let members = crate::observe::members::modes::read(&cluster, &current.pods, &current.claims);
    let has_data_in_pods = members.values().any(|mode| mode.storage == Storage::Pod);
    let wanted_storage = wanted_storage(&cluster, record);
    let new = cluster.tls_progress.modes.new;
    let can_have_it = cluster.tls_mode() == new && current.certificates.are_usable();
    cluster.plain_peers = plain_peers(&members, current);
    cluster.modes = Modes { members, wanted_tls: can_have_it.then_some(new), wanted_storage };
    if let Some(problem) = obstacles::too_small(&cluster, current) {
        cluster.problems.push(problem);
        cluster.modes.wanted_storage = None;
        // A lost member must still be replaced.
        cluster.storage.take_if(|_| has_data_in_pods);
    }
    // The new volumes are untried, and may be too small for the backup. The restored member moves afterwards.
    cluster.storage.take_if(|_| !record.has_volumes && current.observed.record.restore.is_some());
    cluster
}

/// A missing field never takes a volume away. Admission cannot ensure that for a Cluster that takes volumes over.
fn wanted_storage(cluster: &Effective, record: MemberModes) -> Option<Storage> {
    let Some(storage) = &cluster.storage else {
        return (!record.has_volumes).then_some(Storage::Pod);
    };
    let requested = RequestedVolume::of(&storage.spec);
    let lacks_class = record.has_storage_class && requested.storage_class_name.is_none();
    (!lacks_class).then(|| Storage::Volume(requested.annotation()))
}

/// A joiner must name every member by the URL in etcd's list, including one that has lost its pod.
fn plain_peers(members: &BTreeMap<u32, Mode>, current: &ClusterState) -> BTreeMap<u32, bool> {
    let listed = current.etcd.list.iter().flat_map(|(list, _)| &list.members);
    let by_url = listed.flat_map(|member| &member.peer_urls).filter_map(|url| {
        Some((current.name.number_of_peer_url(url)?, url.starts_with("http://")))
    });
    let by_mode = members.iter().map(|(&number, mode)| (number, mode.tls != TlsMode::Secure));
    by_url.chain(by_mode).collect()
}
