//! Chooses the moment that the keys return to, and downloads its data.

use std::sync::Arc;

use api::sidecar_protocol::ClusterIdentity;
use archive_reader::{Keyspace, RestorePlan, Warning};

use super::args::PutBackArgs;
use super::consent;
use super::deletion::{BeforeDeletion, Search};
use super::destination::Destination;
use super::identity::{prefer_own_history, why_other_cluster};
use super::kubernetes::Kubernetes;
use super::revisions::Revisions;
use crate::reading::moment::announce;
use crate::reading::opened::Opened;
use crate::reading::selection::Selected;
use crate::reading::selection::objects::Naming;

/// The data at the moment.
pub(super) struct Past {
    pub opened: Opened,
    pub plan: RestorePlan,
    /// All keys at the revision of `plan`.
    pub keyspace: Arc<Keyspace>,
    /// Why the running etcd may be a different cluster, judging by IDs alone.
    pub cluster_mismatch: Option<String>,
    /// Why the moment that `--deleted` has found may be the wrong one. They are not printed yet.
    pub warnings: Vec<Warning>,
    /// A named object whose deletion had begun by the moment. If there is one, nothing is written.
    pub dying: Option<String>,
}

impl Past {
    /// `own` is the cluster in whose sidecar the command runs. If `--deleted` searches for the moment, the objects that
    /// it finds are stored in `selected`.
    pub async fn read(
        args: &PutBackArgs,
        destination: &Destination,
        own: Option<ClusterIdentity>,
        kubernetes: &Kubernetes,
        naming: Naming,
        selected: &mut Selected,
    ) -> anyhow::Result<Self> {
        let member = &*destination.member;
        let mut opened = Opened::choosing(&args.store, &args.scope, args.choice).await?;
        let mut target = args.at.unwrap_or_default();
        if args.scope.uid.is_none() && args.revert.is_none() {
            Box::pin(prefer_own_history(&mut opened, args.choice.lenient(target)?, member)).await;
        }
        let (mut warnings, mut dying) = (Vec::new(), None);
        if args.deleted && args.at.is_none() {
            let search = Box::pin(Search::new(&opened, args.choice, naming, kubernetes)).await?;
            let client = destination.reconnect().await?;
            BeforeDeletion { target, named: selected.named, warnings, dying } =
                Box::pin(search.finish(&client)).await?;
        }
        let mut plan = if let Some(revisions) = args.revert {
            Box::pin(revisions.plan(&opened, args.choice)).await?
        } else {
            let plan = opened.plan(args.choice.lenient(target)?).await?;
            opened.check(&plan, args.choice)?;
            plan
        };
        let is_own = own.is_some_and(|own| {
            (&*own.namespace, &*own.name) == (plan.archive.namespace(), plan.archive.cluster())
        });
        let cluster_mismatch =
            if is_own { None } else { why_other_cluster(&opened, &plan, member).await? };
        if args.yes {
            consent::check_cluster(args, cluster_mismatch.as_deref())?;
        }
        let mut keyspace = Arc::new(opened.keyspace(&mut plan).await?);
        // Without an earlier backup, the review names the objects that are still terminating.
        while let Some(revisions) = args.revert
            && let compacted @ 1.. = plan.manifest.compact_revision
            && let Some(first) =
                revisions.earlier_mark(keyspace.clone(), compacted, kubernetes.clone()).await?
            && let Ok(earlier) =
                Box::pin(Revisions { first, ..revisions }.plan(&opened, args.choice)).await
        {
            plan = earlier;
            keyspace = Arc::new(opened.keyspace(&mut plan).await?);
        }
        // Damage may have shortened the plan.
        args.choice.check(&plan)?;
        announce(if args.revert.is_some() { "reverting up to" } else { "using" }, &plan);
        Ok(Self { opened, plan, keyspace, cluster_mismatch, warnings, dying })
    }
}
