//! Asks the sidecar for later data, beside the reconcile: listing the stores may take a minute.

use std::sync::Arc;
use std::time::Duration;

use api::later::{Comparison, Origin};
use jiff::{SignedDuration, Timestamp};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use crate::sidecar::client::SidecarClient;

/// Most answers come within this time, and are then reported by the reconcile that has asked.
const WAIT: Duration = Duration::from_secs(1);
/// Each call keeps the later data from being pruned for a day.
const AGAIN: SignedDuration = SignedDuration::from_hours(1);
const AGAIN_AFTER_FAILURE: SignedDuration = SignedDuration::from_secs(30);

/// An answer of the sidecar, or why there is none.
pub type Answer = Result<Comparison, String>;

/// The last call for one cluster.
#[derive(Default)]
pub struct Comparisons {
    origin: Option<Origin>,
    running: Option<AbortOnDropHandle<Answer>>,
    last: Option<(Timestamp, Answer)>,
}

impl Comparisons {
    /// The last answer about this data. Asks again when that is due.
    pub async fn answer(
        &mut self,
        origin: &Origin,
        sidecar: Arc<SidecarClient>,
        now: Timestamp,
    ) -> Option<Answer> {
        if self.origin.as_ref() != Some(origin) {
            *self = Self { origin: Some(origin.clone()), ..Self::default() };
        }
        let mut wait = Duration::ZERO;
        if self.running.is_none() && self.is_due(now) {
            let origin = origin.clone();
            let call = async move { sidecar.later(&origin).await.map_err(|it| it.to_string()) };
            self.running = Some(AbortOnDropHandle::new(tokio::spawn(call)));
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

    fn is_due(&self, now: Timestamp) -> bool {
        self.last.as_ref().is_none_or(|(time, answer)| {
            let is_whole = answer.as_ref().is_ok_and(|it| it.unlisted.is_none());
            now.duration_since(*time) >= if is_whole { AGAIN } else { AGAIN_AFTER_FAILURE }
        })
    }
}
