//! The copied command changes no key that the page does not list, and names each listed one that it skips.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Page, stop, try_to_paste};
use crate::followed::Followed;

type Pairs = BTreeMap<String, String>;

/// Runs the command that the walk copies. Returns the listed keys, and those that the command has changed.
async fn copy_and_run(log: &Followed, walk: &str) -> [BTreeSet<String>; 2] {
    let mut lines = Page::start(&log.archive, &[]).await.walk(walk).await;
    let (command, before) = (lines.remove(0), log.pairs().await);
    let url = &log.cluster.members[0].place.client_url;
    let run = try_to_paste(&log.archive, &format!("{command} --endpoints {url} --yes")).await;
    let after = log.pairs().await;
    let differs = |key: &&String| before.get(*key) != after.get(*key);
    let changed: BTreeSet<_> = before.keys().chain(after.keys()).filter(differs).cloned().collect();
    let skipped =
        run.stdout.lines().filter_map(|line| line.strip_prefix("skip    ")?.split_once(": "));
    let skipped: BTreeSet<_> = skipped.map(|(key, _)| key.to_owned()).collect();
    let listed = BTreeSet::from_iter(lines);
    assert!(changed.is_disjoint(&skipped), "{command}: {run:?}");
    assert_eq!(&changed | &skipped, listed, "{command}: {run:?}");
    assert_eq!(run.code, Some(run.stdout.contains("deleted it since").into()), "{run:?}");
    [listed, changed]
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn in_generated_histories_the_listed_keys_get_their_earlier_values() {
    for (seed, walk) in [(1, "mostDeletes"), (2, "allChanges"), (3, "allDeletes")] {
        let (log, mut random) = (Followed::in_a_folder().await, fastrand::Rng::with_seed(seed));
        let name = |number: u32| {
            format!("/{}/{}/{number}", ["q", "shop"][number as usize % 2], number % 3)
        };
        for number in 0..30 {
            log.write(&name(number), "first").await;
        }
        let follow = log.begin().await;
        let (first, mut before_deletion) = (log.pairs().await, Pairs::new());
        for step in 0..60 {
            let (key, before) = (name(random.u32(..40)), log.pairs().await);
            match random.u8(..12) {
                0 => drop(log.delete(key.rsplit_once('/').unwrap().0).await),
                1..6 => drop(log.client.delete(key.as_bytes()).await.unwrap()),
                _ => drop(log.write(&key, &format!("step {step}")).await),
            }
            let after = log.pairs().await;
            before_deletion.extend(before.into_iter().filter(|(key, _)| !after.contains_key(key)));
        }
        log.put("/fig", "last").await;
        stop(follow).await;
        // The page cannot know of these.
        log.write(&name(7), "later").await;
        log.write("/q/later", "later").await;

        let [_, changed] = copy_and_run(&log, walk).await;
        let (now, earlier) =
            (log.pairs().await, if walk == "allChanges" { first } else { before_deletion });
        assert!(
            changed.len() > 1 && changed.iter().all(|key| now.get(key) == earlier.get(key)),
            "{seed}"
        );
        assert_eq!(now[&name(7)], "later");
    }
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_slow_deletion_is_offered_whole_and_a_long_list_is_shown_whole() {
    let log = Followed::in_a_folder().await;
    let keys: Vec<_> = (0..250).map(|number| format!("/q/{number:03}")).collect();
    for key in &keys {
        log.write(key, "good").await;
    }
    let (follow, good) = (log.begin().await, log.pairs().await);
    let lease = log.cluster.grant_lease(900);
    log.cluster.etcdctl(&format!("put /q/lock mine --lease {lease:x}"));
    log.delete("/q/lock").await;
    for batch in keys.chunks(50) {
        for key in batch {
            log.client.delete(key.as_bytes()).await.unwrap();
        }
        // The deletion must span several bars of a second.
        tokio::time::sleep(Duration::from_millis(800)).await;
    }
    log.put("/fig", "before").await;
    stop(follow).await;

    let [listed, _] = copy_and_run(&log, "slowDeletion").await;
    assert_eq!((listed.len(), log.pairs().await), (251, good));
}
