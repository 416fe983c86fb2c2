//! The part of etcd's authentication in the reconcile of a cluster.

use api::resources::status::Problem;

use crate::apply::authentication;
use crate::clock::now;
use crate::controllers::context::Context;
use crate::controllers::decision::{Decision, backup_context};
use crate::observe::history::History;

/// Switches etcd's authentication on or off. Returns what keeps the operator from it, or that clients are
/// refused.
pub async fn apply(decided: &Decision, ctx: &Context, history: &mut History) -> Option<Problem> {
    let Decision { current, cluster, plan, .. } = decided;
    let last = &mut history.authentication;
    let at = &backup_context(cluster, ctx);
    let problem = authentication::follow_spec(at, current, plan, last).await;
    match problem {
        None => history.client_access.problem(current, now()).await,
        problem => problem,
    }
}
