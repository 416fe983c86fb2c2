//! Scenarios in which the quorum is lost.

use crate::etcd::Rules;
use crate::modes::PLAIN;
use crate::scenario::{Scenario, is_thorough};
use crate::world::{Budget, Source, Spec};

pub(crate) fn chosen() -> Vec<Scenario> {
    if is_thorough() { thorough() } else { usual() }
}

fn usual() -> Vec<Scenario> {
    let none = Budget::default;
    let lost = |losses| Budget { losses, ..none() };
    vec![
        // With and without a survivor.
        of(1, 1, &[(1, false)], Budget { crashes: 1, ..lost(1) }),
        of(3, 1, &[(1, false)], Budget { crashes: 1, ..lost(3) }),
        of(2, 2, &[(1, false)], Budget { wipes: 1, crashes: 1, ..lost(1) }),
        // Survivors with different data.
        of(3, 3, &[], Budget { writes: 1, ..lost(2) }),
        of(2, 1, &[], Budget { writes: 1, backups: 1, ..lost(2) }),
        of(4, 1, &[], Budget { writes: 1, ..lost(2) }),
        // Nodes that are away.
        of(3, 2, &[(1, false)], Budget { node_failures: 1, ..lost(1) }),
        of(2, 2, &[(1, false)], Budget { node_failures: 1, ..lost(1) }),
        // Decisions on old observations.
        of(2, 1, &[(1, false)], Budget { second_reads: 1, ..lost(1) }),
        of(1, 1, &[(1, false)], Budget { wipes: 1, second_reads: 1, ..lost(1) }),
        // Failures of the sidecar and its archive.
        of(2, 2, &[(1, false)], Budget { failures: 1, restarts: 1, ..lost(2) }),
        of(1, 1, &[(1, true), (2, false), (2, true)], Budget { timeouts: 1, ..lost(2) }),
        of(2, 2, &[(1, false), (2, true)], Budget { damages: 1, ..lost(2) }),
        of(2, 1, &[], Budget { prunes: 1, ..lost(1) }),
        // A survivor whose pod is being deleted.
        of(2, 2, &[(1, false)], Budget { evictions: 1, ..lost(1) }),
        // A loss while the cluster grows.
        of(1, 2, &[(1, false)], lost(2)),
        // A person added a voter by hand, which may be the only survivor.
        with_unmanaged(1, Budget { writes: 1, ..lost(2) }),
        with_unmanaged(2, Budget { node_failures: 1, ..lost(2) }),
        // Recoveries that need an approval.
        manual(2, Budget { approvals: 2, ..lost(2) }),
        manual(1, Budget { approvals: 1, second_reads: 1, ..lost(1) }),
        // A new cluster from another one's backup.
        restored(Source::Sound, Budget { wipes: 1, losses: 1, crashes: 1, ..none() }),
        restored(Source::Sound, Budget { losses: 1, second_reads: 1, ..none() }),
        restored(Source::Sound, Budget { backups: 1, ..lost(2) }),
        restored(Source::Copy, Budget { losses: 1, crashes: 1, ..none() }),
        restored(Source::Damaged, Budget { losses: 1, crashes: 1, ..none() }),
    ]
}

/// Larger scenarios with several faults.
fn thorough() -> Vec<Scenario> {
    let none = Budget::default;
    let lost = |losses| Budget { losses, ..none() };
    vec![
        of(3, 3, &[(1, false)], Budget { crashes: 1, ..lost(3) }),
        of(3, 3, &[(1, false)], Budget { node_failures: 1, ..lost(2) }),
        of(2, 2, &[(1, false)], Budget { node_failures: 1, writes: 1, ..lost(2) }),
        of(2, 2, &[(1, false)], Budget { second_reads: 1, crashes: 1, ..lost(2) }),
        of(2, 2, &[], Budget { writes: 2, backups: 1, damages: 1, ..lost(2) }),
        of(1, 3, &[(1, false)], Budget { node_failures: 1, ..lost(2) }),
        of(1, 3, &[(1, false)], lost(3)),
        manual(3, Budget { approvals: 2, node_failures: 1, ..lost(3) }),
        restored(
            Source::Sound,
            Budget { wipes: 1, losses: 1, crashes: 1, second_reads: 1, ..none() },
        ),
    ]
}

pub(crate) fn of(members: usize, wanted: usize, stored: &[(u8, bool)], budget: Budget) -> Scenario {
    let spec = Spec {
        size: wanted,
        has_backups: true,
        mode: PLAIN,
        may_open: false,
        is_manual: false,
        source: None,
        template: 0,
        hibernated: false,
        request: None,
        old_members: 0,
    };
    let rules = Rules { learner_limit: 1, strict: true };
    Scenario { members, spec, stored: stored.to_vec(), has_unmanaged: false, rules, budget }
}

fn with_unmanaged(members: usize, budget: Budget) -> Scenario {
    Scenario { has_unmanaged: true, ..of(members, members, &[(1, false)], budget) }
}

fn manual(members: usize, budget: Budget) -> Scenario {
    let scenario = of(members, members, &[(1, false)], budget);
    Scenario { spec: Spec { is_manual: true, ..scenario.spec }, ..scenario }
}

fn restored(source: Source, budget: Budget) -> Scenario {
    let scenario = of(0, 1, &[], budget);
    Scenario { spec: Spec { source: Some(source), ..scenario.spec }, ..scenario }
}
