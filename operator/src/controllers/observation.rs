//! The stage of a reconcile that reads Kubernetes, etcd and the sidecar's report.

use api::names::objects;
use api::resources::status::Question;
use kube::runtime::reflector::ObjectRef;
use planner::Archive;

use crate::clock::now;
use crate::controllers::context::Context;
use crate::controllers::evidence;
use crate::effective::Surroundings;
use crate::error::Error;
use crate::k8s::watches::{GuardedCluster, ReadFrom};
use crate::observe::backups::{archive::archive, divergence, needed};
use crate::observe::history::History;
use crate::observe::members::databases;
use crate::observe::state::ClusterState;
use crate::spec::Spec;

/// All that can be read without knowing how far the spec is followed.
pub struct Observation {
    pub spec: Spec,
    /// Its members and backups.
    pub state: ClusterState,
    /// What else limits the spec.
    pub surroundings: Surroundings,
    /// Which history a recovery restores, if the user has to choose.
    pub open_choice: Option<Question>,
}

pub async fn observe(
    key: &ObjectRef<GuardedCluster>,
    ctx: &Context,
    from: ReadFrom,
    history: &mut History,
) -> Result<Option<Observation>, Error> {
    let Some(mut state) = Box::pin(evidence::read(key, ctx, from, history)).await? else {
        return Ok(None);
    };
    let (spec, watches) = (Spec::validate(&state.cluster), &ctx.backup.watches);
    let service = objects::client_service(&spec.name.name);
    let service = ctx.caches.services.get(&ObjectRef::new(&service).within(&spec.name.namespace));
    let surroundings = Surroundings {
        held_encryption: Box::pin(needed::held_encryption(&state, &ctx.caches, watches)).await,
        is_server_a_user: Box::pin(history.known_user.exists(&spec, &state, now())).await,
        service_type: service.and_then(|it| it.spec.as_ref()?.type_.clone()),
        sees_nodes: ctx.caches.nodes.is_some(),
        restores_with_etcdutl: ctx.restores_with_etcdutl,
    };
    // How the backups are read depends on the members, and whether members are missed depends on the backups.
    state.observed.archive = Box::pin(archive(&state, watches, from)).await;
    let report = watches.report(&spec.uid);
    databases::add_store(&mut state.observed.space, &report);
    let narrowed = divergence::narrow(state.observed.archive.clone(), &state, &report);
    let open_choice = narrowed.as_ref().err().cloned();
    state.observed.archive = narrowed.unwrap_or(Archive::Diverged);
    let may_run = Box::pin(evidence::collect(&state, &spec, ctx, history)).await?;
    may_run.add_to(&mut state.observed, now());
    Ok(Some(Observation { spec, state, surroundings, open_choice }))
}
