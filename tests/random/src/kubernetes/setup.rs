//! The first manifest, the buckets and their Secrets.

use anyhow::{Context, Result};
use serde_json::{Value, json};
use testbed::s3::{ACCESS_KEY, SECRET_KEY, Server};
use tests::localkube::{layout::control_address, workspace};

use super::{
    objects::{SECRET, set},
    plan::{Config, Feature, Store},
    world::World,
};

/// The bucket of the first store, until the copy takes its place.
const NEAR: &str = "near";
const NEAR_SECRET: &str = "near-credentials";
const FAR_SECRET: &str = "far-credentials";

/// The etcd of a minor version that the local Kubernetes has.
pub fn version(minor: u8) -> &'static str {
    match minor {
        5 => "3.5.35",
        6 => "3.6.16",
        _ => "3.7.3",
    }
}

/// `spec.storage` with the default class.
pub fn storage() -> Value {
    json!({"volumeClaimTemplate": {"spec": {"resources": {"requests": {"storage": "8Gi"}}}}})
}

fn production(has_bucket: bool) -> Result<Value> {
    let yaml = std::fs::read_to_string(workspace().join("deploy/examples/production.yaml"))?;
    let objects: Vec<Value> = serde_saphyr::from_multiple(&yaml)?;
    let cluster = objects.iter().find(|it| it["kind"] == "Cluster");
    let mut spec = cluster.context("production.yaml has no Cluster")?["spec"].clone();
    // The example's requests would not fit on one node.
    set(&mut spec["pod"], "resources", Value::Null);
    // The model and the harness read these defaults from the spec.
    spec["TLS"] = json!({"auto": {}});
    spec["storage"]["volumeClaimTemplate"] =
        json!({"spec": {"resources": {"requests": {"storage": "10Gi"}}}});
    spec["backup"]["storageType"] = json!("S3");
    spec["backup"]["changeLog"] = json!({});
    if !has_bucket {
        revert_to_volume_and_copy(&mut spec);
    }
    Ok(spec)
}

/// Clusters that were created from the example of release 23fa460c still look like this.
fn revert_to_volume_and_copy(spec: &mut Value) {
    set(&mut spec["storage"], "keep", Value::Null);
    set(&mut spec["pod"], "topologySpreadConstraints", Value::Null);
    let policy = &mut spec["backup"];
    for field in ["storageType", "s3", "retention"] {
        set(policy, field, Value::Null);
    }
    policy["pv"] = json!({"volumeSizeInMB": 16384});
    policy["maxBackups"] = json!(10);
    policy["copy"] = json!({"retention": {"keepLast": 10, "keepDaily": 30}});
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
            production(has(Feature::Bucket))?
        } else {
            json!({"size": 1, "backup": {"pv": {"volumeSizeInMB": 1024}}})
        };
        spec["version"] = json!(version(config.minor));
        spec["pod"]["nodeSelector"] = self.open_quiet_nodes().await?;
        for feature in &config.features {
            match feature {
                Feature::Production
                | Feature::SavedSecrets
                | Feature::KeptVolumes
                | Feature::DeletionProtection
                | Feature::NoVersion
                | Feature::NamedPassword
                | Feature::NamedKey => {}
                Feature::ThreeMembers => spec["size"] = json!(3),
                Feature::Volumes => spec["storage"] = storage(),
                Feature::Bucket => {
                    set(&mut spec["backup"], "pv", Value::Null);
                    spec["backup"]["storageType"] = json!("S3");
                    spec["backup"]["s3"] = self.bucket(Store::First).await?;
                }
                Feature::ChangeLog => spec["backup"]["changeLog"] = json!({}),
                Feature::Copy => spec["backup"]["copy"] = json!({}),
                Feature::Encryption => spec["backup"]["encryption"] = json!({}),
                Feature::Tls => spec["TLS"] = json!({"auto": {}}),
                Feature::Passwords => spec["auth"] = json!({"enabled": true}),
                Feature::Drills => spec["backup"]["drill"] = json!({}),
            }
        }
        if let Some(storage) = spec.get_mut("storage").filter(|_| has(Feature::KeptVolumes)) {
            storage["keep"] = json!(true);
        }
        if let Some(copy) = spec["backup"].get_mut("copy") {
            copy["s3"] = self.bucket(Store::Copy).await?;
        }
        self.saves_secrets = has(Feature::SavedSecrets) || has(Feature::Production);
        if let Some(field) = spec["backup"].get_mut("encryption") {
            *field = self.encryption()?;
        }
        self.spec = spec;
        self.opts_out = self.site.knows_opt_out();
        self.features.clone_from(&config.features);
        // A recovery refuses the first backup, which is from before the passwords.
        self.is_exposed = has(Feature::Passwords);
        self.apply().await
    }

    pub fn bucket_name(&self, store: Store) -> String {
        match store {
            Store::First => self.spec["backup"]["s3"]["bucket"].as_str().unwrap_or(NEAR).to_owned(),
            Store::Copy => self.far.clone(),
        }
    }

    /// The name of a store's Secret. A copy that becomes the first store keeps its own, so the next copy gets the other.
    pub fn credentials(&self, store: Store) -> &'static str {
        let is_swapped = self.spec["backup"]["s3"]["credentialsSecret"] == FAR_SECRET;
        match (store, is_swapped) {
            (Store::First, false) | (Store::Copy, true) => NEAR_SECRET,
            (Store::First, true) | (Store::Copy, false) => FAR_SECRET,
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
        let mut bucket = json!({
            "bucket": name, "endpoint": self.server().await.endpoint(), "region": "us-east-1",
            "forcePathStyle": true, "credentialsSecret": self.credentials(store),
        });
        if self.has_plugin() {
            // Otherwise the plugin promises no rebuild. An earlier release lacks the field.
            bucket["site"] = json!("Outside");
        }
        // This bucket starts as the copy, and may become the first store.
        if self.credentials(store) == FAR_SECRET {
            bucket["conditionalWrites"] = json!(false);
        }
        Ok(bucket)
    }

    pub async fn write_credentials(&self, store: Store, secret_key: &str) -> Result<()> {
        let data = json!({"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": secret_key});
        self.objects
            .apply(SECRET, self.credentials(store), json!({"stringData": data}))
            .await
            .map(drop)
    }
}
