//! Asks the sidecar for later data, beside the reconcile: listing the stores may take a minute.

use std::sync::Arc;
use std::time::Duration;

use api::sidecar_protocol::later_data::{Comparison, Origin};
use api::sidecar_protocol::provenance::Rival;
use jiff::{SignedDuration, Timestamp};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use crate::error::SidecarError;
use crate::pace::Pace;
use crate::sidecar::client::SidecarClient;

/// Most answers come within this time, and are then reported by the reconcile that has asked.
const WAIT: Duration = Duration::from_secs(1);
/// Each call keeps the later data from being pruned for a day.
const AGAIN: SignedDuration = SignedDuration::from_hours(1);
const AGAIN_AFTER_FAILURE: SignedDuration = SignedDuration::from_secs(30);
/// How often a running cluster looks for the data of others.
const OTHER_DATA_INTERVAL: SignedDuration = SignedDuration::from_mins(2);
/// How long that search may fail before its last answer ends. It is retried meanwhile.
const FAILURE_GRACE: SignedDuration = SignedDuration::from_secs(90);

pub type Answer<T = Comparison> = Result<T, String>;

/// The last calls for one cluster.
#[derive(Default)]
pub struct Comparisons {
    later_data: Call<Origin, Comparison>,
    other_data: Call<String, Vec<Rival>>,
    /// Stands while the question about a new backup is under way, so that the conditions do not flap.
    last_other_answer: Option<Answer<Vec<Rival>>>,
    failing_since: Option<Timestamp>,
}

/// A call that is repeated after an interval, and at once if its subject changes.
#[derive(Default)]
struct Call<Subject, T> {
    subject: Subject,
    running: Option<AbortOnDropHandle<Answer<T>>>,
    last: Option<(Timestamp, Answer<T>)>,
}

impl Comparisons {
    /// The last answer about what is later than the data that the cluster has started with.
    pub async fn later_data(
        &mut self,
        origin: Origin,
        sidecar: Arc<SidecarClient>,
        now: Timestamp,
    ) -> Option<Answer> {
        let interval =
            |it: &Comparison| if it.unlisted.is_none() { AGAIN } else { AGAIN_AFTER_FAILURE };
        let subject = origin.clone();
        let call = Box::pin(async move { sidecar.later(&origin).await });
        self.later_data.answer(subject, call, interval, now).await
    }

    /// The last answer about what keeps a rebuild from restoring the cluster's newest backup. `None` until the first.
    pub async fn other_data(
        &mut self,
        newest_backup: String,
        sidecar: Arc<SidecarClient>,
        now: Timestamp,
    ) -> Option<Answer<Vec<Rival>>> {
        let call = Box::pin(async move { sidecar.other_data().await });
        let answer = self
            .other_data
            .answer(newest_backup, call, |_| Pace::now().stretch(OTHER_DATA_INTERVAL), now)
            .await;
        self.steady(answer, now)
    }

    fn steady(
        &mut self,
        answer: Option<Answer<Vec<Rival>>>,
        now: Timestamp,
    ) -> Option<Answer<Vec<Rival>>> {
        let counts = match &answer {
            None => false,
            Some(Ok(_)) => {
                self.failing_since = None;
                true
            }
            Some(Err(_)) => {
                now.duration_since(*self.failing_since.get_or_insert(now)) >= FAILURE_GRACE
            }
        };
        if counts {
            self.last_other_answer = answer;
        }
        self.last_other_answer.clone()
    }
}

impl<Subject: PartialEq, T: Clone + Send + 'static> Call<Subject, T> {
    async fn answer(
        &mut self,
        subject: Subject,
        call: impl Future<Output = Result<T, SidecarError>> + Send + 'static,
        interval: fn(&T) -> SignedDuration,
        now: Timestamp,
    ) -> Option<Answer<T>> {
        if self.subject != subject {
            *self = Self { subject, running: None, last: None };
        }
        let is_due = self.last.as_ref().is_none_or(|(time, answer)| {
            now.duration_since(*time) >= answer.as_ref().map_or(AGAIN_AFTER_FAILURE, interval)
        });
        let mut wait = Duration::ZERO;
        if self.running.is_none() && is_due {
            let task = tokio::spawn(async move { call.await.map_err(|error| error.to_string()) });
            self.running = Some(AbortOnDropHandle::new(task));
            wait = WAIT;
        }
        if let Some(running) = &mut self.running
            && let Ok(ended) = timeout(wait, running).await
        {
            self.last = Some((now, ended.unwrap_or_else(|error| Err(error.to_string()))));
            self.running = None;
        }
        self.last.as_ref().map(|(_, answer)| answer.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_failure_ends_the_last_answer() {
        let good: Option<Answer<Vec<Rival>>> = Some(Ok(Vec::new()));
        let failed: Option<Answer<Vec<Rival>>> = Some(Err("timed out".to_owned()));
        let mut comparisons = Comparisons::default();
        for (second, answer, expected) in [
            (0, &failed, &None),
            (30, &good, &good),
            (150, &None, &good),
            (165, &failed, &good),
            (254, &failed, &good),
            (255, &failed, &failed),
            (270, &None, &failed),
            (285, &good, &good),
        ] {
            let now = Timestamp::from_second(second).unwrap();
            assert_eq!(&comparisons.steady(answer.clone(), now), expected, "{second}");
        }
    }
}
