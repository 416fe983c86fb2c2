//! The decision on real archives in memory: with missing keys, in a full store, and with many backups.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

use archive::deleting::keep;
use archive::deleting::retention::{Fate, Policy};
use archive::formats::{layout::BackupId, lineage::Lineage, log::Step};
use archive::listing::catalogue;
use encryption::Keys;
use jiff::SignedDuration;

use super::*;
use crate::clock::Clock;
use crate::cluster_archive::ClusterArchive;
use story::{Story, keys};

mod holds;
mod missing_keys;
mod small_volume;
mod story;

const HOUR: SignedDuration = SignedDuration::from_hours(1);

fn keep_last(number: u32) -> Policy {
    Policy { keep_last: Some(number), ..Policy::default() }
}

fn unwanted(inventory: &Inventory, rules: &Rules) -> BTreeSet<BackupId> {
    inventory.decide(rules).unwanted().iter().map(|listed| listed.id).collect()
}

#[tokio::test]
async fn an_inventory_takes_one_listing_and_one_read_for_each_manifest_and_run() {
    let mut story = Story::new(&[]);
    story.begin_run(false).await;
    for _ in 0..1_000 {
        story.back_up().await;
    }
    story.change(3).await;
    story.faults.reads.store(0, Ordering::SeqCst);

    let inventory = story.inventory(&[]).await;

    assert_eq!((inventory.catalog.backups.len(), inventory.restorable().len()), (1_000, 1));
    assert_eq!(story.faults.reads.load(Ordering::SeqCst), 1 + 1_000 + 1);
}

#[tokio::test]
async fn a_damaged_piece_exposes_neither_the_backup_before_it_nor_the_one_after_it() {
    let mut story = Story::new(&[]);
    let before = story.back_up().await;
    story.begin_run(false).await;
    let piece = story.change(2).await;
    let after = story.back_up().await;
    story.change(2).await;
    let spare = story.back_up().await;
    story.change(2).await;
    story.back_up().await;
    let rules = Rules::new(keep_last(1), story.now);
    assert_eq!(unwanted(&story.inventory(&[]).await, &rules), [after, spare].into());

    log::damage::record(&*story.store, &story.archive, &piece).await.unwrap();

    let inventory = story.inventory(&[]).await;
    assert_eq!(unwanted(&inventory, &rules), [spare].into());
    assert!(inventory.restorable().iter().all(|range| range.first > before.revision()));
}

/// Otherwise the pieces before it would expire, and with them the good backup that they continue.
#[tokio::test]
async fn a_change_log_does_not_start_from_an_unread_backup() {
    let [old, new] = keys();
    let mut story = Story::new(&[&old]);
    story.back_up().await;
    story.begin_run(false).await;
    let early = story.change(2).await;
    story.use_keys(&[&new]);
    let unread = story.back_up().await;
    story.use_keys(&[&old]);
    story.change(2).await;
    let expired = async |keys: &[&str]| -> Vec<Step> {
        let inventory = story.inventory(keys).await;
        inventory.expired(&story.archive, HOUR, inventory.last_write().unwrap() + HOUR * 2).pieces
    };
    assert_eq!(expired(&[&old, &new]).await, [early]);

    assert_eq!(expired(&[&old]).await, []);

    let mark = story.archive.verification(unread, story.now, false).unwrap();
    story.store.put_if_absent(&mark, "{}".into(), None).await.unwrap();
    assert_eq!(expired(&[&old]).await, [], "marked as damaged");
}

#[tokio::test]
async fn an_unencrypted_backup_stays_only_while_its_log_goes_beyond_the_encrypted_ones() {
    let [key] = keys();
    let mut story = Story::new(&[]);
    let plain = story.back_up().await;
    story.begin_run(false).await;
    story.change(2).await;
    story.use_keys(&[&key]);
    let first = story.back_up().await;
    let rules = Rules::new(keep_last(1), story.now + HOUR);
    assert_eq!(unwanted(&story.inventory(&[&key]).await, &rules), [plain].into());

    story.change(2).await;
    assert_eq!(unwanted(&story.inventory(&[&key]).await, &rules), [].into());

    story.back_up().await;
    assert_eq!(unwanted(&story.inventory(&[&key]).await, &rules), [plain, first].into());
}

#[tokio::test]
async fn a_full_store_is_pruned_and_its_pins_hold() {
    let mut story = Story::new(&[]);
    let spare = story.back_up().await;
    let read = story.back_up().await;
    let kept = story.back_up().await;
    story.back_up().await;
    catalogue::pin(&*story.store, &story.archive, read, story.now).await.unwrap();
    keep::begin(&*story.store, &story.archive, kept).await.unwrap();
    story.faults.is_full.store(true, Ordering::SeqCst);
    let keyed = Keyed::new(story.store.clone(), encryption::Keys::default());
    let archive = ClusterArchive::new(keyed, story.archive.clone(), "memory://", Clock::system());

    let far_ahead = Timestamp::MAX - HOUR;
    let pruned = archive.prune(&keep_last(1), None, far_ahead).await.unwrap();

    assert_eq!(pruned.deleted, [spare]);
}

#[tokio::test]
async fn only_one_backup_is_called_the_newest() {
    let mut story = Story::new(&[]);
    let good = story.back_up().await;
    story.revision += 1;
    story.now -= HOUR;
    let behind = story.back_up().await;
    story.revision += 1;
    story.now += HOUR * 2;
    let damaged = story.back_up().await;
    story.store.delete(&story.archive.data(damaged).unwrap()).await.unwrap();

    let decision = story.inventory(&[]).await.decide(&Rules::new(keep_last(0), story.now));

    let verdicts = decision.verdicts.iter().map(|(_, one)| (one.id, one.fate, one.why.as_str()));
    assert_eq!(
        verdicts.collect::<Vec<_>>(),
        [
            (damaged, Fate::Keep, "the newest"),
            (good, Fate::Keep, "the last good one taken"),
            (behind, Fate::Keep, "the newest good one"),
        ]
    );
}

#[tokio::test]
async fn the_order_of_the_archives_outranks_their_clocks() {
    let mut story = Story::new(&[]);
    let before = [story.back_up().await, story.back_up().await];
    let now = story.now;
    story.archive = ArchivePath::new("shop", "kv", "restored").unwrap();
    story.now -= HOUR;
    story.back_up().await;
    story.back_up().await;
    let mut inventory = story.inventory(&[]).await;
    inventory.catalog.backups.sort_by_key(|one| one.archive != story.archive);

    assert_eq!(unwanted(&inventory, &Rules::new(keep_last(2), now)), [before[0]].into());
}

#[tokio::test]
async fn a_discontinued_log_stays_until_the_user_has_chosen_between_two_etcds() {
    let mut story = Story::new(&[]);
    let real = story.back_up().await;
    story.begin_run(false).await;
    story.change(2).await;
    story.revision += 5;
    let emptied = story.back_up().await;
    let settled = story.inventory(&[]).await;
    let mut unsettled = story.inventory(&[]).await;
    let newest = std::sync::Arc::make_mut(&mut unsettled.catalog.backups[0]);
    newest.lineage = Some(Lineage::first(real).next("u1", real, emptied));

    let (keyed, archive) = (Keyed::new(story.store.clone(), Keys::default()), &story.archive);
    let now = story.now + HOUR * 48;
    for (inventory, remaining_runs) in [(unsettled, 1), (settled, 0)] {
        delete_discontinued_logs(&keyed, archive, &inventory, false, now).await.unwrap();
        assert_eq!(
            archive::listing::log::list(&keyed, archive).await.unwrap().len(),
            remaining_runs
        );
    }
}
