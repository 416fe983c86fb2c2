//! Counts the change log in the background, so that the page can draw what is known so far.

use std::ops::Range;
use std::sync::Arc;

use anyhow::{Context, anyhow};
use archive_reader::{Activity, Outline, Reader, Scratch, Span};
use tokio::sync::watch;

#[derive(Default)]
pub(super) struct Counts {
    pub activity: Activity,
    /// Why the counting has stopped. The next update starts it again.
    pub problem: Option<String>,
    /// `None` until the page is opened.
    outline: Option<Arc<Outline>>,
}

#[derive(Default)]
pub(super) struct Counting(watch::Sender<Counts>);

impl Counting {
    pub fn update(&self, outline: Arc<Outline>) {
        self.0.send_modify(|counts| {
            counts.activity.update(&outline);
            (counts.outline, counts.problem) = (Some(outline), None);
        });
    }

    pub fn read<T>(&self, read: impl FnOnce(&Counts) -> T) -> T {
        read(&self.0.borrow())
    }

    /// Waits until these seconds are counted, and returns the spans with their changes.
    pub async fn spans_between(&self, seconds: &Range<i64>) -> anyhow::Result<Vec<Span>> {
        self.wait_for(|counts| {
            let failure = || counts.problem.clone().map(|problem| Err(anyhow!(problem)));
            counts.activity.spans_between(seconds).map(Ok).or_else(failure)
        })
        .await
        .context("the page is shutting down")?
    }

    /// Never returns.
    pub async fn run(&self, reader: &Reader, scratch: Result<&Scratch, &String>) {
        let next = |counts: &Counts| {
            let span = counts.activity.next_uncounted().filter(|_| counts.problem.is_none())?;
            Some((counts.outline.clone()?, span.clone(), counts.activity.grain()))
        };
        while let Some((outline, span, grain)) = self.wait_for(next).await {
            let counted = match scratch {
                Ok(scratch) => {
                    let counting = Box::pin(reader.count(&outline, &span, grain, scratch));
                    counting.await.map_err(|error| format!("{:#}", anyhow!(error)))
                }
                Err(problem) => Err(problem.clone()),
            };
            self.0.send_modify(|counts| {
                let is_current =
                    counts.outline.as_ref().is_some_and(|it| Arc::ptr_eq(it, &outline));
                match counted {
                    Ok(counted) => counts.activity.add(counted),
                    Err(problem) => counts.problem = is_current.then_some(problem),
                }
            });
        }
    }

    async fn wait_for<T>(&self, find: impl Fn(&Counts) -> Option<T>) -> Option<T> {
        let mut counts = self.0.subscribe();
        loop {
            if let Some(found) = find(&counts.borrow_and_update()) {
                return Some(found);
            }
            counts.changed().await.ok()?;
        }
    }
}
