//! Divides the time of a restore by what held it up.

use std::{fmt, time::Duration};

use serde::{Serialize, Serializer};

/// Downloading, decompressing and writing overlap. Each moment counts once, for the part that the others waited for.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(crate) struct Waits {
    #[serde(serialize_with = "seconds")]
    pub store: Duration,
    /// All other time.
    #[serde(serialize_with = "seconds")]
    cpu: Duration,
    #[serde(serialize_with = "seconds")]
    pub disk: Duration,
    /// etcdutl does not tell what it waits for.
    #[serde(serialize_with = "seconds", skip_serializing_if = "Duration::is_zero")]
    pub etcdutl: Duration,
}

impl Waits {
    /// The parts of a restore that took so long in total. While the disk was slow, a slow store cost nothing.
    pub(crate) fn of_total(self, total: Duration) -> Self {
        let rest = total.saturating_sub(self.disk + self.etcdutl);
        let store = self.store.min(rest);
        Self { store, cpu: rest.saturating_sub(store), ..self }
    }
}

impl fmt::Display for Waits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [store, cpu, disk, etcdutl] =
            [self.store, self.cpu, self.disk, self.etcdutl].map(|it| it.as_secs_f64());
        write!(f, "waited {store:.1} s for the store, {cpu:.1} s for the CPU")?;
        if !self.etcdutl.is_zero() {
            write!(f, ", {etcdutl:.1} s for etcdutl")?;
        }
        write!(f, " and {disk:.1} s for the disk")
    }
}

/// In seconds, rounded to milliseconds.
pub(super) fn rounded(took: Duration) -> f64 {
    (took.as_secs_f64() * 1e3).round() / 1e3
}

fn seconds<S: Serializer>(took: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_f64(rounded(*took))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_add_up_to_the_total() {
        let [store, disk, total] = [2, 3, 9].map(Duration::from_secs);
        let waits = Waits { store, disk, ..Waits::default() };
        assert_eq!(
            waits.of_total(total).to_string(),
            "waited 2.0 s for the store, 4.0 s for the CPU and 3.0 s for the disk"
        );
        let overlapping = Waits { store: total, etcdutl: store, ..waits }.of_total(total);
        assert_eq!(
            serde_json::to_string(&overlapping).unwrap(),
            r#"{"store":4.0,"cpu":0.0,"disk":3.0,"etcdutl":2.0}"#
        );
    }
}
