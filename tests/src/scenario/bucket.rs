//! A real S3 server with one bucket. It listens in the control namespace, in which scenarios run, so that pods
//! reach it.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};
use testbed::s3::{ACCESS_KEY, SECRET_KEY, Server};

use super::http;
use super::names::MANAGER;
use super::sandbox::Sandbox;
use super::wait::request;
use crate::localkube::layout::control_address;

/// The bucket that [`Bucket::start`] creates.
pub const BUCKET: &str = "etcd-backups";
/// The Secret with the access key.
pub const CREDENTIALS_SECRET: &str = "bucket-keys";

/// The S3 server. It ends when this value is dropped.
pub struct Bucket {
    server: Server,
}

impl Bucket {
    /// Starts the server, and writes its credentials into the scenario's namespace.
    pub async fn start(sandbox: &Sandbox) -> Result<Self> {
        Self::start_for(&sandbox.api()).await
    }

    /// As [`Bucket::start`], for the namespace of any client.
    pub async fn start_for(secrets: &Api<Secret>) -> Result<Self> {
        let server = Server::start_on(control_address()).await;
        server.create_bucket(BUCKET).await;
        let bucket = Self { server };
        bucket.write_credentials(secrets, SECRET_KEY).await?;
        Ok(bucket)
    }

    /// Writes the Secret [`CREDENTIALS_SECRET`]. Any secret key but [`SECRET_KEY`] is wrong.
    pub async fn write_credentials(&self, secrets: &Api<Secret>, secret_key: &str) -> Result<()> {
        self.write_credentials_to(secrets, CREDENTIALS_SECRET, secret_key).await
    }

    /// Writes credentials into a Secret of this name.
    pub async fn write_credentials_to(
        &self,
        secrets: &Api<Secret>,
        name: &str,
        secret_key: &str,
    ) -> Result<()> {
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": name},
            "stringData": {"credentials": credentials(secret_key)},
        });
        let params = PatchParams::apply(MANAGER).force();
        request(secrets.patch(name, &params, &Patch::Apply(secret))).await.map(drop)
    }

    /// The storage fields of a backup policy for this bucket.
    pub fn policy(&self) -> Value {
        self.policy_for(BUCKET)
    }

    /// The same for another bucket, which need not exist.
    pub fn policy_for(&self, bucket: &str) -> Value {
        policy_at(&self.server.endpoint(), bucket)
    }

    /// The contents of `~/.aws/credentials` and `~/.aws/config` for this server.
    pub fn aws_files(&self) -> (String, String) {
        let endpoint = self.server.endpoint();
        let config = format!("[default]\nregion = us-east-1\nendpoint_url = {endpoint}\n");
        (credentials(SECRET_KEY), config)
    }

    /// Creates another, empty bucket.
    pub async fn create(&self, bucket: &str) {
        self.server.create_bucket(bucket).await;
    }

    /// Deletes the bucket that [`Bucket::start`] creates, with its objects.
    pub async fn remove(&self) {
        self.server.remove_bucket(BUCKET).await;
    }

    /// The bucket that [`Bucket::start`] creates.
    pub fn name(&self) -> &'static str {
        BUCKET
    }

    /// The server, to stop it or to add buckets.
    pub fn server(&mut self) -> &mut Server {
        &mut self.server
    }

    /// Keeps the server running when this program ends. `cargo xtask kube down` ends it.
    pub fn keep_running(self) {
        std::mem::forget(self.server);
    }

    /// The files below a folder of the bucket, as paths from that folder.
    pub async fn files(&self, folder: &str) -> Result<BTreeSet<String>> {
        self.files_in(BUCKET, folder).await
    }

    /// The highest revision in the names of the change log's pieces, for the only cluster in the bucket.
    pub async fn logged_revision(&self) -> Result<i64> {
        let last_revision = |path: &String| {
            let (_, piece) = path.split_once("/log/")?.1.split_once('/')?;
            i64::from_str_radix(piece.split('-').nth(1)?, 16).ok()
        };
        Ok(self.files("v1").await?.iter().filter_map(last_revision).max().unwrap_or_default())
    }

    /// As [`Bucket::files`], for any bucket.
    pub async fn files_in(&self, bucket: &str, folder: &str) -> Result<BTreeSet<String>> {
        files_of(&self.server, bucket, folder).await
    }

    /// Reads a file without credentials, through the server's own file API.
    pub async fn read(&self, path: &str) -> Result<Vec<u8>> {
        self.read_in(BUCKET, path).await
    }

    /// The same for any bucket.
    pub async fn read_in(&self, bucket: &str, path: &str) -> Result<Vec<u8>> {
        let path = format!("/buckets/{bucket}/{path}");
        let (status, body) = http::call("GET", &self.server.files(), &path, &[]).await?;
        ensure!(status == 200, "{path} is answered {status}");
        Ok(body)
    }

    /// Overwrites a file through the server's own file API.
    pub async fn write(&self, path: &str, bytes: &[u8]) -> Result<()> {
        let path = format!("/buckets/{BUCKET}/{path}");
        let (status, _) = http::call("PUT", &self.server.files(), &path, bytes).await?;
        ensure!((200..300).contains(&status), "writing {path} is answered {status}");
        Ok(())
    }
}

/// As [`Bucket::files`], for a bucket of any server.
pub async fn files_of(server: &Server, bucket: &str, folder: &str) -> Result<BTreeSet<String>> {
    let mut files = BTreeSet::new();
    let mut folders = vec![String::new()];
    while let Some(inner) = folders.pop() {
        for (name, is_folder) in entries(server, &format!("{bucket}/{folder}/{inner}")).await? {
            if is_folder {
                folders.push(format!("{inner}{name}/"));
            } else {
                files.insert(format!("{inner}{name}"));
            }
        }
    }
    Ok(files)
}

/// The names in one folder, each with whether it is a folder. A folder that does not exist has none.
async fn entries(server: &Server, folder: &str) -> Result<Vec<(String, bool)>> {
    let path = format!("/buckets/{folder}?limit=10000");
    let (status, body) = http::get(&server.files(), &path).await?;
    if status == 404 {
        return Ok(Vec::new());
    }
    ensure!(status == 200, "{path} is answered {status}: {body}");
    let list: Value = serde_json::from_str(&body).with_context(|| path.clone())?;
    let entries = list.get("Entries").and_then(Value::as_array).cloned().unwrap_or_default();
    let read = |entry: &Value| {
        let path = entry.get("FullPath")?.as_str()?;
        let mode = entry.get("Mode")?.as_u64()?;
        Some((path.rsplit('/').next()?.to_owned(), mode & FOLDER != 0))
    };
    entries.iter().map(|entry| read(entry).context("an entry without a name")).collect()
}

/// Go's `ModeDir`.
const FOLDER: u64 = 1 << 31;

/// The storage fields of a backup policy for a bucket at any such server, with the credentials in
/// [`CREDENTIALS_SECRET`].
pub fn policy_at(endpoint: &str, bucket: &str) -> Value {
    json!({"storageType": "S3", "s3": {
        "bucket": bucket, "endpoint": endpoint, "region": "us-east-1",
        "forcePathStyle": true, "credentialsSecret": CREDENTIALS_SECRET,
    }})
}

/// The value of `credentials` in the Secret [`CREDENTIALS_SECRET`].
pub fn credentials(secret_key: &str) -> String {
    format!("[default]\naws_access_key_id = {ACCESS_KEY}\naws_secret_access_key = {secret_key}\n")
}
