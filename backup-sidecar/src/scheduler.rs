//! The one task that starts all work: scheduled backups, ordered backups, retries, retention, cleanup.
//!
//! One piece of work runs at a time. So two backups never run at once, and retention never deletes beside an
//! upload: an order interrupts retention, which starts again after the backup. The scheduler answers commands while
//! work runs. Failed work is retried, and the status says since when it fails and why. No error of the store or of
//! etcd ends the scheduler.

mod backoff;
mod commands;
mod disk_space;
mod export_check;
mod failures;
mod hurry;
mod messages;
mod presence;
mod queue;
mod recovery_plan;
mod repairs;
mod restored;
mod results;
mod run;
mod running;
mod shared_log;
mod spread;
mod state;
mod status;
mod task_times;
mod tasks;
#[cfg(test)]
pub(crate) mod tests;
mod timer;
mod work;

pub(crate) use messages::{Command, Refusal};
pub(crate) use queue::lacks_read_back;
pub(crate) use shared_log::SharedLog;
pub(crate) use spread::Spread;
pub(crate) use state::{Open, Scheduler, SchedulerContext, SharedState};
pub(crate) use status::PublishedStatus;
