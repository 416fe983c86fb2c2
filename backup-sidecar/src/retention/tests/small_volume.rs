//! A week of writes under the default policy, on volumes of many sizes.

use std::sync::Arc;

use super::*;
use crate::retention::room::{self, Room, Yields};

const BACKUP: u64 = 100 << 20;
const LOG_KEEP: SignedDuration = SignedDuration::from_hours(24);

struct Volume {
    story: Story,
    capacity: u64,
    piece: u64,
    is_paused: bool,
}

impl Volume {
    async fn inventory(&self) -> Inventory {
        let mut inventory = self.story.inventory(&[]).await;
        for backup in &mut inventory.catalog.backups {
            Arc::make_mut(backup).stored.stored_size = BACKUP;
        }
        let runs = inventory.archives.values_mut().flat_map(|contents| &mut contents.runs);
        runs.flat_map(|stored| &mut stored.run.pieces).for_each(|piece| piece.size = self.piece);
        inventory
    }

    /// The backups and the last revisions of the pieces, oldest first, and the free bytes.
    async fn contents(&self) -> (Vec<BackupId>, Vec<u64>, u64) {
        let inventory = self.inventory().await;
        let backups: Vec<_> = inventory.catalog.backups.iter().rev().map(|it| it.id).collect();
        let pieces = inventory.runs_of(&self.story.archive).iter().flat_map(|it| &it.run.pieces);
        let pieces: Vec<_> = pieces.map(|it| it.name.last).collect();
        let used: u64 =
            backups.iter().map(|_| BACKUP).chain(pieces.iter().map(|_| self.piece)).sum();
        (backups, pieces, self.capacity.checked_sub(used).expect("the volume is overfull"))
    }

    /// What the scheduler and the log's maintenance do.
    async fn tidy(&mut self) {
        let Story { store, archive, now, .. } = &self.story;
        let mut rules = Rules::new(Policy::of_cluster(), *now);
        rules.log = LogRule::StoredAnd(LOG_KEEP);
        let expired = self.inventory().await.expired(archive, LOG_KEEP, *now);
        expired.delete(&**store, archive).await.unwrap();
        let mut room =
            Room { free: self.contents().await.2, capacity: self.capacity, backup: BACKUP };
        let yields = if self.is_paused { Yields::AllIfBackedUp } else { Yields::OlderParts };
        let list = || async { Ok(self.inventory().await) };
        room::make((&**store, archive), list, &rules, yields, &mut room).await.unwrap();
        delete_unwanted(&**store, &self.inventory().await.decide(&rules)).await;
        let was_paused = self.is_paused;
        self.is_paused = room.pauses_log(was_paused);
        if was_paused && !self.is_paused {
            self.story.begin_run(false).await;
        }
    }
}

/// Returns the number of backups and of pieces at the end.
async fn week(capacity: u64, piece: u64) -> (usize, usize) {
    let mut volume = Volume { story: Story::new(&[]), capacity, piece, is_paused: false };
    volume.story.begin_run(false).await;
    let mut taken = Vec::new();
    for step in 0..7 * 8 {
        let case = format!("{capacity} bytes, pieces of {piece}, step {step}");
        assert!(volume.contents().await.2 >= BACKUP, "no room for a backup: {case}");
        taken.push(volume.story.back_up().await);
        volume.tidy().await;
        volume.story.now += HOUR * 3 - SignedDuration::from_mins(2);
        if volume.is_paused {
            volume.story.revision += 9;
        } else {
            volume.story.change(9).await;
        }
        volume.tidy().await;

        let (backups, pieces, _) = volume.contents().await;
        assert!(taken.iter().rev().take(5).all(|id| backups.contains(id)), "{case}");
        if !volume.is_paused {
            assert_eq!(pieces.last(), Some(&volume.story.revision), "{case}");
        }
        if step >= 16 && pieces.len() < 8 {
            let oldest_logged = pieces.first().map_or(u64::MAX, |last| last - 9);
            let older = backups.iter().rev().skip(5).find(|id| id.revision() < oldest_logged);
            assert_eq!(older, None, "the log gave way before an older backup: {case}");
        }
    }
    let (backups, pieces, _) = volume.contents().await;
    (backups.len(), pieces.len())
}

#[tokio::test]
async fn a_volume_that_just_fitted_five_backups_keeps_them_and_takes_the_next() {
    assert_eq!(week(6 * BACKUP + BACKUP / 10, BACKUP / 20).await, (5, 0));
}

#[tokio::test]
async fn a_large_volume_keeps_a_backup_of_each_day_and_a_day_of_changes() {
    let (backups, pieces) = week(100 * BACKUP, BACKUP / 20).await;
    assert!((11..=16).contains(&backups) && pieces >= 8, "{backups} {pieces}");
}

#[tokio::test]
async fn on_any_volume_older_backups_give_way_first_and_the_last_five_never() {
    let mut random = fastrand::Rng::with_seed(7);
    for _ in 0..8 {
        week(random.u64(6 * BACKUP + BACKUP / 4..11 * BACKUP), random.u64(1 << 20..BACKUP / 4))
            .await;
    }
}

#[tokio::test]
async fn a_held_backup_counts_among_the_last_five_if_the_next_one_would_not_fit() {
    for (capacity, expected) in [(6 * BACKUP + BACKUP / 10, 5), (7 * BACKUP + BACKUP / 10, 6)] {
        let mut volume = Volume { story: Story::new(&[]), capacity, piece: 0, is_paused: true };
        let mut follows = archive::formats::manifest::Follows::default();
        let mut taken = Vec::new();
        for keys in [500].into_iter().chain([5; 9]) {
            assert!(volume.contents().await.2 >= BACKUP, "no room for a backup");
            volume.story.revision += 1;
            volume.story.now += HOUR;
            let id = volume.story.back_up_with(|manifest| {
                (manifest.counts.live_keys, manifest.follows) =
                    (Some(keys), Some(follows.clone()).into());
            });
            let id = id.await;
            follows.add_backup(&volume.story.archive, id);
            taken.push(id);
            volume.tidy().await;
        }
        let (backups, ..) = volume.contents().await;
        assert_eq!((backups.first(), backups.len()), (taken.first(), expected));
    }
}
