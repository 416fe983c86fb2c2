//! What keeps the members from the storage or the TLS mode of the spec.

use api::names::reason::Reason;
use api::names::{annotations, objects, reason::Need};
use api::resources::quantity::bytes;
use api::resources::status::Problem;
use planner::TlsMode;

use crate::observe::state::ClusterState;
use crate::resources::pod_settings::etcd_settings;
use crate::spec::confirmation::is_confirmed;
use crate::spec::{self, Effective, question};

const MIB: u64 = 1024 * 1024;
const NEEDS_APPROVAL: &str = "spec.TLS.plainClients: Allow needs your approval, because clients could then connect without a certificate";

/// One member whose database exceeds its quota or its volume stops all writes. A tenth stays free for those during the
/// change.
pub fn too_small(cluster: &Effective, current: &ClusterState) -> Option<Problem> {
    let quota = etcd_settings(cluster).quota_backend_bytes;
    let volume = cluster.storage.as_ref().and_then(spec::size).and_then(bytes);
    let volume = volume.and_then(|it| u64::try_from(it).ok()).unwrap_or(u64::MAX);
    let room = quota.min(volume);
    let databases = current.observed.space.databases.iter();
    let shrinking = databases
        .filter(|(number, it)| cluster.modes.has_other_storage(**number) && room < it.quota);
    let size = shrinking.map(|(_, database)| database.size).max()?;
    let (limit, or_quota) = if volume < quota {
        ("that volume", "")
    } else {
        ("its quota there", ", half of which is the default quota, or spec.etcd.quotaBackendBytes")
    };
    (size > room / 10 * 9).then(|| Problem::new(Reason::VolumeTooSmall, format!(
            "no member is moved to a new volume, because the database has {} MiB and {limit} would be {} MiB: raise \
             the size in spec.storage{or_quota}",
            size.div_ceil(MIB),
            room / MIB
        )))
}

/// Whether the user has approved that a secure cluster serves plain clients again.
pub fn may_open(current: &ClusterState) -> bool {
    is_confirmed(&current.cluster, annotations::ALLOW_PLAIN_CLIENTS)
}

/// Why members must not serve both schemes. A cluster that has served is healed and backed up meanwhile.
/// `is_other_user` is the answer of `KnownUser`.
pub fn of_tls(
    cluster: &Effective,
    current: &ClusterState,
    is_other_user: Option<bool>,
) -> Option<Problem> {
    let progress = cluster.tls_progress;
    if progress.wanted != TlsMode::Both && !progress.is_starting() {
        return None;
    }
    let blocks = !current.observed.has_served();
    let problem = |reason, message| Some(Problem::new(reason, message).blocking(blocks));
    if blocks && cluster.desired.adopts.is_some() {
        let message = "TLS cannot be turned on during an adoption: remove spec.TLS.plainClients, use the TLS settings \
                       of the running etcd, and change them after the adoption";
        return Some(problem(Reason::TlsWaiting, message.to_owned())?.needing(Need::User));
    }
    if progress.needs_approval() && !may_open(current) {
        let message = format!(
            "{NEEDS_APPROVAL}: run {}, or set it to Refuse",
            question::command(&current.cluster)
        );
        let allow = question::choice(
            annotations::ALLOW_PLAIN_CLIENTS,
            cluster.uid.clone(),
            "the members are changed one at a time, and then serve clients with and without TLS".into(),
            "access control by certificates: anyone who reaches port 2379 can connect, without encryption".into(),
        );
        let asked = question::question(NEEDS_APPROVAL.into(), vec![allow]);
        return Some(problem(Reason::ApprovalRequired, message)?.asking(Some(asked)));
    }
    let gateway = current.certificates.gateway.as_ref()?;
    let clients = objects::client_user(&cluster.name.name);
    let is_user = |name: &str| is_other_user == Some(true) || name == etcd::ROOT || name == clients;
    if let Some(message) = gateway.problem(is_user) {
        return problem(Reason::CertificateUnusable, message);
    }
    if is_other_user.is_none() && progress.modes.new != TlsMode::Both {
        let message = "the TLS mode is not changed until etcd says whether the server certificate names one of its users";
        return problem(Reason::TlsWaiting, message.to_owned());
    }
    None
}
