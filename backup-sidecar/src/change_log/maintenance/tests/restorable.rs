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

    let piece = log::list(&*store, &archive()).await.unwrap()[0].pieces[19].name;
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
    info.set_other_history();
    info.write(&*store, &archive()).await.unwrap();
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
    info.write(&*store, &archive()).await.unwrap();
    assert_eq!(both(&maintenance).await.0, None);
    back_up(&*store, 50, -2).await;
    assert!(both(&maintenance).await.0 > Some(run.start()));
}
