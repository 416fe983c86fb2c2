//! Reads the file of `--policy`.

use std::path::Path;

use api::v1beta1::{BackupPolicy, ChangeLog, CopyPolicy, Retention};
use jiff::SignedDuration;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::error::Usage;

/// A control plane writes constantly, and stores charge for each piece of the log.
const DEFAULT: &str = r#"{
    "backupIntervalInSecond": 21600,
    "retention": {"keepDaily": 14},
    "changeLog": {"maxLoss": "10s", "keep": "24h"}
}"#;

/// The same limit as in the CRD.
const LONGEST_LOSS: SignedDuration = SignedDuration::from_mins(10);

/// The fields of [`BackupPolicy`] that apply without the operator.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Policy {
    schedule: Option<String>,
    time_zone: Option<String>,
    backup_interval_in_second: Option<i64>,
    max_backups: Option<i64>,
    retention: Option<Retention>,
    change_log: Option<ChangeLog>,
    copy: Option<OfCopy>,
}

#[derive(Serialize, Deserialize)]
struct OfCopy {
    retention: Option<Retention>,
}

/// The policy in this file, or the default one.
pub(crate) fn read(file: Option<&Path>) -> Result<BackupPolicy, Usage> {
    let Some(file) = file else { return parse(DEFAULT).map_err(Usage) };
    let text = std::fs::read_to_string(file).map_err(|error| error.to_string());
    text.and_then(|text| parse(&text))
        .map_err(|problem| Usage(format!("--policy {}: {problem}", file.display())))
}

fn parse(text: &str) -> Result<BackupPolicy, String> {
    let invalid = |error: serde_json::Error| format!("invalid JSON policy: {error}");
    let written = Value::Object(serde_json::from_str(text).map_err(invalid)?);
    let policy: Policy = serde_json::from_str(text).map_err(invalid)?;
    // A mistyped rule must not let retention delete what it was meant to keep.
    if let Some(field) = unknown_field(&written, &serde_json::to_value(&policy).map_err(invalid)?) {
        return Err(format!("unknown field {field}; correct or remove it"));
    }
    let max_loss = policy.change_log.and_then(|log| log.max_loss);
    if max_loss.is_some_and(|it| it.get() > LONGEST_LOSS) {
        return Err("changeLog.maxLoss must be 10m or less, such as 10s".to_owned());
    }
    let copy = policy.copy.map(|of_copy| {
        let mut copy = CopyPolicy::default();
        copy.retention = of_copy.retention;
        copy
    });
    Ok(BackupPolicy {
        schedule: policy.schedule,
        time_zone: policy.time_zone,
        backup_interval_in_second: policy.backup_interval_in_second,
        max_backups: policy.max_backups,
        retention: policy.retention,
        change_log: policy.change_log,
        copy,
        ..BackupPolicy::default()
    })
}

/// The path of a field that has a value in `written`, and is missing in `understood`.
fn unknown_field(written: &Value, understood: &Value) -> Option<String> {
    let mut fields = written.as_object()?.iter().filter(|(_, value)| !value.is_null());
    fields.find_map(|(name, value)| match understood.get(name) {
        None => Some(name.clone()),
        Some(understood) => Some(format!("{name}.{}", unknown_field(value, understood)?)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_mean_the_same_as_in_a_cluster() {
        let text = r#"{"schedule": "@daily", "timeZone": "UTC", "maxBackups": 3, "changeLog": {},
            "retention": {"keepDaily": 7, "keepLast": null}, "copy": {"retention": {"keepWeekly": 4}}}"#;
        assert_eq!(parse(text).unwrap(), serde_json::from_str::<BackupPolicy>(text).unwrap());
        assert_eq!(read(None).unwrap(), serde_json::from_str::<BackupPolicy>(DEFAULT).unwrap());
    }

    #[test]
    fn nothing_is_ignored() {
        for (text, problem) in [
            (r#"{"drill": {}}"#, "unknown field drill;"),
            (r#"{"retention": {"keepDayly": 7}}"#, "unknown field retention.keepDayly;"),
            (r#"{"copy": {"retention": {"keep": 7}}}"#, "unknown field copy.retention.keep;"),
            (r#"{"changeLog": {"maxLoss": "1h"}}"#, "10m or less"),
            (r#"{"changeLog": {"keep": "soon"}}"#, "is not a duration"),
            ("[]", "invalid JSON policy"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(problem), "{text}: {error}");
        }
    }
}
