//! Progress bars for long work. They appear only if standard error is a terminal.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use tokio::time::interval;

use super::output;

const UPDATE_INTERVAL: Duration = Duration::from_millis(200);
const WAITING: &str = "{spinner} {msg} {elapsed}";
const BYTES: &str = "{msg} {wide_bar} {bytes}/{total_bytes} {bytes_per_sec} {eta}";
const KEYS: &str = "{msg} {wide_bar} {human_pos}/{human_len} keys {eta}";
const COUNTING: &str = "{spinner} {msg} {human_pos} keys {elapsed}";

/// A bar that disappears when it is dropped.
pub(crate) struct Bar(ProgressBar);

impl Bar {
    /// For work without a measure, or before and after a download.
    pub fn new(what: &str, is_quiet: bool) -> Self {
        Self::with(WAITING, what, is_quiet)
    }

    /// For work on keys, whose number may be unknown.
    pub fn keys(what: &str, total: Option<u64>, is_quiet: bool) -> Self {
        let bar = Self::with(if total.is_some() { KEYS } else { COUNTING }, what, is_quiet);
        bar.0.set_length(total.unwrap_or_default());
        bar
    }

    fn with(template: &str, what: &str, is_quiet: bool) -> Self {
        if is_quiet || !output::is_terminal() {
            return Self(ProgressBar::hidden());
        }
        let bar = Self(ProgressBar::new(0).with_message(what.to_owned()));
        bar.set_template(template);
        bar.0.enable_steady_tick(UPDATE_INTERVAL);
        bar
    }

    fn set_template(&self, template: &str) {
        if let Ok(style) = ProgressStyle::with_template(template) {
            self.0.set_style(style);
        }
    }

    /// Shows a transfer, and the elapsed time once it is complete.
    pub fn bytes(&self, done: u64, total: u64) {
        let is_running = done < total;
        if is_running != (self.0.position() < self.0.length().unwrap_or_default()) {
            self.set_template(if is_running { BYTES } else { WAITING });
        }
        self.0.set_length(total);
        self.0.set_position(done);
    }

    pub fn add(&self, keys: usize) {
        self.0.inc(u64::try_from(keys).unwrap_or_default());
    }

    /// Hides the bar while `print` runs.
    pub fn around<T>(&self, print: impl FnOnce() -> T) -> T {
        self.0.suspend(print)
    }

    /// Removes the bar for good.
    pub fn clear(&self) {
        self.0.finish_and_clear();
    }

    /// Shows a backup's progress while `work` runs. `read` returns the bytes from etcd, all of its bytes, and those
    /// that were sent: a slow store may need minutes after all is read.
    pub async fn follow<T>(self, read: impl Fn() -> [u64; 3], work: impl Future<Output = T>) -> T {
        let (mut work, mut ticks) = (std::pin::pin!(work), interval(UPDATE_INTERVAL));
        loop {
            tokio::select! {
                done = &mut work => return done,
                _ = ticks.tick() => {
                    let [received, total, sent] = read();
                    self.bytes(received, total);
                    self.0.set_message(format!("backup ({} sent)", output::bytes(sent)));
                }
            }
        }
    }
}

impl Drop for Bar {
    fn drop(&mut self) {
        self.clear();
    }
}
