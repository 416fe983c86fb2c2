use std::time::Duration;

use api::sidecar_protocol::{Announcement, BackupOrder, RequestState};
use tokio::sync::oneshot;

use super::world::{Act, World};
use crate::error::BackupError;
use crate::scheduler::{Command, Refusal};

/// The etcd cluster ID in the backups of these tests.
const ID: &str = "cdf81";
const SECOND: Duration = Duration::from_secs(1);

async fn announce(world: &World, id: &str, url: &str) -> Result<(), Refusal> {
    let announcement = Announcement { etcd_cluster_id: id.into(), endpoints: vec![url.into()] };
    let (reply, answer) = oneshot::channel();
    world.commands.send(Command::Announce { announcement, reply }).await.unwrap();
    answer.await.unwrap()
}

fn down() -> Act {
    Act::Fail(BackupError::new("EtcdUnreachable", "no etcd member can be reached"))
}

#[tokio::test(start_paused = true)]
async fn a_scheduled_backup_that_fails_or_hangs_starts_again_at_once_and_serves_the_operator() {
    for (act, minutes) in [(down(), 20), (Act::Hang, 1)] {
        let mut world = World::new().acts([act]);
        world.start();
        world.minutes(minutes).await;
        let world = world.acts([Act::Store(SECOND)]);
        announce(&world, ID, "http://10.0.0.7:2379").await.unwrap();
        assert_eq!(world.status().failing, None);
        world.order("first-of-cdf81", "on-demand").await.unwrap();
        world.pass(5 * SECOND).await;
        assert_eq!(world.stored().await, 1);
        let order = world.shared.status.order("first-of-cdf81").unwrap();
        assert_eq!(order.state, RequestState::Stored);

        // A backup of another cluster does not count.
        world.order("first-of-beef", "on-demand").await.unwrap();
        world.pass(5 * SECOND).await;
        assert_eq!(world.stored().await, 2);
    }
}

#[tokio::test(start_paused = true)]
async fn an_order_for_the_replaced_cluster_is_not_retried() {
    let mut world = World::new().acts([down()]);
    world.is_suspended = true;
    world.start();
    let etcd_cluster_id = Some("beef".to_owned());
    let order = BackupOrder { reason: "before-recovery".into(), member: None, etcd_cluster_id };
    let reply = oneshot::channel().0;
    world
        .commands
        .send(Command::Order { id: "old".into(), order, needed_for: None, reply })
        .await
        .unwrap();
    world.minutes(1).await;
    announce(&world, ID, "http://10.0.0.7:2379").await.unwrap();
    world.minutes(5).await;
    assert_eq!(world.shared.status.order("old").unwrap().state, RequestState::Failed);
    assert_eq!(world.status().failing, None);
}

#[tokio::test(start_paused = true)]
async fn an_invalid_announcement_is_refused() {
    let mut world = World::new();
    world.start();
    for (id, url) in [("kv", "http://10.0.0.7:2379"), (ID, "10.0.0.7")] {
        assert!(matches!(announce(&world, id, url).await, Err(Refusal::BadOrder(_))));
    }
    assert_eq!(world.shared.announced.current(), None);
}
