//! Names the feature whose step has failed, in a scenario that shows several.

use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};

use anyhow::{Error, Result};
use futures::future::LocalBoxFuture;

/// The features whose steps have begun and not ended.
#[derive(Default)]
pub(super) struct Features(Mutex<Vec<String>>);

/// The context of an error in a step.
#[derive(Debug)]
struct Failed(String);

impl fmt::Display for Failed {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "the feature {:?} failed", self.0)
    }
}

impl Features {
    /// Runs the step of the feature `name`.
    pub(super) async fn show<T>(
        &self,
        name: &str,
        step: LocalBoxFuture<'_, Result<T>>,
    ) -> Result<T> {
        self.unfinished().push(name.to_owned());
        let outcome = step.await;
        self.unfinished().retain(|other| other != name);
        outcome.map_err(|error| error.context(Failed(name.to_owned())))
    }

    /// Names the steps that an error from outside has interrupted, such as a Cluster that became `Stalled`.
    pub(super) fn blame(&self, error: Error) -> Error {
        let interrupted = std::mem::take(&mut *self.unfinished());
        if error.is::<Failed>() {
            return error;
        }
        interrupted.into_iter().fold(error, |error, name| error.context(Failed(name)))
    }

    fn unfinished(&self) -> MutexGuard<'_, Vec<String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Features {
    /// A panic leaves no error to which the name could be added.
    fn drop(&mut self) {
        if std::thread::panicking() {
            for name in self.unfinished().drain(..) {
                eprintln!("{}", Failed(name));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::{pending, ready};

    use anyhow::anyhow;
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn an_error_names_its_own_step_and_no_other() {
        let features = Features::default();
        features.show("status", Box::pin(ready(Ok(())))).await.unwrap();
        let waiting = features.show::<()>("pause", Box::pin(pending()));
        let failing =
            features.show::<()>("scaling", Box::pin(ready(Err(anyhow!("a key is lost")))));
        let error = features.blame(futures::future::try_join(waiting, failing).await.unwrap_err());
        assert_eq!(format!("{error:#}"), r#"the feature "scaling" failed: a key is lost"#);
    }

    #[tokio::test]
    async fn an_error_from_outside_names_the_step_that_it_interrupts() {
        let features = Features::default();
        features.show("status", Box::pin(ready(Ok(())))).await.unwrap();
        assert!(features.show::<()>("pause", Box::pin(pending())).now_or_never().is_none());
        let error = features.blame(anyhow!("Stalled"));
        assert_eq!(format!("{error:#}"), r#"the feature "pause" failed: Stalled"#);
    }
}
