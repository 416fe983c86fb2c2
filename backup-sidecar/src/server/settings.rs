//! Reads and checks the configuration file. Each problem gets its own sentence.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use api::resources::spec::{BackupPolicy, ChangeLog};
use api::sidecar_protocol::SidecarConfig;
use archive::Error;
use archive::deleting::retention;
use archive::formats::layout::ArchivePath;
use archive::stores::location::StoreUrl;
use credentials::TextFile;
use encryption::Keys;
use jiff::SignedDuration;
use schedule::Schedule;
use tokio::time::timeout;
use url::Url;

use super::client_name::ClientName;
use crate::backup::{EtcdBackup, job::BackupRunner};
use crate::change_log;
use crate::clock::Clock;
use crate::members::cluster_info;
use crate::metrics::Metrics;
use crate::scheduler::{Open, SchedulerContext, Spread};

/// The search for credentials may take a few calls.
const OPEN_TIMEOUT: Duration = Duration::from_mins(1);
/// The defaults for an empty `changeLog` in the policy.
const MAX_LOSS: Duration = Duration::from_secs(2);
const KEEP: SignedDuration = SignedDuration::from_hours(24);

pub(crate) struct Settings {
    pub(crate) config: SidecarConfig,
    pub(crate) archive: ArchivePath,
    pub(crate) schedule: Schedule,
    pub(crate) retention: retention::Policy,
    pub(crate) copy_retention: retention::Policy,
    /// Default: no change log is written.
    pub(crate) change_log: Option<ChangeLogPolicy>,
    /// Default: every client with a certificate of the CA is served.
    pub(crate) client: Option<ClientName>,
    pub(crate) open: Open,
}

/// How fast changes are stored, and for how long they are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ChangeLogPolicy {
    pub(crate) max_loss: Duration,
    pub(crate) keep: SignedDuration,
}

impl From<ChangeLog> for ChangeLogPolicy {
    fn from(log: ChangeLog) -> Self {
        Self {
            max_loss: log.max_loss.map_or(MAX_LOSS, Duration::from),
            keep: log.keep.map_or(KEEP, api::resources::duration::Duration::get),
        }
    }
}

fn kept_by(policy: &retention::Policy) -> String {
    if policy.max_backups == Some(0) {
        return "all backups".to_owned();
    }
    let is_empty =
        retention::Policy { skips_hold: false, ..*policy } == retention::Policy::default();
    let default = is_empty.then_some(retention::DEFAULT_MAX_BACKUPS);
    let newest = policy.max_backups.max(policy.keep_last).or(default);
    let newest = newest.map(|count| format!("the newest backups (up to {count})"));
    let periods = [
        ("hour", policy.keep_hourly),
        ("day", policy.keep_daily),
        ("week", policy.keep_weekly),
        ("month", policy.keep_monthly),
    ];
    let periodic = periods
        .into_iter()
        .filter_map(|(period, count)| Some(format!("one backup per {period} (up to {})", count?)));
    let others = policy.spares_others.then(|| "all that this service has not taken".to_owned());
    newest.into_iter().chain(periodic).chain(others).collect::<Vec<_>>().join(", and ")
}

impl Settings {
    /// A read-only sidecar needs no endpoints.
    pub(crate) fn load(path: &Path, is_read_only: bool) -> Result<Self, Vec<String>> {
        let name = path.display();
        let advice = "pass --standalone to run without the operator, or see --config";
        let text = TextFile::read(path)
            .and_then(TextFile::into_text)
            .map_err(|error| vec![format!("cannot read {name} ({error}); {advice}")])?;
        let config: SidecarConfig = serde_json::from_str(&text)
            .map_err(|error| vec![format!("invalid configuration in {name}: {error}")])?;
        Self::check(config, is_read_only)
            .map_err(|all| all.into_iter().map(|one| format!("{name}: {one}")).collect())
    }

    /// The settings of the change log, if one is written. It follows the etcd of `backup`.
    pub(super) fn log(&self, backup: &EtcdBackup) -> Option<change_log::Settings> {
        self.change_log.map(|policy| change_log::Settings {
            members: backup.members.clone(),
            cluster_info: backup.cluster_info.clone(),
            archive: self.archive.clone(),
            max_loss: policy.max_loss,
            keep: policy.keep,
            lock: backup.lock,
            limits: change_log::Limits::default(),
        })
    }

    /// Logs the policy with its defaults, because retention deletes backups right after the start.
    pub(super) fn log_policy(&self) {
        let schedule = match &self.schedule {
            Schedule::Interval(interval) => format!("every {interval:#}"),
            Schedule::Cron(_) => self.config.policy.schedule.clone().unwrap_or_default(),
        };
        let change_log = self.change_log.map(|log| format!("{:#}", log.keep));
        let copy_keeps =
            (self.copy_retention != self.retention).then(|| kept_by(&self.copy_retention));
        tracing::info!(
            schedule,
            change_log,
            copy_keeps,
            "the policy keeps {}",
            kept_by(&self.retention)
        );
    }

    pub(super) fn into_context(
        self,
        keys: Keys,
        spread: Spread,
        runner: Option<Arc<dyn BackupRunner>>,
        metrics: Metrics,
    ) -> SchedulerContext {
        SchedulerContext {
            schedule: self.schedule,
            spread,
            is_suspended: self.config.policy.suspend,
            retention: self.retention,
            archive: self.archive,
            open: self.open,
            keys,
            url: self.config.store,
            runner,
            clock: Clock::system(),
            metrics,
        }
    }

    pub(super) fn check(config: SidecarConfig, is_read_only: bool) -> Result<Self, Vec<String>> {
        let mut problems = Vec::new();
        let cluster = &config.cluster;
        let archive = ArchivePath::new(&cluster.namespace, &cluster.name, &cluster.uid);
        let archive = archive.map_err(|error| problems.push(format!("cluster: {error}")));
        let schedule = Schedule::from_policy(&config.policy);
        let schedule = schedule.map_err(|error| problems.push(format!("policy: {error}")));
        let of_copy = config.policy.copy.as_ref().and_then(|copy| copy.retention).map(|rules| {
            retention(
                &BackupPolicy { retention: Some(rules), ..BackupPolicy::default() },
                &mut problems,
            )
        });
        let mut retention = retention(&config.policy, &mut problems);
        if config.has_defaults && retention == retention::Policy::default() {
            retention = retention::Policy::of_cluster();
        }
        let skips_hold = config.policy.hold_before_key_drop == Some(false);
        let [retention, copy_retention] = [retention, of_copy.unwrap_or(retention)]
            .map(|it| retention::Policy { skips_hold, ..it });
        if let Some(Err(error)) =
            config.etcd_cluster_id.as_deref().map(cluster_info::parse_cluster_id)
        {
            problems.push(format!("etcdClusterId: {error}"));
        }
        let client = config.client_name.as_deref().map(str::parse::<ClientName>).transpose();
        let client = client.map_err(|error| problems.push(format!("clientName: {error}")));
        let open = opener(&config.store).map_err(|error| problems.push(format!("store: {error}")));
        if !is_read_only {
            endpoints(&config.endpoints, &mut problems);
        }
        match (archive, schedule, client, open) {
            (Ok(archive), Ok(schedule), Ok(client), Ok(open)) if problems.is_empty() => {
                let is_wanted = config.has_defaults || config.policy.change_log.is_some();
                let change_log = config.policy.change_log().filter(|_| is_wanted && !is_read_only);
                let change_log = change_log.map(ChangeLogPolicy::from);
                Ok(Self {
                    config,
                    archive,
                    schedule,
                    retention,
                    copy_retention,
                    change_log,
                    client,
                    open,
                })
            }
            _ => Err(problems),
        }
    }
}

/// Checks the URL now; the store is opened later, because that may fail for a while.
pub(super) fn opener(url: &str) -> anyhow::Result<Open> {
    let location: StoreUrl = url.parse()?;
    let timeouts = archive_reader::input::store_timeouts()?;
    Ok(Box::new(move || {
        let location = location.clone();
        let open = async move { location.open_usable(timeouts).await };
        Box::pin(async {
            let result = timeout(OPEN_TIMEOUT, open).await;
            result.unwrap_or_else(|_| {
                Err(Error::Timeout(format!("opening the store ({OPEN_TIMEOUT:?})")))
            })
        })
    }))
}

fn endpoints(endpoints: &[String], problems: &mut Vec<String>) {
    if endpoints.is_empty() {
        problems.push("endpoints is empty; set at least one etcd client URL".to_owned());
    }
    for endpoint in endpoints {
        let url = Url::parse(endpoint).ok();
        let is_good =
            url.is_some_and(|url| matches!(url.scheme(), "http" | "https") && url.has_host());
        if !is_good {
            let sentence = "is not a client URL; use one such as http://kv.shop.svc:2379";
            problems.push(format!("endpoints: {endpoint:?} {sentence}"));
        }
    }
}

fn retention(policy: &BackupPolicy, problems: &mut Vec<String>) -> retention::Policy {
    let max_backups = policy.max_backups.map(u32::try_from);
    if let (Some(Err(_)), Some(number)) = (max_backups, policy.max_backups) {
        problems.push(format!(
            "policy: maxBackups is {number}; set the number to keep, such as 5, or 0 to keep all"
        ));
    }
    let mut keep = |name: &str, number: Option<i32>| {
        let number = number?;
        let good = u32::try_from(number).ok().filter(|number| *number > 0);
        if good.is_none() {
            problems.push(format!("policy: {name} is {number}; set it to more than 0, or omit it"));
        }
        good
    };
    let rules = policy.retention.unwrap_or_default();
    retention::Policy {
        max_backups: max_backups.and_then(Result::ok),
        keep_last: keep("keepLast", rules.keep_last),
        keep_hourly: keep("keepHourly", rules.keep_hourly),
        keep_daily: keep("keepDaily", rules.keep_daily),
        keep_weekly: keep("keepWeekly", rules.keep_weekly),
        keep_monthly: keep("keepMonthly", rules.keep_monthly),
        ..retention::Policy::default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn file(value: &serde_json::Value) -> (tempfile::TempDir, std::path::PathBuf) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("config.json");
        std::fs::write(&path, value.to_string()).unwrap();
        (folder, path)
    }

    fn good() -> serde_json::Value {
        json!({
            "cluster": {"namespace": "shop", "name": "kv", "uid": "0e1f-77"},
            "policy": {"backupIntervalInSecond": 60, "maxBackups": 2},
            "store": "file:///var/lib/etcd-backups",
            "endpoints": ["http://kv.shop.svc:2379"],
        })
    }

    #[test]
    fn a_good_file_is_taken_as_it_is() {
        let (_folder, path) = file(&good());
        let settings = Settings::load(&path, false).unwrap();
        assert_eq!(settings.archive.to_string(), "shop/kv/0e1f-77");
        assert_eq!(settings.retention.max_backups, Some(2));
        assert_eq!(settings.change_log, None);
    }

    #[test]
    fn a_change_log_is_written_only_if_the_policy_asks_for_it_and_never_by_a_reader() {
        let mut value = good();
        value["policy"]["changeLog"] = json!({});
        let (_folder, path) = file(&value);
        let settings = Settings::load(&path, false).unwrap();
        assert_eq!(settings.change_log, Some(ChangeLogPolicy { max_loss: MAX_LOSS, keep: KEEP }));
        assert_eq!(Settings::load(&path, true).unwrap().change_log, None);
        value["policy"]["changeLog"] = json!({"maxLoss": "10s", "keep": "48h"});
        let (_folder, path) = file(&value);
        let log = Settings::load(&path, false).unwrap().change_log.unwrap();
        assert_eq!((log.max_loss, log.keep), (MAX_LOSS * 5, KEEP * 2));
    }

    #[test]
    fn what_a_cluster_omits_is_a_log_and_two_weeks_of_backups_in_both_stores() {
        let load = |policy| {
            let mut value = good();
            (value["policy"], value["hasDefaults"]) = (policy, json!(true));
            Settings::load(&file(&value).1, false).unwrap()
        };
        let none = retention::Policy::default();
        let two_weeks = retention::Policy {
            keep_last: Some(5),
            keep_daily: Some(14),
            is_default: true,
            ..none
        };
        let short = load(json!({"copy": {}}));
        assert_eq!((short.retention, short.copy_retention), (two_weeks, two_weeks));
        assert_eq!(short.change_log, Some(ChangeLogPolicy { max_loss: MAX_LOSS, keep: KEEP }));
        assert_eq!(load(json!({"changeLog": {"enabled": false}})).change_log, None);
        let five = load(json!({"maxBackups": 5})).retention;
        assert_eq!(five, retention::Policy { max_backups: Some(5), ..none });
        let weekly = load(json!({"retention": {"keepWeekly": 2}})).retention;
        assert_eq!(weekly, retention::Policy { keep_weekly: Some(2), ..none });
        let queue =
            load(json!({"holdBeforeKeyDrop": false, "copy": {"retention": {"keepLast": 1}}}));
        assert!(queue.retention.skips_hold && queue.copy_retention.skips_hold);
    }

    #[test]
    fn every_problem_of_a_file_is_reported_at_once() {
        let mut value = good();
        value["cluster"]["uid"] = json!("../x");
        value["policy"] = json!({
            "schedule": "0 25 * * *", "maxBackups": -1, "retention": {"keepDaily": 0}
        });
        value["endpoints"] = json!(["kv:2379"]);
        value["store"] = json!("ftp://backups");
        value["clientName"] = json!("kv backup");
        value["etcdClusterId"] = json!("kv");
        let (_folder, path) = file(&value);
        let problems = Settings::load(&path, false).err().unwrap();
        let all = problems.join("\n");
        for words in
            ["\"../x\" cannot be", "is not a valid hour", "maxBackups is -1", "keepDaily is 0"]
        {
            assert!(all.contains(words), "{words}: {all}");
        }
        assert!(all.contains("\"kv:2379\" is not a client URL"), "{all}");
        assert!(all.contains("store: "), "{all}");
        assert!(all.contains("clientName: invalid DNS name \"kv backup\""), "{all}");
        assert!(all.contains("etcdClusterId: invalid etcd ID \"kv\""), "{all}");
        assert_eq!(problems.len(), 8, "{all}");
    }

    #[test]
    fn a_reader_needs_no_endpoints_and_others_do() {
        let mut value = good();
        value["endpoints"] = json!([]);
        let (_folder, path) = file(&value);
        assert!(Settings::load(&path, true).is_ok());
        assert!(Settings::load(&path, false).err().unwrap()[0].contains("endpoints is empty"));
    }

    #[test]
    fn a_file_that_is_missing_or_no_json_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("config.json");
        let missing = Settings::load(&path, false).err().unwrap();
        assert!(missing[0].contains("config.json (No such file"), "{missing:?}");
        std::fs::write(&path, "store: s3").unwrap();
        let yaml = Settings::load(&path, false).err().unwrap();
        assert!(yaml[0].contains("invalid configuration"), "{yaml:?}");
    }
}
