//! Where Kubernetes stores its objects, for commands that take no names of objects.

use kube_objects::{Names, Namespaces};

const DEFAULT: &str = "/registry";

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct EtcdPrefixArgs {
    /// The --etcd-prefix of the API server that stored the Kubernetes objects. Can be repeated
    #[arg(long, value_name = "PREFIX", default_value = DEFAULT)]
    pub etcd_prefix: Vec<String>,
}

impl EtcdPrefixArgs {
    /// One for each prefix.
    pub fn names(&self) -> anyhow::Result<Vec<Names>> {
        self.etcd_prefix.iter().map(|prefix| Ok(Names::new(prefix, Namespaces::All)?)).collect()
    }

    /// The flags that give another command the same prefixes.
    pub fn words(&self) -> Vec<String> {
        if self.etcd_prefix == [DEFAULT] {
            return Vec::new();
        }
        self.etcd_prefix.iter().flat_map(|it| ["--etcd-prefix".to_owned(), it.clone()]).collect()
    }
}
