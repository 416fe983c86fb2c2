//! Shows how the data of a restore differs from the running cluster.

use anyhow::Result;
use api::resources::Cluster;
use serde::Deserialize;

use crate::kubernetes::Kubernetes;
use crate::output;
use crate::restore::source::Source;
use crate::restore::users;
use crate::sidecar::Sidecar;

/// What `put-back` prints without `--yes`. Its list of keys is skipped, because a database can have millions.
#[derive(Deserialize)]
struct Preview {
    prefixes: Vec<Counts>,
}

#[derive(Deserialize)]
struct Counts {
    created: u64,
    changed: u64,
    deleted: u64,
    prefix: String,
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

async fn compare(kubernetes: &Kubernetes, cluster: &Cluster, source: &Source) -> Result<Preview> {
    let sidecar = Sidecar::of(kubernetes, cluster).await?;
    let every_key = "put-back --prefix= --json --skip-leased=false --settle=false --strict=false";
    source.read(&sidecar, every_key).await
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

impl Preview {
    fn lines(&self) -> Vec<String> {
        if self.prefixes.is_empty() {
            return vec!["No key differs from the running cluster.".into()];
        }
        let writes: u64 = self.prefixes.iter().map(|it| it.created + it.changed).sum();
        let deletions: u64 = self.prefixes.iter().map(|it| it.deleted).sum();
        let changes = |it: &Counts| {
            let counts = [(it.created, "create"), (it.changed, "change"), (it.deleted, "delete")];
            let parts = counts
                .iter()
                .filter(|it| it.0 > 0)
                .map(|(count, verb)| format!("{count} to {verb}"));
            parts.collect::<Vec<_>>().join(", ")
        };
        let width = self.prefixes.iter().map(|it| changes(it).len()).max().unwrap_or_default();
        let row = |it: &Counts| {
            format!(
                "  {:<width$}  {}",
                changes(it),
                if it.prefix.is_empty() { "''" } else { &it.prefix }
            )
        };
        let total = format!(
            "Keys that get their earlier value: {writes}. Keys that are deleted: {deletions}."
        );
        [total].into_iter().chain(self.prefixes.iter().map(row)).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_changes_are_counted_by_prefix() {
        let preview = json!({"changes": [{"key": "/a"}], "prefixes": [
            {"created": 400, "changed": 0, "deleted": 0, "prefix": "/routes/"},
            {"created": 0, "changed": 7, "deleted": 3, "prefix": ""},
        ]});
        let expected = [
            "Keys that get their earlier value: 407. Keys that are deleted: 3.",
            "  400 to create             /routes/",
            "  7 to change, 3 to delete  ''",
        ];
        assert_eq!(serde_json::from_value::<Preview>(preview).unwrap().lines(), expected);
    }
}
