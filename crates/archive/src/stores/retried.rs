//! Tells a caller about the failures that a store's client retries by itself. Its call only seems slow meanwhile.

use std::future::Future;

use aws_sdk_s3::{
    config::{
        ConfigBag, Intercept, RuntimeComponents, interceptors::FinalizerInterceptorContextRef,
    },
    error::BoxError,
};
use tokio::sync::watch;

use crate::error::chain;

tokio::task_local! {
    static LAST_FAILURE: watch::Sender<Option<String>>;
}

/// Runs `call`, and keeps the last failure of its requests in `last`. Requests of spawned tasks are not seen.
pub fn with_last_failure<F: Future>(
    last: watch::Sender<Option<String>>,
    call: F,
) -> impl Future<Output = F::Output> {
    LAST_FAILURE.scope(last, call)
}

fn note(failure: String) {
    // Most callers do not ask.
    drop(LAST_FAILURE.try_with(|last| last.send_replace(Some(failure))));
}

/// Notes the status of an answer, if clients retry it.
pub(super) fn note_status(status: u16) {
    if matches!(status, 429 | 500 | 502..=504) {
        note(format!("HTTP status {status}"));
    }
}

/// Notes the failed attempts of the S3 SDK.
#[derive(Debug)]
pub(super) struct NoteFailures;

impl Intercept for NoteFailures {
    fn name(&self) -> &'static str {
        "NoteFailures"
    }

    fn read_after_attempt(
        &self,
        context: &FinalizerInterceptorContextRef<'_>,
        _: &RuntimeComponents,
        _: &mut ConfigBag,
    ) -> Result<(), BoxError> {
        if let Some(answer) = context.response() {
            note_status(answer.status().as_u16());
        } else if let Some(Err(error)) = context.output_or_error()
            && let Some(cause) = error.as_connector_error()
        {
            note(chain(cause));
        }
        Ok(())
    }
}
