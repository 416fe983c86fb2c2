//! What a new process says about a lag that began before it.

use super::*;

/// Returns the report and the metric after the first round of a new process.
async fn restart(site: &Site, is_listed_before: bool) -> (CopyReport, f64) {
    let Site { world, copy, .. } = site;
    let (archive, first) = (Arc::<CopyArchive>::default(), world.shared.archive.get().unwrap());
    let mut restarted = copying(world, &world.shared, archive.clone(), copy.clone(), Some(KEEP));
    assert!(restarted.lag_seconds().is_infinite(), "nothing is known before the first round");
    if is_listed_before {
        restarted.open(first).await.unwrap();
        archive.refresh(SOON).await.unwrap();
    }
    Box::pin(restarted.round(first)).await;
    (world.status().protection.unwrap().copy.unwrap(), restarted.lag_seconds())
}

#[tokio::test(start_paused = true)]
async fn a_lag_dates_from_the_first_change_that_the_copy_lacks() {
    let mut site = Site::idle(pieces(50, |number| number >= 40).await).await;
    let failed = site.world.clock.now();
    site.copy.no_writes.store(true, Ordering::SeqCst);
    site.minutes(10).await;

    // A request for the list of backups may come before the first round.
    for is_listed_before in [false, true] {
        let (report, seconds) = Box::pin(restart(&site, is_listed_before)).await;
        assert!(!report.is_start_unknown && report.behind_since.unwrap() <= failed, "{report:?}");
        assert!((600.0..900.0).contains(&seconds), "{seconds}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_lag_whose_start_the_stores_do_not_show_is_unknown_until_a_round_is_complete() {
    for fault in ["unreachable", "emptied", "archived"] {
        let site = Site::idle(VecDeque::new()).await;
        let copy = &site.copy;
        match fault {
            "unreachable" => copy.no_lists.store(true, Ordering::SeqCst),
            "archived" => copy.archived.lock().unwrap().push("/data.".into()),
            _ => {
                copy.no_writes.store(true, Ordering::SeqCst);
                for key in objects(&*copy.store, &site.world.archive).await {
                    copy.store.delete(&key).await.unwrap();
                }
            }
        }
        let (report, seconds) = Box::pin(restart(&site, false)).await;
        assert!(report.is_start_unknown && seconds.is_infinite(), "{fault}: {report:?}");
        assert!(report.behind_since.is_some(), "{fault}: an earlier operator reads only this");

        copy.no_lists.store(false, Ordering::SeqCst);
        copy.no_writes.store(false, Ordering::SeqCst);
        copy.archived.lock().unwrap().clear();
        let (report, seconds) = Box::pin(restart(&site, false)).await;
        assert!(!report.is_start_unknown && report.behind_since.is_none(), "{fault}: {report:?}");
        assert!(seconds < 1.0, "{fault}: {seconds}");
    }
}
