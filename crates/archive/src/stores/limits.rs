//! Timeouts and retries.

use std::future::Future;
use std::time::Duration;

use backon::{Backoff, BackoffBuilder, ExponentialBuilder, Retryable};
use tokio::time::Instant;

use crate::error::{Error, Result};

pub(super) async fn with_timeout<T>(
    limit: Duration,
    what: impl FnOnce() -> String,
    call: impl Future<Output = Result<T>>,
) -> Result<T> {
    match tokio::time::timeout(limit, call).await {
        Ok(answer) => answer,
        Err(_) => Err(Error::Timeout(format!("{} ({limit:?})", what()))),
    }
}

/// The pauses between calls while the store is throttling, until `limit` has passed. They grow to between five and ten
/// seconds, and are random, so that clients that were throttled together do not retry together.
pub(super) fn throttled_pauses(limit: Duration) -> impl Backoff {
    let start = Instant::now();
    let pauses = ExponentialBuilder::new()
        .with_min_delay(Duration::from_millis(500))
        .with_max_delay(Duration::from_secs(5))
        .with_jitter()
        .without_max_times();
    // backon's own limit would not count the time of the calls.
    pauses.build().take_while(move |pause| start.elapsed() + *pause < limit)
}

/// Repeats a call while the store is throttling, up to `limit`.
pub(super) async fn retry_throttled<T, F: Future<Output = Result<T>>>(
    limit: Duration,
    call: impl Fn() -> F,
) -> Result<T> {
    let start = Instant::now();
    let is_throttled = |error: &Error| matches!(error, Error::Throttled(_));
    match call.retry(throttled_pauses(limit)).when(is_throttled).await {
        Err(Error::Throttled(words)) => {
            Err(Error::Throttled(format!("{words}, for {} s", start.elapsed().as_secs())))
        }
        other => other,
    }
}

/// Retries a small call after a transient error, so that the work of a whole backup is not lost. It pauses for one,
/// three and nine seconds.
pub(crate) async fn retry<T, F: Future<Output = Result<T>>>(call: impl Fn() -> F) -> Result<T> {
    let pauses = ExponentialBuilder::new().with_min_delay(Duration::from_secs(1)).with_factor(3.0);
    call.retry(pauses.with_max_times(3)).when(Error::is_retryable).await
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_store_that_asks_to_slow_down_is_asked_again_until_the_limit() {
        let (start, limit) = (Instant::now(), Duration::from_secs(90));
        let asked = Cell::new(0);
        let until = |end: u64| {
            let asked = &asked;
            move || async move {
                asked.set(asked.get() + 1);
                let is_busy = start.elapsed() < Duration::from_secs(end);
                if is_busy { Err(Error::Throttled("SlowDown".into())) } else { Ok(()) }
            }
        };
        assert_eq!(retry_throttled(limit, until(60)).await, Ok(()));
        assert!((60..75).contains(&start.elapsed().as_secs()), "{:?}", start.elapsed());
        assert!((7..20).contains(&asked.get()), "{}", asked.get());

        let error = retry_throttled(limit, until(u64::MAX)).await.unwrap_err();
        assert!((140..170).contains(&start.elapsed().as_secs()), "{:?}", start.elapsed());
        assert_eq!((error.reason(), error.is_retryable()), ("Throttled", false));
        assert!(error.to_string().contains("(SlowDown, for 8"), "{error}");
    }

    #[tokio::test(start_paused = true)]
    async fn other_failures_are_not_waited_for() {
        let start = Instant::now();
        let call = async || Err::<(), _>(Error::Unavailable("refused".into()));
        assert!(retry_throttled(Duration::from_secs(90), call).await.is_err());
        assert_eq!(start.elapsed(), Duration::ZERO);
    }
}
