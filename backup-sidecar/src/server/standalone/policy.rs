//! Reads the file of `--policy`: the schedule, retention and change log of `serve --standalone`, in JSON or YAML. The
//! fields are those of a Cluster's `spec.backup`, and each one that the file omits keeps its default.

use std::path::Path;

use api::resources::duration::Duration;
use api::resources::spec::{BackupPolicy, ChangeLog, CopyPolicy, Retention};
use archive_reader::input;
use credentials::TextFile;
use jiff::SignedDuration;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;

use crate::error::Usage;

/// The seconds between backups, unless the file has an interval or a schedule.
const INTERVAL: i64 = 6 * 3600;
/// Longer than for a Cluster, because a control plane writes constantly, and stores charge for each upload.
const MAX_LOSS: &str = "10s";

/// The largest `maxLoss`, as in the CRD.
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
    hold_before_key_drop: Option<bool>,
    change_log: Option<ChangeLogFields>,
    copy: Option<CopyFields>,
}

/// Unlike [`ChangeLog`], it also takes the durations that the flags take, such as `7d`.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ChangeLogFields {
    enabled: Option<bool>,
    max_loss: Option<String>,
    keep: Option<String>,
}

impl ChangeLogFields {
    fn checked(self) -> Result<Option<ChangeLog>, String> {
        if self.enabled == Some(false) {
            let problem =
                "changeLog with enabled: false takes no other fields; remove maxLoss and keep";
            return self.max_loss.or(self.keep).map_or(Ok(None), |_| Err(problem.to_owned()));
        }
        let max_loss = duration("maxLoss", self.max_loss.as_deref().unwrap_or(MAX_LOSS))?;
        if max_loss.get() > LONGEST_LOSS {
            return Err("changeLog.maxLoss must be 10m or less, such as 10s".to_owned());
        }
        let keep = self.keep.map(|text| duration("keep", &text)).transpose()?;
        Ok(Some(ChangeLog { enabled: self.enabled, max_loss: Some(max_loss), keep }))
    }
}

/// Parses a duration in the CRD's syntax. One in the flags' syntax, such as `7d`, is first converted to hours.
fn duration(field: &str, text: &str) -> Result<Duration, String> {
    let invalid = |error: &dyn std::fmt::Display| format!("changeLog.{field}: {error}");
    text.parse::<Duration>().or_else(|_| {
        let in_hours = input::duration(text).map_err(|error| invalid(&error))?.to_string();
        in_hours.parse::<Duration>().map_err(|error| invalid(&error))
    })
}

/// The settings for the second store, to which backups are copied.
#[derive(Serialize, Deserialize)]
struct CopyFields {
    retention: Option<Retention>,
}

/// The policy in this file, or the default one. [`super::Options`] adds the default retention.
pub(crate) fn read(file: Option<&Path>) -> Result<BackupPolicy, Usage> {
    let Some(file) = file else { return parse("{}").map_err(Usage) };
    let text =
        TextFile::read(file).and_then(TextFile::into_text_lossy).map_err(|error| error.to_string());
    text.and_then(|text| parse(&text))
        .map_err(|problem| Usage(format!("--policy {}: {problem}", file.display())))
}

/// Parses JSON, or else YAML. The text is read both as plain fields and as a [`Policy`], to find unknown fields.
fn parse(text: &str) -> Result<BackupPolicy, String> {
    let (written, policy) = match serde_json::from_str(text) {
        Ok(fields) => {
            (Value::Object(fields), serde_json::from_str::<Policy>(text).map_err(invalid)?)
        }
        Err(_) => (yaml_fields(text)?, yaml_document(text)?),
    };
    // A mistyped rule must not let retention delete what it was meant to keep.
    if let Some(field) = unknown_field(&written, &serde_json::to_value(&policy).map_err(invalid)?) {
        return Err(format!("unknown field {field}; correct or remove it"));
    }
    let written = |rules: Option<Retention>| rules.filter(|it| *it != Retention::default());
    let copy = policy
        .copy
        .map(|it| CopyPolicy { retention: written(it.retention), ..CopyPolicy::default() });
    let interval = policy.backup_interval_in_second.filter(|seconds| *seconds != 0);
    Ok(BackupPolicy {
        backup_interval_in_second: interval.or(policy.schedule.is_none().then_some(INTERVAL)),
        schedule: policy.schedule,
        time_zone: policy.time_zone,
        max_backups: policy.max_backups,
        retention: written(policy.retention),
        hold_before_key_drop: policy.hold_before_key_drop,
        change_log: policy.change_log.unwrap_or_default().checked()?,
        copy,
        ..BackupPolicy::default()
    })
}

fn invalid(error: impl std::fmt::Display) -> String {
    format!("invalid policy: {error}")
}

fn yaml_document<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    let mut documents: Vec<T> = credentials::parse_yaml(text).map_err(invalid)?;
    if documents.len() > 1 {
        return Err(invalid("it has several YAML documents; keep only one"));
    }
    documents.pop().ok_or_else(|| invalid("it is empty; leave out --policy to use the default"))
}

/// Parses a YAML mapping in which every field has a value.
fn yaml_fields(text: &str) -> Result<Value, String> {
    let fields: Value = yaml_document(text)?;
    if !fields.is_object() {
        return Err(invalid("expected fields in YAML or JSON, such as `maxBackups: 10`"));
    }
    // YAML reads both `changeLog:` and `{keepDaily:7}` as a field without a value, which would have no effect.
    match empty_field(&fields) {
        Some(field) => {
            Err(format!("field {field} has no value; write it as `NAME: VALUE`, or remove it"))
        }
        None => Ok(fields),
    }
}

/// The path of a field that is null.
fn empty_field(fields: &Value) -> Option<String> {
    fields.as_object()?.iter().find_map(|(name, value)| match value {
        Value::Null => Some(name.clone()),
        _ => Some(format!("{name}.{}", empty_field(value)?)),
    })
}

/// The path of a field that has a value in `written`, and is missing in `understood`. A null, which JSON may have,
/// is skipped, because `understood` may omit known fields that are unset.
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
        let text = r#"{"schedule": "@daily", "timeZone": "UTC", "maxBackups": 3,
            "changeLog": {"maxLoss": "1s"}, "holdBeforeKeyDrop": false,
            "retention": {"keepDaily": 7, "keepLast": null}, "copy": {"retention": {"keepWeekly": 4}}}"#;
        assert_eq!(parse(text).unwrap(), serde_json::from_str::<BackupPolicy>(text).unwrap());
        assert_eq!(parse("changeLog: {enabled: false}").unwrap().change_log, None);
    }

    #[test]
    fn an_omitted_field_keeps_its_default() {
        let default = r#"{"backupIntervalInSecond": 21600, "changeLog": {"maxLoss": "10s"}}"#;
        assert_eq!(read(None).unwrap(), serde_json::from_str(default).unwrap());
        for (text, expected) in [
            ("backupIntervalInSecond: 60", default.replace("21600", "60")),
            ("backupIntervalInSecond: 0", default.to_owned()),
            ("{changeLog: {}, retention: {}}", default.to_owned()),
            ("changeLog: {keep: 2d}", default.replace("}}", r#", "keep": "48h"}}"#)),
            ("maxBackups: 3", default.replace("}}", r#"}, "maxBackups": 3}"#)),
            (
                "schedule: '@daily'",
                r#"{"schedule": "@daily", "changeLog": {"maxLoss": "10s"}}"#.into(),
            ),
        ] {
            assert_eq!(parse(text).unwrap(), serde_json::from_str(&expected).unwrap(), "{text}");
        }
    }

    #[test]
    fn yaml_days_and_the_encodings_of_windows_mean_the_same() {
        let json = r#"{"backupIntervalInSecond": 21600, "retention": {"keepDaily": 14},
            "changeLog": {"maxLoss": "10s", "keep": "24h"}}"#;
        let yaml = "backupIntervalInSecond: 21600\r\nretention:\r\n  keepDaily: 14 # two weeks\r\n\
                    changeLog: {maxLoss: 10s, keep: 1d}\r\n";
        let file = tempfile::NamedTempFile::new().unwrap();
        for text in [json, yaml] {
            let marked = format!("\u{FEFF}{text}");
            let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
            for bytes in [text.as_bytes(), marked.as_bytes(), &utf16] {
                std::fs::write(&file, bytes).unwrap();
                assert_eq!(read(Some(file.path())).unwrap(), serde_json::from_str(json).unwrap());
            }
        }
    }

    #[test]
    fn nothing_is_ignored() {
        for (text, problem) in [
            (r#"{"drill": {}}"#, "unknown field drill;"),
            (r#"{"retention": {"keepDayly": 7}}"#, "unknown field retention.keepDayly;"),
            (r#"{"copy": {"retention": {"keep": 7}}}"#, "unknown field copy.retention.keep;"),
            (r#"{"changeLog": {"maxLoss": "1h"}}"#, "10m or less"),
            (r#"{"changeLog": {"keep": "soon"}}"#, "changeLog.keep: invalid duration"),
            ("changeLog: {enabled: false, keep: 1h}", "takes no other fields"),
            ("[]", "expected fields"),
            (r#"{"maxBackups": 9, "maxBackups": 1}"#, "duplicate"),
            (r#"{"maxBackups": 9"#, "invalid policy"),
            ("maxBackups: 9\nmaxBackups: 1", "duplicate"),
            ("maxBackups: 1\0\0\0", "invalid policy"),
            ("retention:\n  keepDayly: 7", "unknown field retention.keepDayly;"),
            ("retention: {keepDaily:7}", "retention.keepDaily:7 has no value"),
            ("changeLog:", "changeLog has no value"),
            ("maxBackups: 9\n---\nchangeLog: {}", "several YAML documents"),
            ("# nothing", "it is empty"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(problem), "{text}: {error}");
        }
    }
}
