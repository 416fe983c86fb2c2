//! What the status says after most keys have vanished.

use std::sync::atomic::Ordering;

use super::world::World;

async fn back_up(world: &World, keys: u64) {
    world.runner.keys.store(keys, Ordering::SeqCst);
    world.now().await.unwrap();
    world.minutes(1).await;
}

/// The number of keys before the drop and after it.
fn reported(world: &World) -> Option<(u64, u64)> {
    let report = world.status().protection?.evidence?.key_drop?;
    Some((report.earlier.keys, report.later.keys))
}

#[tokio::test(start_paused = true)]
async fn a_drop_is_reported_until_the_next_one_and_the_earlier_backup_stays() {
    let mut world = World::new();
    (world.is_suspended, world.max_backups) = (true, 1);
    world.start();
    let drop = Some((205, 5));
    for (keys, expected, backups) in [(300, None, 1), (205, None, 1), (5, drop, 2), (400, drop, 2)]
    {
        back_up(&world, keys).await;
        assert_eq!((reported(&world), world.status().backups), (expected, backups), "{keys}");
    }
    assert_eq!(world.status().failing, None);
}
