//! Works out how far the spec can be followed now: the members' modes, TLS, and the template of new pods. Pure.

pub mod exposure;
pub mod modes;
pub mod obstacles;
pub mod volumes;

use api::names::condition::TLS_READY;
use api::names::reason::Reason;
use api::resources::status::Problem;

use crate::certificates::cache::Certificates;
use crate::observe::state::ClusterState;
use crate::spec::held_encryption::HeldEncryption;
use crate::spec::pod_template::PodTemplate;
use crate::spec::{Effective, Spec};

/// What limits the spec, besides the members.
pub struct Surroundings {
    /// The encryption that the sidecar has to keep.
    pub held_encryption: HeldEncryption,
    /// Whether the server certificate names a user of etcd. `None` until etcd has said that.
    pub is_server_a_user: Option<bool>,
    /// The present type of the Service for clients.
    pub service_type: Option<String>,
    pub sees_nodes: bool,
    pub restores_with_etcdutl: bool,
}

impl Effective {
    /// Its `problems` also say what is not followed.
    pub fn of(spec: Spec, current: &ClusterState, around: Surroundings) -> Self {
        let unlimited = Self {
            held_encryption: around.held_encryption,
            tls: current.certificates.tls.clone(),
            sees_nodes: around.sees_nodes,
            restores_with_etcdutl: around.restores_with_etcdutl,
            ..Self::without_members(spec)
        };
        let mut cluster = modes::with_modes(unlimited, current);
        cluster.problems.extend(certificate_problems(&current.certificates));
        let last_good = PodTemplate::read(&current.cluster);
        cluster.followed = cluster.followed.for_new_pods(&current.observed, last_good);
        let of_tls = obstacles::of_tls(&cluster, current, around.is_server_a_user);
        cluster.modes.wanted_tls.take_if(|_| of_tls.is_some());
        let exposed =
            exposure::limit(&mut cluster.service, around.service_type.as_deref(), current);
        cluster.problems.extend(of_tls.into_iter().chain(exposed));
        cluster
    }
}

fn certificate_problems(certificates: &Certificates) -> impl Iterator<Item = Problem> {
    certificates.problems.iter().map(|found| {
        let problem = Problem::new(found.reason, &found.message);
        let blocks = problem.condition() == TLS_READY && !certificates.is_starting
            || found.reason == Reason::TokenKeyUnusable;
        problem.blocking(blocks)
    })
}
