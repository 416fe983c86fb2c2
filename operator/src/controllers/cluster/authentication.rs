//! The part of etcd's authentication in the reconcile of a cluster.

use crate::apply::authentication;
use crate::apply::users::{Users, UsersState};
use crate::clock::now;
use crate::controllers::context::Context;
use crate::controllers::decision::{Decision, backup_context};
use crate::observe::clients::declared_users::AppliedUsers;
use crate::observe::history::History;
use crate::sidecar::state::BackupState;

/// Applies the declared users, and switches etcd's authentication on or off. The problems say what keeps the operator from
/// it, or that clients are refused.
pub async fn apply(
    decided: &Decision,
    backups: &BackupState,
    ctx: &Context,
    history: &mut History,
) -> UsersState {
    let Decision { current, cluster, plan, .. } = decided;
    let last = &mut history.authentication;
    let users = declared_users(decided, ctx, &mut history.users);
    let mut state = Box::pin(users.follow_spec(plan.phase, last.is_on(current), backups)).await;
    let at = &backup_context(cluster, ctx);
    let problem = match authentication::follow_spec(at, current, plan, last).await {
        None => history.client_access.problem(current, now()).await,
        problem => problem,
    };
    state.problems.splice(..0, problem);
    state
}

pub fn declared_users<'a>(
    decided: &'a Decision,
    ctx: &'a Context,
    applied: &'a mut AppliedUsers,
) -> Users<'a> {
    Users {
        at: backup_context(&decided.cluster, ctx),
        current: &decided.current,
        certificates: &ctx.certificates,
        events: &ctx.event_recorder,
        applied,
    }
}
