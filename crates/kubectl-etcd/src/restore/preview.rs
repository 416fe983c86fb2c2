//! Shows how the data of a restore differs from the running cluster.

use std::fmt;

use anyhow::Result;
use api::resources::Cluster;
use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use crate::kubernetes::Kubernetes;
use crate::output;
use crate::restore::source::Source;
use crate::restore::users;
use crate::sidecar::Sidecar;

const SHOWN: usize = 15;

/// What `put-back` prints without `--yes`.
#[derive(Deserialize)]
struct Preview {
    changes: Changes,
}

#[derive(Deserialize)]
struct Change {
    change: String,
    key: String,
}

/// The first changes, and the number of all. A database can have millions.
#[derive(Default)]
struct Changes {
    first: Vec<Change>,
    writes: usize,
    deletions: usize,
}

/// Returns whether the preview is complete. A restore is still possible if it is not.
pub(super) async fn show(kubernetes: &Kubernetes, cluster: &Cluster, source: &Source) -> bool {
    let keys = compare(kubernetes, cluster, source).await;
    match &keys {
        Ok(changes) => changes.lines().iter().for_each(|line| output::note(line)),
        Err(error) => output::warn(&format!("it is not known which keys will change: {error:#}")),
    }
    let users = Box::pin(compare_users(kubernetes, cluster, source)).await;
    match &users {
        Ok(lines) => lines.iter().for_each(|line| output::note(line)),
        Err(error) => output::warn(&format!(
            "users, roles and passwords come from the backup, and it is not known which will change: {error:#}"
        )),
    }
    keys.is_ok() && users.is_ok()
}

async fn compare(kubernetes: &Kubernetes, cluster: &Cluster, source: &Source) -> Result<Changes> {
    let sidecar = Sidecar::of(kubernetes, cluster).await?;
    let every_key = "put-back --prefix= --json --skip-leased=false --settle=false --strict=false";
    Ok(source.read::<Preview>(&sidecar, every_key).await?.changes)
}

async fn compare_users(
    kubernetes: &Kubernetes,
    cluster: &Cluster,
    source: &Source,
) -> Result<Vec<String>> {
    let before = users::live(kubernetes, cluster).await?;
    let after = users::stored(kubernetes, cluster, source).await?;
    Ok(users::lines("Users and roles that will change:", &before, &after))
}

impl Changes {
    fn lines(&self) -> Vec<String> {
        let (writes, deletions) = (self.writes, self.deletions);
        if writes + deletions == 0 {
            return vec!["No key differs from the running cluster.".into()];
        }
        let mut lines = vec![format!(
            "Keys that get their earlier value: {writes}. Keys that are deleted: {deletions}."
        )];
        lines.extend(self.first.iter().map(|it| format!("  {:<6}  {}", it.change, it.key)));
        let more = writes + deletions - self.first.len();
        lines.extend((more > 0).then(|| format!("  and {more} more")));
        lines
    }
}

impl<'de> Deserialize<'de> for Changes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(Self::default())
    }
}

impl<'de> Visitor<'de> for Changes {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of changes")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut all: A) -> Result<Self, A::Error> {
        while let Some(one) = all.next_element::<Change>()? {
            *(if one.change == "delete" { &mut self.deletions } else { &mut self.writes }) += 1;
            if self.first.len() < SHOWN {
                self.first.push(one);
            }
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn all_changes_are_counted_and_the_first_are_listed() {
        let change = |n: u32| json!({"change": if n < 3 { "delete" } else { "write" }, "key": format!("/k{n}")});
        let all: Vec<_> = (0..100).map(change).collect();
        let lines =
            serde_json::from_value::<Preview>(json!({"changes": all})).unwrap().changes.lines();
        assert_eq!(
            lines.first().unwrap(),
            "Keys that get their earlier value: 97. Keys that are deleted: 3."
        );
        assert_eq!(lines.get(1).unwrap(), "  delete  /k0");
        assert_eq!((lines.len(), lines.last().unwrap().as_str()), (17, "  and 85 more"));
    }
}
