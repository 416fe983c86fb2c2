//! Runs the operations of a plan, and lets some of them overlap.

use std::time::Duration;

use anyhow::Result;
use tests::scenario::{
    OPERATORS, SIDECARS,
    fault_points::{Answer, FaultPoints},
};
use tokio::time::{sleep, timeout};

use super::{
    modes::Tls,
    plan::{Operation, Plan},
    world::World,
};

/// An operation that has fewer fault points has ended by then.
const REACH: Duration = Duration::from_secs(15);
/// Some operations wait for the program that is held.
const HOLD: Duration = Duration::from_secs(5);
/// The programs also pass these points at rest.
const ROUTINE: [&str; 3] = ["-report", "-admit", "-piece"];

/// Adds the names of the operations that were not skipped to `ran`.
pub async fn run(
    world: &mut World<'_>,
    points: &FaultPoints,
    plan: &Plan,
    ran: &mut Vec<String>,
) -> Result<()> {
    world.create(&plan.config).await?;
    world.settled_policy = world.spec["backup"].clone();
    world.begin_work();
    world.settle().await?;
    world.stays_healthy(Duration::ZERO).await?;
    world.must_stay_healthy = true;

    let mut interruption = None;
    let mut is_held = false;
    let mut is_midway = false;
    for (step, &operation) in plan.operations.iter().enumerate() {
        world.step = step;
        world.newcomers.clear();
        world.must_stay_healthy &= operation.is_routine();
        world.sandbox.say(&format!("operation {step}: {operation:?}"));
        match operation {
            Operation::Midway => is_midway = true,
            Operation::Hold { after } => interruption = Some((after, Answer::Wait)),
            Operation::Kill { after } => interruption = Some((after, Answer::Die)),
            _ => {
                let has_begun = while_held(points, begin(world, plan, operation)).await?;
                if has_begun {
                    ran.push(operation.name());
                } else {
                    world.sandbox.say("    skipped");
                }
                let interruption = interruption.take();
                let awaits_midway = std::mem::take(&mut is_midway);
                if has_begun && operation.starts_work() {
                    world.begin_work();
                    if awaits_midway && world.await_midway().await? {
                        ran.push(Operation::Midway.name());
                    }
                    is_held = interrupt(world, points, interruption).await;
                    if !is_held {
                        world.settle().await?;
                    }
                } else if std::mem::take(&mut is_held) && !world.is_at_rest() {
                    world.settle().await?;
                }
                Box::pin(world.judge_promise()).await?;
            }
        }
    }
    points.disarm();
    if is_held {
        world.settle().await?;
    }
    Ok(())
}

/// Lets a program that is held continue once the operation has begun.
async fn while_held<T>(points: &FaultPoints, beginning: impl Future<Output = T>) -> T {
    let mut beginning = std::pin::pin!(beginning);
    let early = timeout(HOLD, &mut beginning).await;
    points.disarm();
    match early {
        Ok(begun) => begun,
        Err(_) => beginning.await,
    }
}

/// Holds or kills the program that reaches the chosen fault point. Returns whether one is held.
async fn interrupt(
    world: &mut World<'_>,
    points: &FaultPoints,
    interruption: Option<(u8, Answer)>,
) -> bool {
    let Some((mut after, answer)) = interruption else { return false };
    let is_chosen = move |point: &str| {
        if ROUTINE.iter().any(|it| point.ends_with(it)) {
            return false;
        }
        let is_reached = after == 0;
        after = after.saturating_sub(1);
        is_reached
    };
    points.arm_when(is_chosen, answer);
    let Ok(Some(hit)) = timeout(REACH, points.hit()).await else {
        points.disarm();
        return false;
    };
    world.sandbox.say(&format!("    {answer:?} for {} at {}", hit.host, hit.point));
    if answer == Answer::Die {
        world.note_fault();
        // The status stays as it is until the program is back.
        sleep(HOLD).await;
    }
    answer == Answer::Wait
}

/// Returns false if the operation has nothing to work on.
async fn begin(world: &mut World<'_>, plan: &Plan, operation: Operation) -> Result<bool> {
    match operation {
        Operation::Write { count } => world.write(count).await,
        Operation::BackUp => world.back_up().await,
        Operation::Reimport { back } => world.reimport(back).await,
        Operation::Drill => world.drill().await,
        Operation::Scale => world.scale().await,
        Operation::Restart => world.restart().await,
        Operation::Upgrade => world.upgrade(plan.config.minor).await,
        Operation::Change { policy } => world.change(policy).await,
        Operation::PromoteCopy => world.promote_copy().await,
        Operation::AddVolumes => world.add_volumes().await,
        Operation::ChangeClass => world.change_class().await,
        Operation::AllowPlainClients => world.set_tls(Tls::Both).await,
        Operation::ApprovePlainClients => world.approve().await,
        Operation::RefusePlainClients => world.set_tls(Tls::Secure).await,
        Operation::TurnTlsOff => world.set_tls(Tls::Plain).await,
        Operation::RevertEdit => world.revert_edit().await,
        Operation::RotateKey => world.rotate_key().await,
        Operation::Pause => world.stop("paused").await,
        Operation::Hibernate => world.stop("hibernated").await,
        Operation::Resume => world.resume().await,
        Operation::Restore { to } => world.restore(to).await,
        Operation::Recreate { from } => world.recreate(from).await,
        Operation::Lose { members, with_volumes } => world.lose(members, with_volumes).await,
        Operation::Break { how } => Box::pin(world.break_member(how)).await,
        Operation::LoseService => Box::pin(world.lose_service()).await,
        Operation::Fill => Box::pin(world.fill()).await,
        Operation::LoseNamespace { from, twist } => world.lose_namespace(from, twist).await,
        Operation::Commit => Box::pin(world.commit()).await,
        Operation::Rehearse => Box::pin(world.rehearse()).await,
        Operation::RehearseAsIs => Box::pin(world.rehearse_as_is()).await,
        Operation::RehearseInNamespace => Box::pin(world.rehearse_in_namespace()).await,
        Operation::Decline => Box::pin(world.decline()).await,
        Operation::RebuildFromGit { obstacle, confirms } => {
            Box::pin(world.rebuild_from_git(obstacle, confirms)).await
        }
        Operation::KillSidecar => world.kill(SIDECARS).await,
        Operation::KillOperator => world.kill(OPERATORS).await,
        Operation::Empty { store } => world.empty(store).await,
        Operation::Remove { store } => world.remove(store).await,
        Operation::DeleteObject { of_log } => world.delete_object(of_log).await,
        Operation::ChangeUsers { removes } => Box::pin(world.change_users(removes)).await,
        Operation::ChangePassword => world.change_password().await,
        Operation::RevertVolume { chooses_present } => world.revert_volume(chooses_present).await,
        Operation::Hang => Ok(world.hang()),
        Operation::BreakCredentials { store, delete } => {
            world.break_credentials(store, delete).await
        }
        Operation::OverwriteKey => world.overwrite_key().await,
        Operation::DeleteSecret { secret } => world.delete_secret(secret).await,
        Operation::Quota { on, zero } => world.quota(on, zero).await,
        Operation::Repair => world.repair().await,
        Operation::Check { with_store } => world.check(with_store).await,
        Operation::Midway | Operation::Hold { .. } | Operation::Kill { .. } => Ok(false),
    }
}
