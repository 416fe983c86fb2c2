//! The calls to Kubernetes. Every call has a time limit, and a missing right is named.

use std::fmt::{self, Debug};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use jiff::SignedDuration;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ListParams, PostParams};
use kube::client::UpgradeConnectionError;
use kube::core::{NamespaceResourceScope, Request, request};
use kube::{Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::args;
use crate::connection::Connection;
use crate::output;

const TIMEOUT: Duration = Duration::from_secs(30);
/// The time between two looks at an object whose progress is followed.
const POLL: Duration = Duration::from_millis(400);
/// The silence after which a stage is explained.
const QUIET: SignedDuration = SignedDuration::from_secs(20);

/// A kind of object in a namespace.
pub(crate) trait Kind:
    Resource<DynamicType = (), Scope = NamespaceResourceScope>
    + Clone
    + Debug
    + DeserializeOwned
    + Serialize
{
}

impl<K> Kind for K where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + Debug
        + DeserializeOwned
        + Serialize
{
}

/// What an object that is followed says.
pub(crate) enum Progress {
    Working(String),
    /// A stage, and a message that is shown only if the stage lasts.
    Stage(&'static str, String),
    Ended,
}

/// An object or its kind does not exist, or the user may not see it.
#[derive(Debug)]
pub(crate) struct Unavailable(String);

impl fmt::Display for Unavailable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Unavailable {}

pub(crate) struct Kubernetes {
    connection: Connection,
    pub namespace: String,
    /// The flags that select the same Kubernetes, for commands that the user is told to run.
    flags: String,
    /// The same with the defaults written out, and with the namespace.
    pinned_flags: String,
}

impl Kubernetes {
    pub async fn connect(flags: &args::Connection) -> Result<Self> {
        let connection = Box::pin(Connection::open(flags)).await?;
        let namespace = connection.namespace().to_owned();
        let file = flags.kubeconfig.as_deref();
        let absolute = file.and_then(|file| std::path::absolute(file).ok());
        Ok(Self {
            flags: written(file, flags.context.as_deref(), None),
            pinned_flags: written(absolute.as_deref(), connection.context(), Some(&namespace)),
            connection,
            namespace,
        })
    }

    /// The start of a command of this plugin, with the user's flags.
    pub fn command(&self) -> String {
        self.command_in(&self.namespace)
    }

    /// The same for another namespace.
    pub fn command_in(&self, namespace: &str) -> String {
        format!("kubectl etcd{}{}", self.flags, written(None, None, Some(namespace)))
    }

    /// Like [`Self::command`], for commands that may be run in another folder or after a switch of the context.
    pub fn pinned_command(&self) -> String {
        format!("kubectl etcd{}", self.pinned_flags)
    }

    /// The start of a command of kubectl, with the user's flags.
    pub fn kubectl(&self) -> String {
        format!("kubectl{}{}", self.flags, written(None, None, Some(&self.namespace)))
    }

    /// Do not keep the result for long: its credentials may expire.
    pub async fn api<K: Kind>(&self) -> Result<Api<K>> {
        Ok(Api::namespaced(self.connection.client().await?, &self.namespace))
    }

    /// Like [`Self::api`], for objects of all namespaces or of none.
    pub async fn api_of_all<K: Resource<DynamicType = ()>>(&self) -> Result<Api<K>> {
        Ok(Api::all(self.connection.client().await?))
    }

    /// The API server's time.
    pub async fn time(&self) -> Result<jiff::Timestamp> {
        let request = http::Request::get("/version").body(kube::client::Body::empty())?;
        let response =
            self.call("get /version", self.connection.client().await?.send(request)).await?;
        let date =
            response.headers().get(http::header::DATE).context("Kubernetes sends no date")?;
        Ok(jiff::fmt::rfc2822::DateTimeParser::new().parse_timestamp(date)?)
    }

    /// Opens a WebSocket to a subresource of a pod, such as `exec`.
    pub async fn stream(
        &self,
        subresource: &str,
        request: impl FnOnce(Request) -> Result<http::Request<Vec<u8>>, request::Error>,
    ) -> Result<kube::client::Connection> {
        let request = request(Request::new(Pod::url_path(&(), Some(&self.namespace))))?;
        let client = self.connection.client().await?;
        let right = format!("get and create pods/{subresource}");
        self.call(&right, Box::pin(client.connect(request))).await
    }

    /// Makes a call that needs this right, such as `list pods`.
    pub async fn call<T>(
        &self,
        right: &str,
        call: impl Future<Output = kube::Result<T>>,
    ) -> Result<T> {
        let answer = tokio::time::timeout(TIMEOUT, Box::pin(call)).await;
        let error = match answer.context("Kubernetes did not answer within 30 s")? {
            Ok(answer) => return Ok(answer),
            Err(error) => error,
        };
        let (code, message) = match &error {
            kube::Error::Api(status) => (status.code, status.message.trim().to_owned()),
            kube::Error::UpgradeConnection(UpgradeConnectionError::ProtocolSwitch(code)) => {
                (code.as_u16(), format!("Kubernetes answered {code}"))
            }
            _ => return Err(anyhow::Error::new(error).context("cannot reach Kubernetes")),
        };
        match code {
            // Only kubectl renews the token of `auth-provider: oidc`.
            401 => bail!(
                "Kubernetes did not accept the credentials; run `{} auth whoami` to renew them, or log in again",
                self.kubectl()
            ),
            403 => bail!(Unavailable(format!(
                "this needs the right to {right} in the namespace {}: {message}",
                self.namespace
            ))),
            404 => bail!(Unavailable(format!(
                "cannot {right}: {message}; check that the operator's CRDs are installed and up to date"
            ))),
            _ => bail!("cannot {right}: {message}"),
        }
    }

    pub async fn get<K: Kind>(&self, name: &str) -> Result<K> {
        let right = format!("get {}", resource::<K>());
        let found = self.call(&right, self.api::<K>().await?.get_opt(name)).await?;
        found.ok_or_else(|| {
            let (kind, namespace) = (K::kind(&()), &self.namespace);
            anyhow::Error::new(Unavailable(format!(
                "there is no {kind} {name} in the namespace {namespace}; see `kubectl get {} -A`",
                resource::<K>()
            )))
        })
    }

    pub async fn list<K: Kind>(&self, params: &ListParams) -> Result<Vec<K>> {
        let right = format!("list {}", resource::<K>());
        Ok(self.call(&right, self.api::<K>().await?.list(params)).await?.items)
    }

    pub async fn create<K: Kind>(&self, object: &K) -> Result<K> {
        let right = format!("create {}", resource::<K>());
        self.call(&right, self.api().await?.create(&PostParams::default(), object)).await
    }

    /// Prints each new stage of an object until `progress` says that its work has ended, and returns it.
    pub async fn follow<K: Kind>(
        &self,
        object: &K,
        limit: SignedDuration,
        progress: impl Fn(&K) -> Progress,
    ) -> Result<K> {
        Box::pin(self.follow_async(object, limit, async |now| progress(now))).await
    }

    /// Like [`Self::follow`], if the progress also depends on other objects.
    pub async fn follow_async<K: Kind>(
        &self,
        object: &K,
        limit: SignedDuration,
        progress: impl AsyncFn(&K) -> Progress,
    ) -> Result<K> {
        let (name, began, mut last) = (object.name_any(), output::now(), String::new());
        let goes_on = format!(
            "it continues: see `{} get {} {name} -o wide`",
            self.kubectl(),
            resource::<K>()
        );
        // The API server may itself run on the etcd that is being restored.
        let mut answered = began;
        let (mut last_stage, mut printed) = (String::new(), SignedDuration::ZERO);
        loop {
            let waited = output::now().duration_since(began);
            let (stage, message) = match self.get::<K>(&name).await {
                Ok(now) if now.uid() != object.uid() => {
                    bail!("{name} was deleted and created again")
                }
                Ok(now) => {
                    answered = output::now();
                    match progress(&now).await {
                        Progress::Ended => return Ok(now),
                        Progress::Working(stage) => (stage, String::new()),
                        Progress::Stage(stage, message) => (stage.to_owned(), message),
                    }
                }
                Err(error)
                    if error.is::<Unavailable>()
                        || output::now().duration_since(answered).as_mins() >= 5 =>
                {
                    return Err(error);
                }
                Err(error) => (format!("{error:#}"), String::new()),
            };
            let is_new = stage != last_stage;
            let line = if is_new { stage.clone() } else { message };
            if (is_new || waited >= printed + QUIET) && line != last && !line.is_empty() {
                output::note(&format!("{:>5}  {line}", output::span(waited)));
                (last, printed) = (line, waited);
            }
            last_stage = stage;
            if waited >= limit {
                bail!("not finished after {limit:#}, but {goes_on}");
            }
            tokio::select! {
                () = tokio::time::sleep(POLL) => {}
                _ = tokio::signal::ctrl_c() => bail!("stopped waiting, but {goes_on}"),
            }
        }
    }
}

fn resource<K: Kind>() -> String {
    format!("{}.{}", K::plural(&()), K::group(&())).trim_end_matches('.').to_owned()
}

fn written(kubeconfig: Option<&Path>, context: Option<&str>, namespace: Option<&str>) -> String {
    let file = kubeconfig.map(Path::to_string_lossy);
    let flags = [("--kubeconfig", file.as_deref()), ("--context", context), ("-n", namespace)];
    flags
        .iter()
        .filter_map(|(flag, value)| Some(format!(" {flag} {}", shlex::try_quote((*value)?).ok()?)))
        .collect()
}
