//! Writes every different status message and Event that the scenarios meet into one report, for a person to read.
//!
//! Each line has where the message appeared, a tab, and the message. Messages that differ only in names and numbers count as
//! one, and the first is kept. Watches deliver every version of a status, so the report also has those that last a moment.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read, Seek, Write};
use std::path::PathBuf;

use anyhow::{Context, Result};
use futures::StreamExt;
use futures::future::LocalBoxFuture;
use kube::api::{ApiResource, DynamicObject, GroupVersionKind};
use kube::runtime::WatchStreamExt;
use kube::runtime::watcher::{self, watcher};
use kube::{Api, Client, ResourceExt};
use serde_json::Value;

use crate::localkube::workspace;

/// The report. `cargo xtask test` deletes it before its scenarios, and other runs add to it.
pub fn report_file() -> PathBuf {
    workspace().join("target/reports/messages.tsv")
}

/// Runs `steps`, and adds the messages of `namespace` to the report.
pub(super) async fn record<T>(
    client: &Client,
    namespace: &str,
    steps: LocalBoxFuture<'_, Result<T>>,
) -> Result<T> {
    let ours = ["Cluster", "Backup", "EtcdRestore"]
        .map(|kind| GroupVersionKind::gvk("etcd.coreos.com", "v1beta1", kind));
    let kinds = ours.into_iter().chain([GroupVersionKind::gvk("", "v1", "Event")]);
    let watches = kinds.map(|kind| {
        let resource = ApiResource::from_gvk(&kind);
        let api = Api::<DynamicObject>::namespaced_with(client.clone(), namespace, &resource);
        let config = match kind.kind.as_str() {
            "Event" => watcher::Config::default().fields("reportingComponent=etcd-operator"),
            _ => watcher::Config::default(),
        };
        let objects = watcher(api, config).default_backoff().applied_objects();
        objects.map(move |object| (kind.kind.clone(), object)).boxed()
    });
    let mut changes = futures::stream::select_all(watches);
    let mut report = Report::default();
    let watching = async {
        while let Some((kind, object)) = changes.next().await {
            // A watch resumes after an error. Some scenarios begin without the CRDs.
            if let Ok(object) = object {
                report.add_object(&kind, &object);
            }
        }
        std::future::pending().await
    };
    let outcome = tokio::select! {
        outcome = steps => outcome,
        never = watching => never,
    };
    let saved = report.save().context("writing the report of messages");
    outcome.and_then(|value| saved.map(|()| value))
}

/// The lines of the report, by the [`shape`] of their messages.
#[derive(Default)]
struct Report(BTreeMap<String, String>);

impl Report {
    fn add_object(&mut self, kind: &str, object: &DynamicObject) {
        let (data, namespace) = (&object.data, object.namespace().unwrap_or_default());
        let mut add = |place: String, message: &Value| {
            let Some(message) = message.as_str().filter(|it| !it.is_empty()) else { return };
            self.add(&place, &message.replace(&namespace, "shop").replace(['\n', '\t'], " "));
        };
        if kind == "Event" {
            let place = format!("Event {} {}", text(&data["type"]), text(&data["reason"]));
            add(place, &data["message"]);
            return;
        }
        let status = &data["status"];
        for condition in status["conditions"].as_array().into_iter().flatten() {
            let [name, value, reason] = ["type", "status", "reason"].map(|it| text(&condition[it]));
            add(format!("{kind} {name}={value} {reason}"), &condition["message"]);
        }
        let mut rest = status.clone();
        if let Some(fields) = rest.as_object_mut() {
            fields.remove("conditions");
        }
        for (path, message) in messages_in(&rest, "status") {
            add(format!("{kind} {path} in phase {}", text(&status["phase"])), message);
        }
    }

    fn add(&mut self, place: &str, message: &str) {
        self.0.entry(shape(place, message)).or_insert_with(|| format!("{place}\t{message}"));
    }

    /// Scenarios run in several processes, so the file is locked while it is merged.
    fn save(self) -> std::io::Result<()> {
        let path = report_file();
        path.parent().map(std::fs::create_dir_all).transpose()?;
        let mut file =
            File::options().read(true).write(true).create(true).truncate(false).open(path)?;
        file.lock()?;
        let mut earlier = String::new();
        file.read_to_string(&mut earlier)?;
        let mut merged = Self::default();
        let all = earlier.lines().chain(self.0.values().map(String::as_str));
        for (place, message) in all.filter_map(|line| line.split_once('\t')) {
            merged.add(place, message);
        }
        let mut lines: Vec<String> = merged.0.into_values().map(|line| line + "\n").collect();
        lines.sort();
        file.rewind()?;
        file.set_len(0)?;
        file.write_all(lines.concat().as_bytes())
    }
}

/// Every field `message` within `value`, with its path.
fn messages_in<'a>(value: &'a Value, path: &str) -> Vec<(String, &'a Value)> {
    match value {
        Value::Object(fields) => fields
            .iter()
            .flat_map(|(name, field)| match name.as_str() {
                "message" => vec![(format!("{path}.message"), field)],
                _ => messages_in(field, &format!("{path}.{name}")),
            })
            .collect(),
        Value::Array(items) => items.iter().flat_map(|item| messages_in(item, path)).collect(),
        _ => Vec::new(),
    }
}

/// A message without the words that have a digit, which are mostly names, IDs, times and counts. A Warning differs from
/// the same text elsewhere, because a reader also judges whether it should be one.
fn shape(place: &str, message: &str) -> String {
    let has_no_digit = |word: &&str| !word.contains(|it: char| it.is_ascii_digit());
    let words: Vec<&str> = message.split_whitespace().filter(has_no_digit).collect();
    format!("{} {}", place.starts_with("Event Warning"), words.join(" "))
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn lines(objects: &[(&str, Value)]) -> Vec<String> {
        let mut report = Report::default();
        for (kind, data) in objects {
            let resource = ApiResource::from_gvk(&GroupVersionKind::gvk("", "v1", kind));
            let object = DynamicObject::new("kv", &resource).within("t-one").data(data.clone());
            report.add_object(kind, &object);
        }
        let mut lines: Vec<String> = report.0.into_values().collect();
        lines.sort();
        lines
    }

    #[test]
    fn the_report_has_each_message_once_wherever_it_is() {
        let status = |member: &str| {
            let waiting = format!("waiting for {member} in t-one");
            json!({"status": {
                "phase": "Running",
                "message": waiting,
                "conditions": [{"type": "Ready", "status": "False", "reason": "Healing", "message": waiting}],
                "members": [{"message": "it does\nnot answer"}],
            }})
        };
        let event =
            json!({"type": "Warning", "reason": "Late", "message": "waiting for kv-7 in t-one"});
        let seen = [("Cluster", status("kv-1")), ("Cluster", status("kv-2")), ("Event", event)];
        let expected = [
            "Cluster Ready=False Healing\twaiting for kv-1 in shop",
            "Cluster status.members.message in phase Running\tit does not answer",
            "Event Warning Late\twaiting for kv-7 in shop",
        ];
        assert_eq!(lines(&seen), expected);
    }
}
