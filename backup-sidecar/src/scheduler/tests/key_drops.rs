//! What the status says after most keys have vanished.

use std::sync::atomic::Ordering;

use super::world::World;

async fn back_up(world: &World, keys: u64) {
    world.runner.keys.store(keys, Ordering::SeqCst);
    world.now().await.unwrap();
    world.minutes(1).await;
}

/// The number of keys before the drop, after it, and in the backup that remains.
fn reported(world: &World) -> Option<(u64, u64, Option<u64>)> {
    let report = world.status().protection?.evidence?.key_drop?;
    Some((report.earlier.keys, report.later.keys, report.remaining.map(|it| it.keys)))
}

fn suspended(max_backups: u32) -> World {
    let mut world = World::new();
    (world.is_suspended, world.max_backups) = (true, max_backups);
    world.start();
    world
}

#[tokio::test(start_paused = true)]
async fn a_drop_is_reported_until_the_next_one_and_says_whether_the_earlier_backup_remains() {
    let world = suspended(2);
    for (keys, expected) in
        [(300, None), (205, None), (5, Some((205, 5, Some(205)))), (6, Some((205, 5, None)))]
    {
        back_up(&world, keys).await;
        assert_eq!(reported(&world), expected, "{keys}");
    }
    assert_eq!(world.status().failing, None);
}

#[tokio::test(start_paused = true)]
async fn a_drop_is_reported_although_retention_deletes_the_earlier_backup_at_once() {
    let world = suspended(1);
    back_up(&world, 205).await;
    back_up(&world, 5).await;
    assert_eq!(reported(&world), Some((205, 5, None)));
}
