//! An S3 server (`SeaweedFS`) for backups, with an empty bucket and its Secret. It runs beside the local
//! Kubernetes, or as a pod on any other.

use std::time::Duration;

use ::tests::scenario::bucket::{BUCKET, CREDENTIALS_SECRET, credentials, policy_at};
use ::tests::scenario::protected::FAR;
use ::tests::scenario::{Bucket, is_ready};
use anyhow::{Context, Result, bail};
use k8s_openapi::api::core::v1::{Pod, Secret, Service};
use kube::Api;
use kube::api::PostParams;
use kube::runtime::wait::await_condition;
use serde_json::{Value, json};
use testbed::s3::{FLAGS, SECRET_KEY, identities};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use super::calls::within;
use super::forward::Forward;
use super::namespace::Namespace;
use crate::servers;

/// The name of the pod, its Service and its Secret.
const NAME: &str = "s3";
const S3_PORT: u16 = 8333;
/// The port of the server's own file API, which creates a bucket without a signature.
const FILES_PORT: u16 = 8888;
/// Time limit of the start, which may have to pull an image.
const START: Duration = Duration::from_mins(3);

/// The server. Beside the local Kubernetes it ends when this is dropped; a pod ends with its namespace.
pub(crate) enum S3Server {
    Local(Box<Bucket>),
    Pod { endpoint: String },
}

impl S3Server {
    /// Starts the server beside the local Kubernetes. This program has to run in its control namespace.
    pub(crate) async fn start_locally(namespace: &Namespace) -> Result<Self> {
        let secrets: Api<Secret> = namespace.all();
        let bucket = servers::started(Bucket::start_for(&secrets)).await??;
        Ok(Self::Local(Box::new(bucket)))
    }

    /// Starts the server as a pod of this image.
    pub(crate) async fn start_as_pod(namespace: &Namespace, image: &str) -> Result<Self> {
        Self::share_credentials(namespace).await?;
        create::<Secret>(namespace, secret(NAME, "identities.json", &identities())).await?;
        create::<Service>(namespace, service()).await?;
        create::<Pod>(namespace, pod(image)).await?;
        let pods: Api<Pod> = namespace.all();
        let ready = await_condition(pods, NAME, |pod: Option<&Pod>| pod.is_some_and(is_ready));
        let waited = tokio::time::timeout(START, ready).await;
        waited.with_context(|| {
            format!(
                "the S3 server, pod {NAME} of the image {image}, is not ready after {START:?}; see \
                 kubectl -n {} describe pod {NAME}, and name an image that your nodes can pull \
                 with --s3-image, or leave this part out with --no-backups",
                namespace.name()
            )
        })??;
        ask(namespace, &format!("POST /buckets/{BUCKET}/")).await?;
        Ok(Self::Pod { endpoint: format!("http://{NAME}.{}.svc:{S3_PORT}", namespace.name()) })
    }

    /// The storage fields of a backup policy for this server.
    pub(crate) fn policy(&self) -> Value {
        match self {
            Self::Local(bucket) => bucket.policy(),
            Self::Pod { endpoint } => policy_at(endpoint, BUCKET),
        }
    }

    /// Creates a second bucket, and returns the value of `copy` in a backup policy for it.
    pub(crate) async fn second_bucket(&self, namespace: &Namespace) -> Result<Value> {
        let policy = match self {
            Self::Local(bucket) => {
                bucket.create(FAR).await;
                bucket.policy_for(FAR)
            }
            Self::Pod { endpoint } => {
                ask(namespace, &format!("POST /buckets/{FAR}/")).await?;
                policy_at(endpoint, FAR)
            }
        };
        Ok(json!({"s3": policy.get("s3")}))
    }

    /// Gives a namespace the Secret with the credentials.
    pub(crate) async fn share_credentials(namespace: &Namespace) -> Result<()> {
        let secret = secret(CREDENTIALS_SECRET, "credentials", &credentials(SECRET_KEY));
        create::<Secret>(namespace, secret).await
    }

    /// If the server is a pod, forwards a local port to it, and puts that in place of its endpoint in a command.
    pub(crate) async fn reach_from_here(
        &self,
        namespace: &Namespace,
        command: &mut String,
    ) -> Result<Option<Forward>> {
        let Self::Pod { endpoint } = self else { return Ok(None) };
        let forward = Forward::to_pod(namespace, NAME, S3_PORT).await?;
        *command = command.replace(endpoint, forward.url());
        Ok(Some(forward))
    }

    /// Keeps the server running when this program ends.
    pub(crate) fn keep_running(self) {
        if let Self::Local(bucket) = self {
            bucket.keep_running();
        }
    }
}

async fn create<K>(namespace: &Namespace, object: Value) -> Result<()>
where
    K: kube::Resource<Scope = kube::core::NamespaceResourceScope, DynamicType = ()>
        + Clone
        + std::fmt::Debug
        + serde::Serialize
        + serde::de::DeserializeOwned,
{
    let (all, new): (Api<K>, K) = (namespace.all(), serde_json::from_value(object)?);
    within("creating the S3 server", all.create(&PostParams::default(), &new)).await.map(drop)
}

fn secret(name: &str, key: &str, content: &str) -> Value {
    json!({"metadata": {"name": name}, "stringData": {key: content}})
}

fn service() -> Value {
    json!({
        "metadata": {"name": NAME},
        "spec": {"selector": {"app": NAME}, "ports": [{"port": S3_PORT}]},
    })
}

fn pod(image: &str) -> Value {
    let mut flags = vec!["-logtostderr=true", "server", "-ip=$(POD_IP)", "-ip.bind=0.0.0.0"];
    flags.extend(["-dir=/data", "-s3.config=/etc/s3/identities.json"]);
    flags.extend(FLAGS);
    let own_address = json!({
        "name": "POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}},
    });
    let container = json!({
        "name": "seaweedfs",
        "image": image,
        "command": ["weed"],
        "args": flags,
        "env": [own_address],
        "ports": [{"containerPort": S3_PORT}],
        "readinessProbe": {"httpGet": {"path": "/healthz", "port": S3_PORT}, "periodSeconds": 1},
        "volumeMounts": [
            {"name": "data", "mountPath": "/data"},
            {"name": "temporary", "mountPath": "/tmp"},
            {"name": "config", "mountPath": "/etc/s3"},
        ],
    });
    json!({
        "metadata": {"name": NAME, "labels": {"app": NAME}},
        "spec": {
            "automountServiceAccountToken": false,
            // Kubernetes would set a variable S3_PORT for the Service, which the server reads as a flag.
            "enableServiceLinks": false,
            "terminationGracePeriodSeconds": 1,
            "containers": [container],
            "volumes": [
                {"name": "data", "emptyDir": {}},
                {"name": "temporary", "emptyDir": {}},
                {"name": "config", "secret": {"secretName": NAME}},
            ],
        },
    })
}

/// Calls the server's file API. Retries, because the server is Ready before its components are connected, and cannot
/// create a bucket until they are.
async fn ask(namespace: &Namespace, line: &str) -> Result<()> {
    let trying = async {
        loop {
            match ask_once(namespace, line).await {
                Ok(()) => return,
                Err(_) => tokio::time::sleep(Duration::from_millis(200)).await,
            }
        }
    };
    tokio::time::timeout(START, trying)
        .await
        .with_context(|| format!("the S3 server refuses {line}"))
}

async fn ask_once(namespace: &Namespace, line: &str) -> Result<()> {
    let pods: Api<Pod> = namespace.all();
    let forwarding = pods.portforward(NAME, &[FILES_PORT]);
    let mut forwarded = within("reaching the S3 server", forwarding).await?;
    let mut stream = forwarded.take_stream(FILES_PORT).context("no stream was opened")?;
    let asking = async {
        let request = format!("{line} HTTP/1.0\r\nHost: {NAME}\r\nContent-Length: 0\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        let mut answer = String::new();
        // The server does not always close the connection.
        BufReader::new(stream).read_line(&mut answer).await?;
        Ok::<_, std::io::Error>(answer)
    };
    let answer = within("calling the S3 server", asking).await?;
    match answer.split(' ').nth(1) {
        Some(status) if status.starts_with('2') || status == "409" => Ok(()),
        status => bail!("{line} is answered {status:?}"),
    }
}
