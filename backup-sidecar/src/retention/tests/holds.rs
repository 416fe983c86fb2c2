//! Backups that stay for 14 days: those from before most keys vanished, and requested ones.

use archive::formats::manifest::{Follows, Reason};

use super::*;

const DAY: SignedDuration = SignedDuration::from_hours(24);

struct Scene {
    story: Story,
    policy: Policy,
    follows: Follows,
}

impl Scene {
    fn new(policy: Policy) -> Self {
        Self { story: Story::new(&[]), policy, follows: Follows::default() }
    }

    /// Takes a backup with this many keys, and prunes.
    async fn back_up(&mut self, keys: u64, request: Option<&str>) -> BackupId {
        self.story.revision += 1;
        let follows = self.follows.clone();
        let id = self.story.back_up_with(|manifest| {
            (manifest.counts.live_keys, manifest.follows) = (Some(keys), Some(follows).into());
            (manifest.reason, manifest.request) = (Reason::OnDemand, request.map(Into::into));
        });
        let id = id.await;
        self.follows.add_backup(&self.story.archive, id);
        self.left().await;
        id
    }

    /// Prunes, and returns the numbers of keys in the remaining backups, oldest first.
    async fn left(&self) -> Vec<u64> {
        let inventory = self.story.inventory(&[]).await;
        let decision = inventory.decide(&Rules::new(self.policy, self.story.now));
        carry_out(&*self.story.store, &inventory, &decision).await.unwrap();
        let backups = self.story.inventory(&[]).await.catalog.backups;
        backups.iter().rev().map(|it| archive_reader::KeyCount::of(it).unwrap().keys).collect()
    }

    async fn release(&self, id: BackupId) {
        keep::release(&*self.story.store, &self.story.archive, id, self.story.now).await.unwrap();
    }
}

#[tokio::test]
async fn a_backup_is_held_for_14_days_after_its_keys_vanish_even_if_others_take_their_place() {
    let mut scene = Scene::new(keep_last(1));
    scene.back_up(500, None).await;
    scene.story.now += DAY * 30;
    for keys in [5, 600] {
        scene.back_up(keys, None).await;
    }
    scene.story.now += DAY * 14 - HOUR;
    assert_eq!(scene.left().await, [500, 600]);
    scene.story.now += HOUR;
    assert_eq!(scene.left().await, [600]);
}

#[tokio::test]
async fn a_queue_that_empties_every_night_holds_the_largest_and_the_newest_unless_turned_off() {
    for (skips_hold, expected) in [(false, &[900, 200, 0][..]), (true, &[0])] {
        let mut scene = Scene::new(Policy { skips_hold, ..keep_last(1) });
        for keys in [300, 900, 400, 200] {
            scene.back_up(keys, None).await;
            scene.back_up(0, None).await;
            scene.story.now += DAY;
        }
        assert_eq!(scene.left().await, expected);
    }
}

#[tokio::test]
async fn a_release_ends_only_a_hold_that_has_begun_and_passes_it_to_no_other_backup() {
    let mut scene = Scene::new(Policy { keep_daily: Some(2), ..Policy::default() });
    scene.back_up(490, None).await;
    scene.story.now += DAY;
    let full = scene.back_up(500, None).await;
    scene.release(full).await;
    scene.back_up(5, None).await;
    assert_eq!(scene.left().await, [490, 500, 5]);
    scene.release(full).await;
    assert_eq!(scene.left().await, [490, 5]);
    scene.policy = keep_last(1);
    assert_eq!(scene.left().await, [5]);
}

#[tokio::test]
async fn only_the_default_policy_keeps_what_a_backup_object_has_requested() {
    let default = Policy { is_default: true, ..keep_last(1) };
    for (policy, expected) in [(default, &[1, 6][..]), (keep_last(1), &[6])] {
        let mut scene = Scene::new(policy);
        let uid = "0e1f77aa-1b2c-4d3e-8f40-123456789abc";
        scene.back_up(1, Some(uid)).await;
        let released = scene.back_up(2, Some(uid)).await;
        scene.release(released).await;
        for (keys, request) in [(3, Some("log-1-2")), (4, Some("drill-7")), (5, None), (6, None)] {
            scene.back_up(keys, request).await;
        }
        scene.story.now += DAY * 14 - HOUR;
        assert_eq!(scene.left().await, expected);
        scene.story.now += HOUR;
        assert_eq!(scene.left().await, [6]);
    }
}
