//! Scenarios in which a person edits the storage or TLS of a running cluster.

use crate::modes::Class::{Fast, Standard};
use crate::modes::{BOTH, Mode, PLAIN, SECURE};
use crate::recoveries;
use crate::scenario::{Scenario, is_thorough};
use crate::world::{Budget, Spec, Trouble};

pub(crate) fn chosen() -> Vec<Scenario> {
    let none = Budget::default;
    let quick = || Budget { deletes_at_once: true, ..none() };
    let troubled = |trouble| Budget { trouble: Some(trouble), ..quick() };
    let mut all = vec![
        // Volumes are added.
        of(1, &[PLAIN, PLAIN.on(Standard)], Budget { crashes: 1, ..none() }),
        of(1, &[PLAIN, PLAIN.on(Standard)], Budget { losses: 1, ..none() }),
        of(1, &[PLAIN, PLAIN.on(Standard), PLAIN], Budget { late_records: 1, ..quick() }),
        of(3, &[PLAIN, PLAIN.on(Standard), PLAIN], quick()),
        // Their class changes.
        of(1, &[PLAIN.on(Standard), PLAIN.on(Fast)], Budget { volume_losses: 1, ..quick() }),
        of(1, &[PLAIN.on(Standard), PLAIN.on(Fast)], Budget { disasters: 1, ..none() }),
        of(1, &[PLAIN.on(Standard), PLAIN.on(Fast)], Budget { template_changes: 1, ..quick() }),
        of(
            1,
            &[PLAIN.on(Standard), PLAIN.on(Fast), PLAIN.on(Standard)],
            troubled(Trouble::Provisioner),
        ),
        of(3, &[PLAIN.on(Standard), PLAIN.on(Fast)], troubled(Trouble::NoSpareNode)),
        // TLS is turned on.
        of(1, &[PLAIN, PLAIN.on(Standard), PLAIN], Budget { disasters: 1, ..quick() }),
        of(1, &[BOTH, PLAIN, BOTH], quick()),
        of(1, &[PLAIN, BOTH, SECURE], Budget { disasters: 1, ..none() }),
        of(
            1,
            &[PLAIN.on(Standard), BOTH.on(Standard), SECURE.on(Standard)],
            Budget { losses: 1, ..none() },
        ),
        of(1, &[BOTH, SECURE], Budget { node_failures: 1, ..quick() }),
        of(3, &[PLAIN.on(Standard), BOTH.on(Standard)], Budget { losses: 1, ..quick() }),
        of(3, &[PLAIN.on(Standard), BOTH.on(Standard), SECURE.on(Standard)], quick()),
        of(3, &[BOTH.on(Standard), SECURE.on(Standard)], Budget { disasters: 1, ..quick() }),
        // TLS is turned off, also before it is fully on. Each opening needs its own approval.
        of(
            1,
            &[PLAIN.on(Standard), BOTH.on(Standard), PLAIN.on(Standard)],
            Budget { losses: 1, late_records: 1, ..quick() },
        ),
        of(
            1,
            &[BOTH.on(Standard), SECURE.on(Standard), BOTH.on(Standard), PLAIN.on(Standard)],
            quick(),
        ),
        of(1, &[SECURE, BOTH, SECURE, BOTH], quick()),
        of(3, &[PLAIN.on(Standard), BOTH.on(Standard), PLAIN.on(Standard)], quick()),
        of(3, &[SECURE, BOTH, PLAIN], quick()),
    ];
    if is_thorough() {
        all.extend([
            of(1, &[PLAIN, PLAIN.on(Standard)], Budget { hibernations: 2, ..quick() }),
            of(1, &[PLAIN, PLAIN.on(Standard)], Budget { restores: 1, ..quick() }),
            of(3, &[PLAIN, PLAIN.on(Standard)], Budget { disasters: 1, ..quick() }),
            of(3, &[PLAIN, PLAIN.on(Standard)], Budget { losses: 1, ..quick() }),
            of(3, &[PLAIN, PLAIN.on(Standard)], troubled(Trouble::NoSpareNode)),
            of(1, &[PLAIN.on(Standard), PLAIN.on(Fast)], Budget { losses: 1, ..none() }),
            of(3, &[PLAIN.on(Standard), PLAIN.on(Fast)], Budget { losses: 1, ..quick() }),
            of(3, &[PLAIN.on(Standard), PLAIN.on(Fast), PLAIN.on(Standard)], quick()),
            of(1, &[PLAIN, BOTH, SECURE], Budget { losses: 1, ..quick() }),
            of(1, &[PLAIN, BOTH.on(Standard), SECURE.on(Fast)], Budget { crashes: 1, ..quick() }),
            of(1, &[BOTH.on(Standard), SECURE.on(Standard)], Budget { evictions: 1, ..quick() }),
            of(1, &[BOTH, SECURE, BOTH, PLAIN], Budget { disasters: 1, ..quick() }),
            of(
                1,
                &[SECURE.on(Standard), BOTH.on(Standard), PLAIN.on(Standard)],
                Budget { disasters: 1, ..none() },
            ),
            of(3, &[BOTH.on(Standard), SECURE.on(Standard), BOTH.on(Standard)], quick()),
        ]);
    }
    all
}

/// The members have the first mode, and the spec has just been changed to the second. Each further edit may come at any
/// moment at which admission accepts it.
pub(crate) fn of(members: usize, modes: &[Mode], budget: Budget) -> Scenario {
    let budget = Budget { edits: modes[1..].to_vec(), ..budget };
    let scenario = recoveries::of(members, members, &[(1, false)], budget);
    Scenario { spec: Spec { mode: modes[0], ..scenario.spec }, ..scenario }
}
