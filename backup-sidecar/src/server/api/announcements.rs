//! The operator announces the etcd cluster that a restore has created.

use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::http::StatusCode;

use super::{failure::Failure, requests, state::Api};
use crate::scheduler::Command;

/// The scheduler answers at once.
const TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn put(State(api): State<Api>, body: Body) -> Result<StatusCode, Failure> {
    api.check_may_write()?;
    let example = r#"{"etcdClusterId": "cdf818194e3a8c32", "endpoints": ["http://10.0.0.7:2379"]}"#;
    let announcement = requests::read(&api, body, example).await?;
    api.send(TIMEOUT, |reply| Command::Announce { announcement, reply }).await?;
    Ok(StatusCode::NO_CONTENT)
}
