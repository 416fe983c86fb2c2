//! No choice of keys deletes a backup that the change log needs.

use fastrand::Rng;

use super::*;

/// A part of the log without a gap or a restore, by the story's own record.
#[derive(Debug, Default)]
struct Segment {
    /// The backups that it may continue, oldest first.
    backups: Vec<BackupId>,
    /// Its last revision.
    last: u64,
}

impl Segment {
    /// The first revision that these backups and the segment restore.
    fn first(&self, deleted: &BTreeSet<BackupId>) -> Option<u64> {
        let left = self.backups.iter().filter(|id| !deleted.contains(id));
        left.map(BackupId::revision).filter(|revision| *revision < self.last).min()
    }
}

/// Backups and changes, with gaps, restores that keep the cluster ID, and keys that change at any time.
async fn random_story(random: &mut Rng, keys: &[&str]) -> (Story, Vec<Segment>) {
    let mut story = Story::new(&keys[..1]);
    let mut segments = Vec::new();
    for number in 0..random.usize(1..4) {
        let mut segment = Segment::default();
        let is_restored = number > 0 && random.bool();
        story.revision =
            if is_restored { random.u64(1..=story.revision) } else { story.revision + 5 };
        if !is_restored && random.bool() {
            segment.backups.push(story.back_up().await);
        }
        story.use_keys(&[keys[random.usize(..keys.len())]]);
        story.begin_run(is_restored).await;
        for _ in 0..random.usize(2..9) {
            story.use_keys(&[keys[random.usize(..keys.len())]]);
            match random.u8(..5) {
                0 => story.continue_run().await,
                1 | 2 => segment.backups.push(story.back_up().await),
                _ => segment.last = story.change(random.u64(1..5)).await.piece.last,
            }
        }
        segments.push(segment);
    }
    story.revision += 100;
    story.back_up().await;
    (story, segments)
}

#[tokio::test]
async fn a_missing_key_never_exposes_a_backup_that_the_log_needs() {
    let [one, other, wrong] = keys();
    let (one, other, wrong) = (&*one, &*other, &*wrong);
    let mut deletions = 0;
    for seed in 0..100 {
        let (story, segments) = random_story(&mut Rng::with_seed(seed), &[one, other]).await;
        let choices: [&[&str]; 5] = [&[one, other], &[], &[one], &[other], &[wrong]];
        for (choice, keys) in choices.into_iter().enumerate() {
            let inventory = story.inventory(keys).await;
            for log in [LogRule::Stored, LogRule::StoredAnd(SignedDuration::ZERO)] {
                let mut rules = Rules::new(keep_last(1), story.now);
                rules.log = log;
                rules.store_time = inventory.last_write().unwrap();
                let deleted = unwanted(&inventory, &rules);
                deletions += deleted.len();
                for segment in &segments {
                    assert_eq!(
                        segment.first(&deleted),
                        segment.first(&BTreeSet::new()),
                        "seed {seed}, keys {choice}, {log:?}: deleted {deleted:?} of {segments:?}"
                    );
                }
            }
        }
    }
    assert!(deletions > 500, "keeping everything would pass too: {deletions}");
}

/// Without its key the run does not show the restore, and the first backup seems to lead through it.
#[tokio::test]
async fn the_first_backup_of_a_second_history_stays_when_the_key_of_its_run_is_missing() {
    let [known, missing] = keys();
    let mut story = Story::new(&[&known]);
    story.back_up().await;
    story.begin_run(false).await;
    story.change(20).await;
    story.revision = 15;
    story.use_keys(&[&missing]);
    story.begin_run(true).await;
    story.use_keys(&[&known]);
    let needed = story.back_up().await;
    story.change(5).await;
    story.back_up().await;

    let decision = story.inventory(&[&known]).await.decide(&Rules::new(keep_last(1), story.now));

    assert!(decision.unwanted().iter().all(|listed| listed.id != needed), "{decision:?}");
    assert!(decision.warnings[0].contains("a part of the change log"), "{decision:?}");
}

#[tokio::test]
async fn what_needs_a_missing_key_is_kept_but_not_restorable() {
    let [old, new] = keys();
    let mut story = Story::new(&[&old]);
    story.back_up().await;
    story.begin_run(false).await;
    story.change(5).await;
    story.use_keys(&[&new]);
    story.continue_run().await;
    let second = story.back_up().await;
    story.change(5).await;
    let ranges = |inventory: &Inventory| -> Vec<_> {
        inventory.restorable().iter().map(|range| (range.first, range.last)).collect()
    };
    assert_eq!(ranges(&story.inventory(&[&old, &new]).await), [(10, 20)]);
    assert_eq!(ranges(&story.inventory(&[&old]).await), [(10, 15)]);

    let inventory = story.inventory(&[&new]).await;

    assert_eq!(ranges(&inventory), [(15, 20)]);
    assert_eq!(inventory.reach(&story.archive).since, Some(second.start()));
    assert_eq!(unwanted(&inventory, &Rules::new(keep_last(1), story.now)), [].into());
}
