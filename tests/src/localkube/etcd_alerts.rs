//! etcd's own alerts for Prometheus, rendered from `contrib/mixin` in its Go module (Apache-2.0).

use std::path::PathBuf;
use std::time::Duration;

use super::error::Error;
use super::{cache, packages};
use crate::command::{command, run};
use crate::progress::Progress;

const VERSION: &str = "v3.7.3";
const LIMIT: Duration = Duration::from_mins(5);

/// The alerts twice: as they are published, and as common charts change them. The label `per` tells them apart.
const RULES: &str = r"
    local groups(labels) = [
      group { name: group.name + ' per ' + labels, rules: [rule { labels+: { per: labels } } for rule in group.rules] }
      for group in ((import 'config.libsonnet') + (import 'alerts/alerts.libsonnet')
                    + { _config+:: { etcd_instance_labels: labels } }).prometheusAlerts.groups
    ];
    { groups: groups('instance') + groups('instance, pod') }
";

const RENDER: &str = r#"
    go mod download "$1"
    "$2/usr/bin/jsonnet" --jpath "$(go env GOMODCACHE)/$1/contrib/mixin" --output-file rules.json --exec "$3"
"#;

/// A file of rules. The first call needs the network.
pub async fn file(progress: &Progress) -> Result<PathBuf, Error> {
    let folder = cache::folder()?.join("tools").join(format!("etcd-alerts-{VERSION}"));
    let render = async |draft: PathBuf| {
        let jsonnet = packages::unpacked("jsonnet", progress).await?;
        let mut shell = command("sh");
        shell.current_dir(draft).args(["-ec", RENDER, "sh"]);
        shell.arg(format!("go.etcd.io/etcd/v3@{VERSION}")).arg(jsonnet).arg(RULES);
        run(&mut shell, LIMIT).await?;
        Ok(())
    };
    Ok(Box::pin(cache::folder_made_once(folder, render)).await?.join("rules.json"))
}
