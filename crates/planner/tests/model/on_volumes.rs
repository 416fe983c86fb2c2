//! Scenarios in which the members have volumes.

use crate::recoveries;
use crate::scenario::{Scenario, is_thorough};
use crate::world::{Budget, Trouble};

const SOUND: &[(u8, bool)] = &[(1, false), (2, false)];
const DAMAGED: &[(u8, bool)] = &[(1, true), (2, false)];

pub(crate) fn chosen() -> Vec<Scenario> {
    let none = Budget::default;
    let restored = || Budget { restores: 1, ..none() };
    let troubled = |trouble| Budget { trouble: Some(trouble), ..restored() };
    let mut all = vec![
        // Members join, leave and return.
        of(0, 1, &[], Budget { losses: 1, crashes: 1, ..none() }),
        of(1, 2, SOUND, Budget { losses: 1, crashes: 1, ..none() }),
        of(2, 1, SOUND, Budget { losses: 1, ..none() }),
        of(3, 3, SOUND, Budget { losses: 2, ..none() }),
        of(3, 3, SOUND, Budget { evictions: 2, ..none() }),
        of(2, 2, SOUND, Budget { node_failures: 1, losses: 1, ..none() }),
        of(2, 2, SOUND, Budget { template_changes: 1, ..none() }),
        // Volumes are lost, with and without the quorum.
        of(3, 3, SOUND, Budget { volume_losses: 1, ..none() }),
        of(1, 1, SOUND, Budget { volume_losses: 1, crashes: 1, ..none() }),
        of(2, 2, SOUND, Budget { volume_losses: 1, writes: 1, ..none() }),
        // Hibernation.
        of(2, 2, SOUND, Budget { hibernations: 2, ..none() }),
        // Restores in place.
        of(1, 1, SOUND, Budget { writes: 1, crashes: 1, withdrawals: 1, ..restored() }),
        of(2, 2, SOUND, Budget { withdrawals: 1, ..restored() }),
        of(1, 1, DAMAGED, Budget { writes: 1, ..restored() }),
        of(1, 1, SOUND, Budget { losses: 1, ..restored() }),
        of(1, 1, SOUND, Budget { volume_losses: 1, ..restored() }),
        of(3, 3, SOUND, troubled(Trouble::Provisioner)),
        of(1, 1, DAMAGED, Budget { crashes: 1, ..troubled(Trouble::Quota) }),
        of(1, 1, SOUND, Budget { withdrawals: 1, ..troubled(Trouble::Quota) }),
        of(1, 1, SOUND, troubled(Trouble::Certificates)),
    ];
    if is_thorough() {
        all.extend([
            of(3, 3, SOUND, Budget { volume_losses: 2, ..none() }),
            of(2, 2, SOUND, Budget { withdrawals: 1, volume_losses: 1, ..restored() }),
            of(3, 3, SOUND, Budget { withdrawals: 1, ..troubled(Trouble::Quota) }),
            of(3, 3, DAMAGED, Budget { writes: 1, ..restored() }),
        ]);
    }
    all
}

fn of(members: usize, wanted: usize, stored: &[(u8, bool)], budget: Budget) -> Scenario {
    recoveries::of(members, wanted, stored, budget).on_volumes()
}
