//! A progress bar for long commands, on a terminal.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use tokio::time::interval;

use super::output;

const UPDATE_INTERVAL: Duration = Duration::from_millis(200);

/// Numbers of bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Transferred {
    pub read: u64,
    /// 0 while it is not known.
    pub total: u64,
    /// Compressed bytes that were sent to the store.
    pub sent: Option<u64>,
}

/// Runs `work` and shows its progress if standard error is a terminal and `is_quiet` is not set.
pub(crate) async fn show<T>(
    what: &str,
    is_quiet: bool,
    progress: impl Fn() -> Transferred,
    work: impl Future<Output = T>,
) -> T {
    if is_quiet || !output::is_terminal() {
        return work.await;
    }
    let mut work = std::pin::pin!(work);
    let bar = bar(what);
    let mut ticks = interval(UPDATE_INTERVAL);
    loop {
        tokio::select! {
            done = &mut work => {
                bar.finish_and_clear();
                return done;
            }
            _ = ticks.tick() => {
                let now = progress();
                bar.set_length(now.total);
                bar.set_position(now.read);
                bar.set_message(message(what, now));
            }
        }
    }
}

fn bar(what: &str) -> ProgressBar {
    let bar = ProgressBar::new(0);
    let template = "{msg} {wide_bar} {bytes}/{total_bytes} {bytes_per_sec} {eta}";
    if let Ok(style) = ProgressStyle::with_template(template) {
        bar.set_style(style);
    }
    bar.set_message(what.to_owned());
    bar
}

/// Shows the sent bytes too: a slow store may need minutes after all is read.
fn message(what: &str, now: Transferred) -> String {
    now.sent
        .map_or_else(|| what.to_owned(), |sent| format!("{what} ({} sent)", output::bytes(sent)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_message_shows_the_bytes_that_were_sent_to_the_store() {
        let read = Transferred { read: 7, total: 7, sent: None };
        assert_eq!(message("fetch", read), "fetch");
        assert_eq!(
            message("backup", Transferred { sent: Some(3 << 20), ..read }),
            "backup (3.00 MiB sent)"
        );
    }
}
