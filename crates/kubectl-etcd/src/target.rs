//! What a name on the command line stands for.

use anyhow::{Context, Result, bail};
use api::resources::Cluster;

use crate::installation::{self, Installation};
use crate::kubernetes::{Kubernetes, Unavailable};
use crate::release;
use crate::sidecar::{self, Sidecar};

pub(crate) enum Target {
    Cluster(Box<Cluster>),
    External(Installation),
}

impl Target {
    /// A plain name means the Cluster whenever there is one. No other object is read then.
    pub async fn find(kubernetes: &Kubernetes, name: &str) -> Result<Self> {
        let namespace = &kubernetes.namespace;
        if let Some(name) = name.strip_prefix(installation::PREFIX) {
            let found = Installation::find(kubernetes, name).await?;
            return found.map(Self::External).with_context(|| {
                format!(
                    "there is no installation {name} of the chart etcd-backup in the namespace {namespace}; see \
                     `kubectl get deployments -A -L {0} -l {0}`",
                    installation::LABEL
                )
            });
        }
        let unavailable = match kubernetes.get::<Cluster>(name).await {
            Ok(cluster) => {
                release::warn_of_mismatch(&cluster);
                return Ok(Self::Cluster(Box::new(cluster)));
            }
            Err(error) if error.is::<Unavailable>() => error,
            Err(error) => return Err(error),
        };
        match Installation::find(kubernetes, name).await {
            Ok(Some(installation)) => Ok(Self::External(installation)),
            Ok(None) => bail!(
                "{unavailable}. The namespace {namespace} has no installation {name} of the chart etcd-backup"
            ),
            Err(error) => {
                bail!(
                    "{unavailable}. If you mean an installation of the chart etcd-backup: {error:#}"
                )
            }
        }
    }

    /// The target, if it has backups.
    pub async fn backed_up(kubernetes: &Kubernetes, name: &str) -> Result<Self> {
        let target = Self::find(kubernetes, name).await?;
        if matches!(&target, Self::Cluster(cluster) if cluster.spec.backup.is_none()) {
            bail!("Cluster {name} has no backups; set spec.backup");
        }
        Ok(target)
    }

    pub async fn sidecar<'a>(&self, kubernetes: &'a Kubernetes) -> Result<Sidecar<'a>> {
        match self {
            Self::Cluster(cluster) => Sidecar::of(kubernetes, cluster).await,
            Self::External(installation) => installation.sidecar(kubernetes).await,
        }
    }

    /// The flags that select its backups.
    pub async fn scope(&self, kubernetes: &Kubernetes) -> Result<Vec<String>> {
        match self {
            Self::Cluster(cluster) => {
                Ok(sidecar::with_ancestors(&sidecar::scope(cluster), cluster))
            }
            Self::External(installation) => {
                let sidecar = installation.sidecar(kubernetes).await?;
                Ok(Box::pin(installation.scope(&sidecar)).await)
            }
        }
    }
}
