//! What etcd held when a sample was written, and what a database file holds, as text that can be compared.

use std::path::Path;

use base64::{Engine, engine::general_purpose::STANDARD};
use serde_json::Value;
use snapshot::{Database, Record};

pub enum Held {
    /// The sample's `etcd.jsonl` has the output of `etcdctl get` at each revision.
    Recorded,
    /// Only the keys and values at these revisions are known.
    Known(&'static [(u64, &'static str)]),
}

impl Held {
    /// Each revision with its keys, oldest first.
    pub fn states(&self, sample: &Path) -> Vec<(u64, String)> {
        if let Self::Known(states) = self {
            return states.iter().map(|(revision, keys)| (*revision, (*keys).to_owned())).collect();
        }
        let lines = std::fs::read_to_string(sample.join("etcd.jsonl")).unwrap();
        lines.lines().map(|line| self.of_etcdctl(line)).collect()
    }

    /// The revision and the keys in the JSON output of `etcdctl get`.
    pub fn of_etcdctl(&self, output: &str) -> (u64, String) {
        let output: Value = serde_json::from_str(output).unwrap();
        // etcdctl leaves out an empty value, and the lease 0.
        let bytes = |text: &Value| STANDARD.decode(text.as_str().unwrap_or_default()).unwrap();
        let record = |key: &Value| Record {
            key: bytes(&key["key"]),
            value: bytes(&key["value"]),
            create_revision: key["create_revision"].as_u64().unwrap(),
            mod_revision: key["mod_revision"].as_u64().unwrap(),
            sub_revision: 0,
            version: key["version"].as_u64().unwrap(),
            lease: key["lease"].as_i64().unwrap_or_default(),
            is_deletion: false,
        };
        let keys = output["kvs"].as_array().unwrap().iter().map(record).collect();
        (output["header"]["revision"].as_u64().unwrap(), self.text(keys))
    }

    pub fn of_file(&self, file: &Path) -> String {
        let bytes = std::fs::read(file).unwrap();
        let database = Database::open(&bytes, bytes.len().try_into().unwrap()).unwrap();
        let mut keys = Vec::new();
        database.live(|key| keys.push(key)).unwrap();
        // The row that holds a raised revision is no key.
        keys.retain(|key| !key.key.is_empty());
        self.text(keys)
    }

    fn text(&self, mut keys: Vec<Record>) -> String {
        keys.sort_by(|one, other| one.key.cmp(&other.key));
        let text = |key: &Record| {
            let pair = format!("{}={}", key.key.escape_ascii(), key.value.escape_ascii());
            match self {
                Self::Known(_) => pair,
                Self::Recorded => format!(
                    "{pair} (created {}, changed {}, version {}, lease {})",
                    key.create_revision, key.mod_revision, key.version, key.lease
                ),
            }
        };
        keys.iter().map(text).collect::<Vec<_>>().join(" ")
    }
}
