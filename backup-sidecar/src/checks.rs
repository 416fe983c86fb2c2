//! The result of each check: it holds until some time, it is broken, or it has been unknown since some time.
//!
//! A task calls [`Checks::begin`] before the first status is published, so a new process vouches for nothing.

mod difference;

use std::collections::BTreeMap;
use std::time::Duration;

use api::sidecar_protocol::{Check, Finding};
use jiff::Timestamp;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::clock::Clock;
use crate::error::BackupError;

pub(crate) use difference::Difference;

/// What is checked, the most important first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Subject {
    Etcd,
    Login,
    Archive,
    Succession,
    Predecessor,
    SharedName,
    EarlierKey,
    EarlierArchives,
    Attachments,
    AtRest,
    Setup,
    Plan,
    Tasks,
    Keys,
    Copy,
    Log,
    History,
    Writers,
    Users,
    Settings,
    Backlog,
    Restarts,
}

impl Subject {
    /// What the check shows, and for how many minutes. Without a limit, its task has timeouts and reports them.
    fn claim(self) -> (&'static str, Option<u64>) {
        match self {
            Self::Etcd => ("etcd answers", None),
            Self::Login => ("etcd accepts the change log's login", None),
            Self::Archive => ("an archive can be chosen", None),
            Self::Succession => ("this etcd has the data of the earlier one", None),
            Self::Predecessor => ("the stores show which etcd came before", None),
            Self::SharedName => ("no other cluster uses this name", None),
            Self::EarlierKey => ("the backups from before a restore can be decrypted", None),
            Self::EarlierArchives => ("the archives from before a restore are maintained", None),
            Self::Attachments => ("the newest backup has the current files and Secrets", Some(5)),
            Self::AtRest => ("Kubernetes could decrypt its restored Secrets", Some(120)),
            Self::Setup => ("the two stores are separate, and etcd has no v2 keys", Some(10)),
            Self::Plan => ("a recovery can read the newest data", Some(5)),
            Self::Tasks => ("the store accepts writes and deletions", None),
            Self::Keys => ("the keys open all stored data", Some(30)),
            Self::Copy => ("the copy is up to date", None),
            Self::Log => ("the change log follows etcd", None),
            Self::History => ("etcd has kept its data through an interruption", None),
            Self::Writers => ("all writers of the change log agree", Some(30)),
            Self::Users => ("the newest backup has etcd's users", None),
            Self::Settings => ("the newest backup has the members' settings", None),
            Self::Backlog => ("the change log has caught up with etcd", None),
            Self::Restarts => ("the service runs long enough to finish a backup", None),
        }
    }
}

/// Clones share the results. Each has the time at which it was last confirmed.
#[derive(Clone, Debug)]
pub(crate) struct Checks {
    results: watch::Sender<BTreeMap<Subject, (Finding, Instant)>>,
    clock: Clock,
    started: Timestamp,
}

impl Default for Checks {
    fn default() -> Self {
        Self::new(Clock::system())
    }
}

impl Checks {
    pub(crate) fn new(clock: Clock) -> Self {
        Self { results: watch::Sender::default(), started: clock.now(), clock }
    }

    /// The result is unknown until the check has run.
    pub(crate) fn begin(&self, subject: Subject) {
        self.set(subject, Finding::Unknown { since: self.clock.now(), error: None });
    }

    /// The check has failed, and the caller will repeat it.
    pub(crate) fn cannot_tell(&self, subject: Subject, error: &impl ToString) {
        self.set(
            subject,
            Finding::Unknown { since: self.clock.now(), error: Some(error.to_string()) },
        );
    }

    /// Call this after the evidence is in the status.
    pub(crate) fn holds(&self, subject: Subject) {
        self.set(subject, Finding::Holds);
    }

    /// Returns whether this problem is new.
    pub(crate) fn breaks(&self, subject: Subject, problem: &BackupError) -> bool {
        let (reason, message) = (problem.reason.to_owned(), problem.message.clone());
        self.set(subject, Finding::Broken { reason, message })
    }

    fn set(&self, subject: Subject, mut finding: Finding) -> bool {
        self.results.send_if_modified(|results| {
            let before = results.get(&subject).map(|(before, _)| before);
            match (before, &mut finding) {
                (Some(Finding::Broken { .. }), Finding::Unknown { .. }) => return false,
                (
                    Some(Finding::Unknown { since: first, error: earlier }),
                    Finding::Unknown { since, error },
                ) if earlier.is_some() == error.is_some() => *since = *first,
                _ => {}
            }
            let is_new = before != Some(&finding);
            results.insert(subject, (finding, Instant::now()));
            is_new
        })
    }

    /// Signals each new result.
    pub(crate) fn subscribe(&self) -> watch::Receiver<impl Send + Sync + use<>> {
        self.results.subscribe()
    }

    /// The results now. One that has expired is unknown.
    pub(crate) fn current(&self) -> api::sidecar_protocol::Checks {
        let results = self.results.borrow().clone();
        for (subject, (finding, confirmed)) in results {
            let (_, minutes) = subject.claim();
            if finding == Finding::Holds
                && minutes.is_some_and(|it| confirmed.elapsed() > Duration::from_mins(it))
            {
                self.cannot_tell(
                    subject,
                    &"the check has not succeeded in time; read the sidecar's log",
                );
            }
        }
        let check = |(subject, (finding, _)): (&Subject, &(Finding, Instant))| Check {
            claim: subject.claim().0.to_owned(),
            needs_etcd: matches!(subject, Subject::Log | Subject::Users | Subject::Backlog),
            finding: finding.clone(),
        };
        api::sidecar_protocol::Checks {
            started: self.started,
            needs_backup: false,
            all: self.results.borrow().iter().map(check).collect(),
        }
    }
}
