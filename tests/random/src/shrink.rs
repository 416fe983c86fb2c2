//! Makes a failing plan as small as it can.

use anyhow::Result;

use crate::plan::{Item, Plan};

/// Drops operations and features while the plan still fails. `fails` returns the index of the operation that failed,
/// which for `plan` is `step`.
pub fn shrink<F: Item + Ord, O: Item>(
    mut plan: Plan<F, O>,
    step: usize,
    mut fails: impl FnMut(&Plan<F, O>) -> Result<Option<usize>>,
) -> Result<Plan<F, O>> {
    plan.operations.truncate(step + 1);
    let mut adopt = |plan: &mut Plan<F, O>, mut smaller: Plan<F, O>| -> Result<()> {
        if let Some(step) = fails(&smaller)? {
            smaller.operations.truncate(step + 1);
            *plan = smaller;
        }
        Ok(())
    };
    let mut size = plan.operations.len();
    while size > 1 {
        size = size.div_ceil(3);
        // The last operation is the one that fails.
        let mut end = plan.operations.len() - 1;
        while end > 0 {
            let start = end.saturating_sub(size);
            let mut smaller = plan.clone();
            smaller.operations.drain(start..end);
            adopt(&mut plan, smaller)?;
            end = start.min(plan.operations.len() - 1);
        }
    }
    for feature in plan.config.features.clone() {
        let mut smaller = plan.clone();
        smaller.config.features.remove(&feature);
        adopt(&mut plan, smaller)?;
    }
    Ok(plan)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{
        Config, Feature,
        Operation::{AddKey, Compact, Heal, Resume},
    };

    #[test]
    fn only_what_the_failure_needs_is_left() {
        let mut operations = vec![Compact; 20];
        operations[3] = AddKey;
        operations[11] = Resume;
        operations[17] = Heal;
        let config = Config { minor: 6, features: [Feature::Tls, Feature::Copy].into() };
        let fails = |plan: &Plan| {
            let has_cause = [AddKey, Resume].iter().all(|it| plan.operations.contains(it));
            let step = plan.operations.iter().position(|it| *it == Heal);
            Ok(step.filter(|_| has_cause && plan.config.has(Feature::Copy)))
        };
        let small = shrink(Plan { config, operations }, 17, fails).unwrap();
        assert_eq!(small.operations, [AddKey, Resume, Heal]);
        assert_eq!(small.config.features, [Feature::Copy].into());
    }
}
