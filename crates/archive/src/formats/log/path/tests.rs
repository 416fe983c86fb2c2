use proptest::prelude::*;
use serde_json::Map;

use super::*;
use crate::base::digest::Digest;
use crate::fixture;
use crate::formats::log::{Listed, Place, RunInfo};
use crate::formats::manifest::EtcdId;

/// Runs that fork, overlap, have gaps and empty pieces, and continue runs that are missing or later.
fn runs() -> impl Strategy<Value = Vec<Run>> {
    let at = |second: u32| Timestamp::from_second(1_800_000_000 + i64::from(second)).unwrap();
    let id = move |number: u32| RunId::new(at(number), number);
    let pieces = prop::collection::vec((1_u64..14, 0_u64..4, 0_u32..4), 0..4);
    let run = (pieces, prop::option::weighted(0.9, (0_u32..7, 0_u64..16)));
    prop::collection::vec(run, 0..7).prop_map(move |all| {
        let runs = (0..).zip(all).map(|(number, (pieces, before))| {
            let pieces = pieces.into_iter().map(|(first, length, second)| Listed {
                name: PieceName { first, last: first + length - 1, time: at(second) },
                size: 1,
                modified: at(second),
            });
            let continues = before.map(|(run, revision)| Place {
                run: id(run),
                revision,
                chain: Digest::of(b""),
                unknown: Map::new(),
            });
            let info =
                RunInfo { continues, ..RunInfo::new(id(number), &fixture::archive(), EtcdId(7)) };
            Run { id: id(number), info: Some(info), pieces: pieces.collect() }
        });
        runs.collect()
    })
}

proptest! {
    #[test]
    fn the_shortcuts_give_what_a_search_of_every_run_gives(runs in runs(), after in 0_u64..16, until in 0_u64..18) {
        let ends = runs.iter().map(|run| {
            let steps = lineage(&runs, run);
            let end = Sequence::find(steps.clone(), after, u64::MAX).end;
            (end, steps.iter().filter(|step| step.piece.last == end).map(|step| step.piece.time).max())
        });
        prop_assert_eq!(Coverage::of(&runs).reach(after), ends.max().unwrap_or((after, None)));

        let mut sequences = runs.iter().rev().map(|run| Sequence::find(lineage(&runs, run), after, until));
        let steps = sequences.find(|it| it.end >= until).map(|it| it.steps);
        prop_assert_eq!(path(&runs, after, until).ok(), steps.or((after >= until).then(Vec::new)));

        let continues_later = |run: &Run| run.info.iter().flat_map(|it| &it.continues).any(|it| it.run >= run.id);
        if !runs.iter().any(continues_later) {
            let origin_of = origins(&runs);
            prop_assert!(runs.iter().all(|run| origin_of(run.id) == origin(&runs, run.id)));
        }
    }
}
