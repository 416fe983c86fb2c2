//! `--defaults`: Clusters with nothing but a size and a store, under a client that keeps writing.
//!
//! | Rule | What must hold |
//! |---|---|
//! | `Kept` | Killed pods and a deletion lose no acknowledged write, unless the answer was `start-empty`. A restore under another name loses at most those of the last `maxLoss` |
//! | `NeverEmpty` | No client sees an empty etcd after the first write, unless the answer was `start-empty` |
//! | `Closed` | No member serves a client that lacks the certificate from the connection Secret |
//! | `Asked` | A first installation asks nothing. After a deletion, one answer is enough |
//! | `Recovers` | Each step ends with a cluster that runs and accepts writes. Killed pods need no answer |
//!
//! The ledger can follow a cluster that has broken the first three, so a run goes on and reports each kind once.
//!
//! These Clusters select no nodes, so do not run them beside a mode that kills one. They have the default version of
//! etcd, whatever `minor` says. The fixed plan `defaults.json` has every kind of step.

mod answers;
mod clients;
pub mod plan;
mod steps;

use std::time::Instant;

use anyhow::Result;
use serde_json::json;

use self::plan::{Feature, Plan};
use super::{plan::Store, world::World};
use crate::{
    ledger::StateId,
    rules::{Outcome, Rule, Violation},
};

struct Run<'a, 'w> {
    world: &'a mut World<'w>,
    violations: &'a mut Vec<Violation>,
    /// The name of the present step, which is the subject of its violations.
    subject: String,
    /// When the client learned of each state.
    seen: Vec<(Instant, StateId)>,
    may_lose: Loss,
}

/// What the next Cluster may lack when it first serves.
#[derive(Clone, Copy, Debug)]
enum Loss {
    Nothing,
    After(StateId),
    Everything,
}

pub async fn run(world: &mut World<'_>, plan: &Plan, outcome: &mut Outcome) -> Result<()> {
    let has = |feature| plan.config.features.contains(&feature);
    let backup = if has(Feature::Bucket) {
        json!({"s3": world.bucket(Store::First).await?})
    } else {
        json!({"pv": {"volumeSizeInMB": 1024}})
    };
    world.spec = json!({"size": if has(Feature::ThreeMembers) { 3 } else { 1 }, "backup": backup});
    let mut run = Run {
        world,
        violations: &mut outcome.violations,
        subject: "Install".to_owned(),
        seen: Vec::new(),
        may_lose: Loss::Nothing,
    };
    run.install().await?;
    for (index, &step) in plan.operations.iter().enumerate() {
        run.world.sandbox.say(&format!("operation {index}: {step:?}"));
        run.world.step = index;
        run.subject = step.name();
        run.take(step).await?;
        outcome.ran.push(step.name());
    }
    Ok(())
}

impl Run<'_, '_> {
    /// Records a violation after which the run can go on.
    fn report(&mut self, rule: Rule, subject: &str, details: String) {
        let violation =
            Violation { rule, subject: subject.to_owned(), step: self.world.step, details };
        if self.violations.iter().all(|it| it.kind() != violation.kind()) {
            self.world.sandbox.say(&format!("{}: {}", violation.kind(), violation.details));
            self.violations.push(violation);
        }
    }
}
