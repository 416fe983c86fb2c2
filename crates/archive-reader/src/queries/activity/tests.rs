//! Counting a listed log.

use jiff::Timestamp;
use snapshot::Record;

use super::super::outline::fixture::outline;
use super::*;

const PIECES: [(u64, u64, i64); 2] = [(2, 601, 600), (602, 661, 1200)];

fn listed(pieces: &[(u64, u64, i64)]) -> Activity {
    let mut activity = Activity::default();
    activity.update(&outline(&[(1, 0)], &[(0, pieces)]));
    activity
}

/// Counts the next span. Changes are (revision, second, key, whether it is a deletion).
fn count(activity: &mut Activity, changes: &[(u64, i64, &str, bool)]) {
    let mut counted = Counted::new(activity.next_uncounted().unwrap().clone(), activity.grain());
    for &(mod_revision, second, key, is_deletion) in changes {
        let record = Record { key: key.into(), mod_revision, is_deletion, ..Record::default() };
        counted.add(&record, Timestamp::from_second(second).unwrap());
    }
    activity.add(counted);
}

fn revisions(spans: &[Span]) -> Vec<(u64, u64)> {
    spans.iter().map(|span| span.revisions.clone().into_inner()).collect()
}

#[test]
fn the_listing_alone_gives_the_revisions_over_time() {
    let activity = listed(&PIECES);
    assert_eq!(activity.histogram(0, 400, 3).uncounted, [400, 220, 40]);
    assert_eq!(activity.histogram(500, 50, 3).uncounted, [50, 50, 5]);
    assert_eq!(activity.progress(), [0, 660]);
}

#[test]
fn one_revision_that_deletes_many_keys_counts_for_each_of_them() {
    let mut activity = listed(&PIECES);
    count(&mut activity, &[(602, 610, "a", false), (603, 900, "a", true), (603, 900, "b", true)]);
    let Histogram { writes, deletes, uncounted } = activity.histogram(0, 400, 3);
    assert_eq!([writes, deletes, uncounted], [[0, 1, 0], [0, 0, 2], [400, 200, 0]]);
    assert_eq!(activity.progress(), [60, 660]);
}

#[test]
fn a_time_range_has_revisions_only_after_it_was_counted() {
    let mut activity = listed(&PIECES);
    count(&mut activity, &[(602, 610, "a", false), (603, 900, "a", true), (604, 901, "b", false)]);
    assert_eq!(revisions(&activity.spans_between(&(900..901)).unwrap()), [(603, 603)]);
    assert_eq!(activity.spans_between(&(500..901)), None);
    count(&mut activity, &[(2, 499, "a", false), (3, 500, "c", false)]);
    assert_eq!(revisions(&activity.spans_between(&(500..901)).unwrap()), [(3, 3), (602, 603)]);
    assert_eq!(revisions(&activity.spans_with(b"a")), [(2, 601), (602, 661)]);
    assert_eq!(revisions(&activity.spans_with(b"b")), [(602, 661)]);
}

#[test]
fn after_a_merge_only_the_new_revisions_are_read() {
    let mut activity = listed(&PIECES);
    count(&mut activity, &[(602, 610, "a", false)]);
    count(&mut activity, &[(2, 10, "a", false)]);
    // The first piece has expired, and the second one has grown.
    activity.update(&outline(&[(601, 600)], &[(0, &[(602, 700, 1300)])]));
    assert_eq!(activity.next_uncounted().unwrap().revisions, 662..=700);
    assert_eq!(activity.histogram(0, 600, 2).writes, [0, 1]);
}

#[test]
fn the_gap_of_a_lost_piece_ends_with_the_next_change() {
    let mut activity = listed(&[(2, 10, 600), (21, 30, 1800)]);
    let gaps = |activity: &Activity| -> Vec<_> {
        activity.gaps().into_iter().map(|gap| (gap.from, gap.to, gap.revisions)).collect()
    };
    assert_eq!(gaps(&activity), [(600, 1800, Some([11, 20]))]);
    count(&mut activity, &[(21, 1210, "a", false)]);
    assert_eq!(gaps(&activity), [(600, 1210, Some([11, 20]))]);
}

#[test]
fn a_month_is_counted_in_longer_steps_than_a_day() {
    assert_eq!(listed(&[(2, 9, 86_400)]).grain(), 1);
    assert_eq!(listed(&[(2, 9, 30 * 86_400)]).grain(), 10);
}
