//! Scenarios in which a member gets a successor because it is stuck, or to move off its node.

use crate::scenario::{Scenario, is_thorough, of};
use crate::world::{Budget, Trouble};

pub(crate) fn chosen() -> Vec<Scenario> {
    let quick = || Budget { deletes_at_once: true, ..Budget::default() };
    let stuck = || Budget { hangs: 1, ..Budget::default() };
    let moved = || Budget { moves: 1, ..quick() };
    let troubled = |trouble, budget| Budget { trouble: Some(trouble), ..budget };
    let three = |budget| of(3, 3, 1, budget);
    let mut all = vec![
        three(troubled(Trouble::NoSpareNode, stuck())),
        three(Budget { timeouts: 1, deletes_at_once: true, ..stuck() }),
        three(troubled(Trouble::NoSpareNode, stuck())).on_volumes(),
        three(troubled(Trouble::Provisioner, stuck())).on_volumes(),
        three(troubled(Trouble::NoSpareNode, moved())).on_volumes(),
        of(1, 1, 1, moved()).on_volumes(),
        of(2, 2, 1, moved()).on_volumes(),
    ];
    if is_thorough() {
        all.extend([
            three(Budget { crashes: 1, ..stuck() }).on_volumes(),
            three(Budget { second_reads: 1, ..stuck() }).on_volumes(),
            three(Budget { losses: 1, ..stuck() }).on_volumes(),
            three(Budget { losses: 1, ..moved() }).on_volumes(),
        ]);
    }
    all
}
