//! What a restore by time finds after the writer's clock has jumped.

use archive::choosing::{moment::Moment, timeline::Log};
use archive::deleting::log::Expired;
use archive::formats::log::Step;
use archive::listing::log::StoredLog;

use super::super::{jump::Jumps, merge};
use super::*;

const HOURS: i64 = 7200;

fn at(second: i64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + second).unwrap()
}

/// Writes a mark each second and a change every fifth, from revision 1. The clock is off by each offset for 30 s.
async fn written(offsets: &[i64]) -> Arc<dyn Store> {
    let store: Arc<dyn Store> = Arc::new(Objects::memory());
    let mut stages = Stages::start(store.clone(), Limits::default(), None).await;
    let mut jumps = Jumps::default();
    for (second, offset) in (0..).zip(offsets.iter().flat_map(|offset| [offset; 30])) {
        if second % 5 == 0 {
            stages.change(10).await;
        }
        let time = at(second + offset);
        let mark = Mark { asked: time, answered: time, revision: stages.revision };
        stages.send(Event::Mark(jumps.check(mark))).await;
        tokio::time::advance(Duration::from_secs(1)).await;
    }
    stages.flush().await.await.unwrap();
    store
}

async fn merge_all(store: &dyn Store) {
    let run = list(store, &archive()).await.unwrap().remove(0);
    for group in merge::plan(&run) {
        let parts = merge::merge(store, &archive(), run.id, &group, None).await.unwrap();
        let pieces = parts.into_iter().map(|piece| Step { piece, run: run.id }).collect();
        Expired { pieces, runs: Vec::new() }.delete(store, &archive()).await.unwrap();
    }
}

/// The revision for this second, if the log vouches for it.
async fn exact(store: &Arc<dyn Store>, second: i64) -> Option<u64> {
    let source = StoredLog { store: store.clone(), archive: archive() };
    let log = Log::read(&source, "u1".to_owned(), Moment::Time(at(second))).await.unwrap();
    let (_, mark) = log.mark?;
    (log.clock_jump.is_none() && mark.answered == at(second)).then_some(mark.revision)
}

#[tokio::test(start_paused = true)]
async fn only_the_times_of_the_right_clock_are_exact() {
    for off in [HOURS, -HOURS] {
        let store = written(&[0, off, 0]).await;
        for round in ["as written", "merged"] {
            assert_eq!(exact(&store, 12).await, Some(3), "{off}, {round}");
            assert_eq!(exact(&store, 47).await, None, "{off}, {round}");
            assert_eq!(exact(&store, off + 47).await, None, "{off}, {round}");
            assert_eq!(exact(&store, 77).await, Some(16), "{off}, {round}");
            merge_all(&*store).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_jump_that_was_never_corrected_leaves_no_later_time_exact() {
    for off in [HOURS, -HOURS] {
        assert_eq!(exact(&written(&[0, off]).await, 47).await, None, "{off}");
    }
}
