//! The shipper with a distant bucket without conditional writes, in paused time.

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};

use archive::Result;
use archive::base::key::Key;
use archive::formats::log::{PieceName, RunId, RunInfo};
use archive::formats::manifest::EtcdId;
use archive::stores::objects::Objects;
use archive::stores::{Entry, Reading, Span, Unfinished, Upload};
use async_trait::async_trait;
use futures::stream::BoxStream;

use super::*;
use crate::change_log::queue::Limits;

const ROUND_TRIP: Duration = Duration::from_millis(150);
const OUTAGE_START: Duration = Duration::from_secs(40);
const CATCH_UP: Duration = Duration::from_secs(20);

/// What happens to a request during the outage.
#[derive(Clone, Copy, Debug)]
enum Failure {
    Refused,
    /// It times out after a minute, even if the store is back by then.
    Hanging,
}

/// Takes as many round trips as a bucket does.
#[derive(Debug)]
struct Bucket {
    objects: Objects,
    outage: Range<Instant>,
    failure: Failure,
    failed_requests: AtomicUsize,
}

impl Bucket {
    async fn request(&self) -> Result<()> {
        sleep(ROUND_TRIP).await;
        if !self.outage.contains(&Instant::now()) {
            return Ok(());
        }
        self.failed_requests.fetch_add(1, Ordering::Relaxed);
        if let Failure::Hanging = self.failure {
            sleep(Duration::from_mins(1)).await;
        }
        Err(Error::Unavailable("an outage".to_owned()))
    }
}

#[async_trait]
impl Store for Bucket {
    fn name(&self) -> String {
        self.objects.name()
    }

    async fn put_if_absent(&self, key: &Key, bytes: Bytes, lock: Option<Timestamp>) -> Result<Put> {
        sleep(Duration::from_secs(2)).await;
        self.put_idempotent(key, bytes, lock).await
    }

    async fn put_idempotent(
        &self,
        key: &Key,
        bytes: Bytes,
        lock: Option<Timestamp>,
    ) -> Result<Put> {
        for _ in ["HEAD", "PUT", "GET"] {
            self.request().await?;
        }
        self.objects.put_if_absent(key, bytes, lock).await
    }

    async fn begin_upload(&self, key: &Key, lock: Option<Timestamp>) -> Result<Box<dyn Upload>> {
        self.objects.begin_upload(key, lock).await
    }

    async fn get(&self, key: &Key, span: Span) -> Result<Reading> {
        self.objects.get(key, span).await
    }

    async fn head(&self, key: &Key) -> Result<Entry> {
        self.request().await?;
        self.objects.head(key).await
    }

    fn list(&self, folder: &Key) -> BoxStream<'static, Result<Entry>> {
        self.objects.list(folder)
    }

    async fn delete(&self, key: &Key) -> Result<()> {
        self.objects.delete(key).await
    }

    async fn unfinished(&self, folder: &Key) -> Result<Vec<Unfinished>> {
        self.objects.unfinished(folder).await
    }

    async fn remove_unfinished(&self, upload: &Unfinished) -> Result<()> {
        self.objects.remove_unfinished(upload).await
    }
}

/// What a run with an outage has shown.
struct Outcome {
    /// The moments, from the start, at which the store lacked a change older than `maxLoss`.
    late: Vec<Duration>,
    failed_requests: usize,
}

/// Queues a piece every half of `max_loss`, as the packer does while clients write.
async fn write_through(outage: Duration, failure: Failure, max_loss: Duration) -> Outcome {
    let (start, pace) = (Instant::now(), max_loss / 2);
    let bucket = Arc::new(Bucket {
        objects: Objects::memory(),
        outage: start + OUTAGE_START..start + OUTAGE_START + outage,
        failure,
        failed_requests: AtomicUsize::new(0),
    });
    let (archive, state) = (ArchivePath::new("shop", "kv", "u1").unwrap(), State::default());
    let time = Timestamp::from_second(1_800_000_000).unwrap();
    let run = Arc::new(Run::new(RunInfo::new(RunId::new(time, 7), &archive, EtcdId(7))));
    let (queue, items) = Queue::new(Limits::default(), None, state.clone());
    let shipper = Shipper {
        store: bucket.clone(),
        archive,
        queue: queue.clone(),
        state: state.clone(),
        lock: None,
        upload_time: watch::Sender::default(),
    };
    let shipping = tokio::spawn(shipper.run(items));
    queue.begin(run.clone());
    let (mut late, mut revision) = (Vec::new(), 0);
    while start.elapsed() < OUTAGE_START + outage + CATCH_UP * 2 {
        let changed = Some(Instant::now());
        sleep(pace).await;
        // The previous piece was begun `max_loss` ago.
        if state.status().revision.unwrap_or_default() < revision {
            late.push(start.elapsed());
        }
        revision += 1;
        let name = PieceName { first: revision, last: revision, time };
        let bytes = Bytes::from_static(b"plums");
        queue.push(QueuedPiece { run: run.clone(), name, until: time, changed, bytes }).await;
    }
    shipping.abort();
    Outcome { late, failed_requests: bucket.failed_requests.load(Ordering::Relaxed) }
}

#[tokio::test(start_paused = true)]
async fn max_loss_holds_until_an_outage_of_a_minute_and_again_20_seconds_after_it() {
    for failure in [Failure::Refused, Failure::Hanging] {
        // The outage ends at any point between two retries.
        for (outage, max_loss) in (56..=64).flat_map(|it| [(it, 1400), (it, 2000), (it, 10_000)]) {
            let (outage, max_loss) = (Duration::from_secs(outage), Duration::from_millis(max_loss));
            let Outcome { late, .. } = write_through(outage, failure, max_loss).await;
            let allowed = OUTAGE_START..OUTAGE_START + outage + CATCH_UP;
            let is_kept = !late.is_empty() && late.iter().all(|it| allowed.contains(it));
            assert!(is_kept, "{failure:?} for {outage:?}, maxLoss {max_loss:?}: late at {late:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_long_outage_causes_fewer_requests_than_a_busy_log() {
    for failure in [Failure::Refused, Failure::Hanging] {
        let outcome = write_through(Duration::from_hours(1), failure, Duration::from_secs(2)).await;
        assert!(outcome.failed_requests < 3600, "{failure:?}: {}", outcome.failed_requests);
    }
}
