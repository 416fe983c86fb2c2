//! Scenarios in which a person restores the cluster in place to its first backup, and may delete that request.

use crate::recoveries::of;
use crate::scenario::{Scenario, is_thorough};
use crate::world::{Budget, Trouble};

pub(crate) fn chosen() -> Vec<Scenario> {
    let once = || Budget { restores: 1, ..Budget::default() };
    let (sound, damaged) = (&[(1, false), (2, false)], &[(1, true), (2, false)]);
    let mut all = vec![
        of(1, 1, sound, Budget { writes: 1, crashes: 1, withdrawals: 1, ..once() }),
        of(2, 2, sound, Budget { writes: 1, ..once() }),
        of(3, 1, sound, Budget { withdrawals: 1, ..once() }),
        of(1, 1, damaged, Budget { writes: 1, ..once() }),
        // Faults on the way, and afterwards.
        of(1, 1, sound, Budget { losses: 1, backups: 1, ..once() }),
        of(2, 1, sound, Budget { losses: 1, ..once() }),
        of(1, 1, sound, Budget { failures: 1, restarts: 1, timeouts: 1, ..once() }),
        of(1, 1, sound, Budget { node_failures: 1, ..once() }),
        of(1, 1, sound, Budget { hibernations: 2, ..once() }),
        // The restore cannot go on.
        of(1, 1, sound, Budget { trouble: Some(Trouble::Certificates), withdrawals: 1, ..once() }),
        of(3, 1, sound, Budget { trouble: Some(Trouble::Certificates), ..once() }),
        of(1, 1, sound, Budget { trouble: Some(Trouble::Sidecar), ..once() }),
    ];
    if is_thorough() {
        all.extend([
            of(3, 3, sound, Budget { writes: 1, withdrawals: 1, losses: 1, ..once() }),
            of(1, 1, sound, Budget { withdrawals: 1, second_reads: 1, ..once() }),
            of(2, 2, damaged, Budget { evictions: 1, losses: 1, ..once() }),
        ]);
    }
    all
}
