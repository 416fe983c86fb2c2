//! The status promises what `list` shows, and no more.

use super::*;

/// The status's start, and the starts of the ranges in `list`.
async fn both(maintenance: &Maintenance) -> (Option<Timestamp>, Vec<Timestamp>) {
    let ranges = maintenance.reader.inventory().await.unwrap().restorable();
    maintenance.maintain(&mut Locks::default()).await.unwrap();
    (maintenance.state.status().since, ranges.iter().map(|range| range.from).collect())
}

#[tokio::test]
async fn a_piece_that_is_marked_as_damaged_ends_the_promise_and_orders_a_backup() {
    let store = Arc::new(Objects::memory());
    let run = write(&*store, 40).await;
    back_up(&*store, 10, 30).await;
    let (maintenance, mut orders) = maintenance(&store, SignedDuration::from_hours(1));
    let (since, listed) = both(&maintenance).await;
    assert_eq!(listed, [since.unwrap()]);
    assert!(orders.try_recv().is_err());

    let piece = archive::listing::log::list(&*store, &archive()).await.unwrap()[0].pieces[19].name;
    log::damage::record(&*store, &archive(), &Step { piece, run }).await.unwrap();

    assert_eq!(both(&maintenance).await, (None, listed));
    assert!(orders.try_recv().is_ok());
}

#[tokio::test]
async fn after_a_restore_a_backup_of_the_earlier_history_does_not_count() {
    let store = Arc::new(Objects::memory());
    write(&*store, 40).await;
    back_up(&*store, 10, 30).await;
    let run = RunId::new(now(), 1);
    let mut info = RunInfo { after: Some(20), ..RunInfo::new(run, &archive(), EtcdId(7)) };
    info.is_other_history = true;
    info.write(&*store, &archive(), None).await.unwrap();
    let (maintenance, mut orders) = maintenance(&store, SignedDuration::from_hours(1));
    assert_eq!(both(&maintenance).await.0, None);
    assert!(orders.try_recv().is_ok());

    back_up(&*store, 20, -2).await;

    assert!(both(&maintenance).await.0 > Some(run.start()));
}

#[tokio::test(start_paused = true)]
async fn the_status_does_not_wait_for_the_next_round_after_the_first_backup() {
    let store = Arc::new(Objects::memory());
    write(&*store, 3).await;
    let (maintenance, mut orders) = maintenance(&store, SignedDuration::from_hours(1));
    let state = maintenance.state.clone();
    drop(tokio::spawn(maintenance.run()));
    orders.recv().await.unwrap();
    assert_eq!(state.status().since, None);

    back_up(&*store, 1, 2).await;
    state.backup_stored();
    sleep(RETRY / 10).await;

    assert!(state.status().since.is_some());
}

#[tokio::test]
async fn a_restart_ends_the_promise_until_a_backup_leads_to_the_new_run() {
    let store = Arc::new(Objects::memory());
    write(&*store, 40).await;
    back_up(&*store, 10, 30).await;
    let (maintenance, _orders) = maintenance(&store, SignedDuration::from_hours(1));
    assert!(both(&maintenance).await.0.is_some());

    let run = RunId::new(now(), 1);
    maintenance.state.restart(run);
    assert_eq!(maintenance.state.status().since, None);
    assert_eq!(both(&maintenance).await.0, None, "the store does not have the new run yet");

    let info = RunInfo { after: Some(50), ..RunInfo::new(run, &archive(), EtcdId(7)) };
    info.write(&*store, &archive(), None).await.unwrap();
    assert_eq!(both(&maintenance).await.0, None);
    back_up(&*store, 50, -2).await;
    assert!(both(&maintenance).await.0 > Some(run.start()));
}

#[tokio::test]
async fn expired_log_is_no_hole_but_a_piece_that_is_lost_within_keep_is() {
    let store = Arc::new(Objects::memory());
    let run = write(&*store, 40).await;
    for (revision, hours) in [(5, 3), (20, 2), (30, 0)] {
        let start = now() - SignedDuration::from_hours(hours);
        let mut manifest = world::manifest(&archive(), revision, start, start);
        (manifest.cluster.etcd_cluster_id, manifest.compact_revision) = (EtcdId(7), revision);
        world::put(&*store, &archive(), &manifest, world::GZIPPED.into()).await;
    }
    let pieces = archive::listing::log::list(&*store, &archive()).await.unwrap().remove(0).pieces;
    for (deleted, keep_hours, expected) in
        [(0..20, 1, vec![]), (0..0, 4, vec![6]), (24..25, 1, vec![25])]
    {
        for listed in &pieces[deleted] {
            store.delete(&run.piece(&archive(), &listed.name).unwrap()).await.unwrap();
        }
        let (maintenance, _orders) = maintenance(&store, SignedDuration::from_hours(keep_hours));
        let reach = maintenance.report_reach(&maintenance.reader.inventory().await.unwrap());
        let first_missing: Vec<u64> = reach.holes.iter().map(|hole| hole.first).collect();
        assert_eq!(first_missing, expected);
        assert_eq!(maintenance.state.status().holes.len(), expected.len());
    }
}

#[tokio::test]
async fn a_backup_is_ordered_before_old_changes_pile_up() {
    let store = Arc::new(Objects::memory());
    back_up(&*store, 1, 30 * 86_400).await;
    let time = now() - SignedDuration::from_hours(48);
    for (keep_hours, count, is_ordered) in
        [(24, MOST_OVERDUE, false), (72, MOST_OVERDUE + 1, false), (24, MOST_OVERDUE + 1, true)]
    {
        let names = (2..).take(count).map(|first| log::PieceName { first, last: first, time });
        let pieces = names.map(|name| log::Listed { name, size: 1, modified: time }).collect();
        let runs = [Run { id: RunId::new(time, 1), info: None, pieces }];
        let (maintenance, mut orders) = maintenance(&store, SignedDuration::from_hours(keep_hours));
        let inventory = maintenance.reader.inventory().await.unwrap();
        maintenance.order_backup(&inventory, &runs, true, now());
        assert_eq!(orders.try_recv().is_ok(), is_ordered, "{keep_hours} h, {count} pieces");
    }
}
