//! The steps of `--defaults`, and the plan of a seed.

use fastrand::Rng;
use serde::{Deserialize, Serialize};

use crate::{kubernetes::plan::Wish, plan::Config};

pub type Plan = crate::plan::Plan<Feature, Step>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Feature {
    ThreeMembers,
    /// The store is a bucket, and not a volume.
    Bucket,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "do")]
pub enum Step {
    /// Kills the members and the sidecar at once.
    KillPods,
    /// Deletes the Cluster, and applies the same file. After `RestoreAs`, that file has `spec.restore`.
    Reapply { outage: Outage, wish: Wish },
    /// Restores the newest data under a new name, and moves the client there. The source is deleted before or after.
    RestoreAs { deletes_first: bool },
}

/// How long the store fails. A bucket hangs. A volume is deleted, and cannot be replaced until the Cluster is gone.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Outage {
    Never,
    UntilDeleted,
    /// The new Cluster begins without its bucket.
    UntilApplied,
}

impl Step {
    pub fn name(self) -> String {
        match self {
            Self::KillPods => "KillPods",
            Self::Reapply { outage: Outage::Never, .. } => "Reapply",
            Self::Reapply { .. } => "ReapplyWithoutStore",
            Self::RestoreAs { .. } => "RestoreAs",
        }
        .to_owned()
    }
}

/// Four steps in any order: one of each kind, and a second deletion. Only one has an outage, which takes over a minute.
pub fn generate(seed: u64) -> Plan {
    let mut rng = Rng::with_seed(seed);
    let mut features = vec![Feature::ThreeMembers, Feature::Bucket];
    features.retain(|_| rng.u8(..3) > 0);
    let outage = if rng.bool() { Outage::UntilDeleted } else { Outage::UntilApplied };
    let mut operations = vec![Step::KillPods, Step::RestoreAs { deletes_first: rng.bool() }];
    for outage in [Outage::Never, outage] {
        let wish = if rng.u8(..5) == 0 { Wish::Empty } else { Wish::Data };
        operations.push(Step::Reapply { outage, wish });
    }
    rng.shuffle(&mut operations);
    Plan { config: Config { minor: 7, features: features.into_iter().collect() }, operations }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeSet, path::Path};

    use super::*;

    #[test]
    fn the_fixed_plan_has_every_kind_of_step_that_a_seed_has() {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("kubernetes/defaults.json");
        let names = |plan: Plan| plan.operations.into_iter().map(Step::name);
        let fixed: BTreeSet<_> = names(Plan::read(&path).unwrap()).collect();
        assert_eq!(fixed, (0..20).map(generate).flat_map(names).collect());
    }
}
