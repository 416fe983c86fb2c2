//! `status` without a name: one line for each Cluster, the worst first.

use anyhow::Result;
use api::names::reason::Rank;
use api::resources::Cluster;
use kube::api::ListParams;
use kube::core::DeserializeGuard;
use kube::{Api, ResourceExt};
use serde::Serialize;

use super::deletion::Protection;
use super::{evidence, text, verdict};
use crate::args::StatusArgs;
use crate::kubernetes::Kubernetes;
use crate::output;

#[derive(Serialize)]
struct Row {
    namespace: String,
    name: String,
    clients: &'static str,
    data: &'static str,
    next: String,
    attention: Vec<String>,
}

/// Returns whether anything needs attention. So does a list without any Cluster, since it shows nothing to be well.
pub(super) async fn run(kubernetes: &Kubernetes, args: &StatusArgs) -> Result<bool> {
    let (api, pods): (Api<DeserializeGuard<Cluster>>, _) = if args.all_namespaces {
        (kubernetes.api_of_all().await?, kubernetes.api_of_all().await?)
    } else {
        (
            Api::namespaced(
                kubernetes.api::<Cluster>().await?.into_client(),
                &kubernetes.namespace,
            ),
            kubernetes.api().await?,
        )
    };
    let right = if args.all_namespaces {
        "list clusters.etcd.coreos.com everywhere, not only"
    } else {
        "list clusters.etcd.coreos.com"
    };
    let (mut clusters, mut rows) = (Vec::new(), Vec::new());
    for listed in kubernetes.call(right, api.list(&ListParams::default())).await? {
        let (namespace, name) = (listed.namespace().unwrap_or_default(), listed.name_any());
        match listed.0 {
            Ok(cluster) => clusters.push(cluster),
            Err(invalid) => {
                let next = format!("fix the Cluster, which cannot be read: {}", invalid.error);
                let attention = vec![next.clone()];
                rows.push((
                    Some(Rank::Unknown),
                    Row { namespace, name, clients: "unknown", data: "unknown", next, attention },
                ));
            }
        }
    }
    let doubts = Box::pin(evidence::doubts(kubernetes, &clusters, pods)).await;
    let protection = Box::pin(Protection::read(kubernetes, &clusters)).await;
    for (cluster, doubt) in clusters.iter().zip(doubts) {
        let (namespace, name) = (cluster.namespace().unwrap_or_default(), cluster.name_any());
        let status =
            verdict::complete(cluster, doubt.into_iter().chain(protection.problem(cluster)));
        let found = verdict::of(cluster, &status, &kubernetes.command_in(&namespace));
        let next = match status.first_problem() {
            Some(first)
                if status.records().questions.is_empty()
                    || first.rank == Rank::Unknown
                    || first.ends_by_itself() && !status.served =>
            {
                format!(
                    "{}: {}",
                    if first.ends_by_itself() { "wait" } else { "fix" },
                    first.message
                )
            }
            _ => found.next().to_owned(),
        };
        let worst =
            status.problems.iter().filter(|it| it.needs_attention()).map(|it| it.rank).min();
        rows.push((
            worst,
            Row {
                namespace,
                name,
                clients: found.clients,
                data: found.data,
                next,
                attention: found.attention,
            },
        ));
    }
    // The API server has sorted them by namespace and name.
    rows.sort_by_key(|(worst, _)| (worst.is_none(), *worst));
    let rows: Vec<_> = rows.into_iter().map(|(_, row)| row).collect();
    match args.output {
        Some(format) => output::object(format, &rows)?,
        None if rows.is_empty() && args.all_namespaces => output::note("There are no Clusters."),
        None if rows.is_empty() => output::note(&format!(
            "The namespace {} has no Clusters; try -A.",
            kubernetes.namespace
        )),
        None => {
            let cells = |it: &Row| {
                [&it.namespace, &it.name, it.clients, it.data, &it.next].map(str::to_owned)
            };
            output::line(
                &text::table(
                    ["NAMESPACE", "NAME", "CLIENTS", "DATA", "NEXT"],
                    rows.iter().map(cells),
                )
                .join("\n"),
            )?;
        }
    }
    Ok(rows.is_empty() || rows.iter().any(|row| !row.attention.is_empty()))
}
