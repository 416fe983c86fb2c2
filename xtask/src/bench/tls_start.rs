//! Compares the start of three members with `TLS.auto` with a plain start.

use std::time::Duration;

use ::tests::progress::Progress;
use anyhow::Result;
use kube::Client;
use serde_json::{Value, json};

use super::figure::Figure;
use super::lifecycle::{self, Created};

const PLAIN: &str = "plain";
const TLS: &str = "tls";

fn namespace(kind: &str, run: u8) -> String {
    format!("bench-start-{kind}-{run}")
}

pub(super) fn namespaces(runs: u8) -> impl Iterator<Item = String> {
    (1..=runs).flat_map(|run| [PLAIN, TLS].map(|kind| namespace(kind, run)))
}

/// The two kinds take turns, so that a change in the machine's load affects both.
pub(super) async fn measure(client: &Client, runs: u8, progress: &Progress) -> Result<Vec<Figure>> {
    let (mut plain, mut with_tls, mut failed_puts) = (Vec::new(), Vec::new(), Vec::new());
    for run in 1..=runs {
        plain.push(start(client, PLAIN, run, &json!({"size": 3}), progress).await?.seconds);
        let spec = json!({"size": 3, "TLS": {"auto": {}}});
        let created = start(client, TLS, run, &spec, progress).await?;
        with_tls.push(created.seconds);
        failed_puts.push(f64::from(created.failed_puts));
    }
    let ratio = Figure::ratio("start with TLS.auto / plain start", 1.25, &with_tls, &plain);
    Ok(vec![
        Figure::new("three members vote with TLS.auto", "s", None, with_tls)
            .beside("a plain start", plain),
        ratio,
        Figure::new("failed puts while members join with TLS", "", Some(0.0), failed_puts),
    ])
}

async fn start(
    client: &Client,
    kind: &str,
    run: u8,
    spec: &Value,
    progress: &Progress,
) -> Result<Created> {
    let (name, namespace) = (format!("three members, {kind}"), namespace(kind, run));
    let creating = Box::pin(lifecycle::create(client, &namespace, spec));
    let created = progress.step(&name, Duration::from_secs(20), creating).await?;
    progress.say(&format!("        three vote after {:.1} s", created.seconds));
    Ok(created)
}
