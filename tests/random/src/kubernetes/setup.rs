//! The first manifest, the buckets and their Secrets.

use anyhow::{Context, Result};
use serde_json::{Value, json};
use testbed::s3::{ACCESS_KEY, SECRET_KEY, Server};
use tests::localkube::{layout::control_address, node::QUIET, workspace};

use super::{
    objects::SECRET,
    plan::{Config, Feature, Store},
    world::World,
};

/// The bucket of the first store.
pub const NEAR: &str = "near";

/// The etcd of a minor version that the local Kubernetes has.
pub fn version(minor: u8) -> &'static str {
    match minor {
        5 => "3.5.35",
        6 => "3.6.16",
        _ => "3.7.3",
    }
}

pub fn credentials(store: Store) -> &'static str {
    match store {
        Store::First => "near-credentials",
        Store::Copy => "far-credentials",
    }
}

/// `spec.storage` with the default class.
pub fn storage() -> Value {
    json!({"volumeClaimTemplate": {"spec": {"resources": {"requests": {"storage": "8Gi"}}}}})
}

fn production() -> Result<Value> {
    let yaml = std::fs::read_to_string(workspace().join("deploy/examples/production.yaml"))?;
    let objects: Vec<Value> = serde_saphyr::from_multiple(&yaml)?;
    let cluster = objects.iter().find(|it| it["kind"] == "Cluster");
    Ok(cluster.context("production.yaml has no Cluster")?["spec"].clone())
}

impl World<'_> {
    /// `spec.backup.encryption`.
    pub fn encryption(&self) -> Result<Value> {
        let key = std::fs::read_to_string(&self.escrow)?;
        let public = key.lines().find_map(|line| line.strip_prefix("# public key: "));
        let mut policy = json!({"escrow": [public.context("age-keygen printed no public key")?]});
        if self.saves_secrets {
            policy["includeSecrets"] = json!(true);
        }
        Ok(policy)
    }

    /// Creates the cluster, and what its manifest needs.
    pub async fn create(&mut self, config: &Config) -> Result<()> {
        let has = |feature| config.features.contains(&feature);
        let mut spec = if has(Feature::Production) {
            production()?
        } else {
            json!({"size": 1, "backup": {"pv": {"volumeSizeInMB": 1024}}})
        };
        spec["version"] = json!(version(config.minor));
        // The example's requests would not fit on this one node.
        spec["pod"] = json!({"nodeSelector": {QUIET.0: QUIET.1}});
        for feature in &config.features {
            match feature {
                Feature::Production | Feature::SavedSecrets => {}
                Feature::ThreeMembers => spec["size"] = json!(3),
                Feature::Volumes => spec["storage"] = storage(),
                Feature::Bucket => {
                    let bucket = self.bucket(Store::First).await?;
                    spec["backup"] = json!({"storageType": "S3", "s3": bucket});
                }
                Feature::ChangeLog => spec["backup"]["changeLog"] = json!({}),
                Feature::Copy => spec["backup"]["copy"] = json!({}),
                Feature::Encryption => spec["backup"]["encryption"] = json!({}),
                Feature::Tls => spec["TLS"] = json!({"auto": {}}),
                Feature::Passwords => spec["auth"] = json!({"enabled": true}),
                Feature::Drills => spec["backup"]["drill"] = json!({}),
            }
        }
        if let Some(copy) = spec["backup"].get_mut("copy") {
            copy["s3"] = self.bucket(Store::Copy).await?;
        }
        let wants_secrets = has(Feature::SavedSecrets) || has(Feature::Production);
        self.saves_secrets = wants_secrets && self.exporter.is_some();
        if let Some(field) = spec["backup"].get_mut("encryption") {
            *field = self.encryption()?;
        }
        self.spec = spec;
        // A recovery refuses the first backup, which is from before the passwords.
        self.is_exposed = has(Feature::Passwords);
        self.apply().await
    }

    pub fn bucket_name(&self, store: Store) -> String {
        match store {
            Store::First => NEAR.to_owned(),
            Store::Copy => self.far.clone(),
        }
    }

    pub async fn server(&mut self) -> &Server {
        let server = match self.s3.take() {
            Some(server) => server,
            None => Server::start_on(control_address()).await,
        };
        self.s3.insert(server)
    }

    /// Creates a store's bucket and Secret, and returns its fields in the spec.
    pub async fn bucket(&mut self, store: Store) -> Result<Value> {
        let name = self.bucket_name(store);
        self.server().await.create_bucket(&name).await;
        self.write_credentials(store, SECRET_KEY).await?;
        Ok(json!({
            "bucket": name, "endpoint": self.server().await.endpoint(), "region": "us-east-1",
            "forcePathStyle": true, "credentialsSecret": credentials(store),
        }))
    }

    pub async fn write_credentials(&self, store: Store, secret_key: &str) -> Result<()> {
        let data = json!({"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": secret_key});
        self.objects.apply(SECRET, credentials(store), json!({"stringData": data})).await.map(drop)
    }
}
