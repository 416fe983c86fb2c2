//! The image that the operator runs from. It also contains the programs for the pods that the operator creates.

use std::time::Duration;

use anyhow::{Context, bail};
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, Client};

use crate::k8s::{is_not_found, message, with_timeout};
use crate::process::config::Config;

/// Time between two attempts.
const PAUSE: Duration = Duration::from_secs(2);
/// Name of the operator's container in `deploy`. The pod may have others, such as a sidecar of a service mesh.
const CONTAINER: &str = "etcd-operator";

/// Fills in the operator's own image where the configuration names none.
pub async fn with_own_image(client: &Client, config: &Config) -> anyhow::Result<Config> {
    let mut config = config.clone();
    let images = [&mut config.init_image, &mut config.backup.sidecar_image];
    let missing: Vec<&mut String> = images.into_iter().filter(|image| image.is_empty()).collect();
    if !missing.is_empty() {
        let own = image_of_pod(client, &config.lease_namespace, &config.pod_name).await?;
        tracing::info!(image = own, "pods get the operator's own image");
        for image in missing {
            image.clone_from(&own);
        }
    }
    Ok(config)
}

/// Reads the pod until that succeeds, since the needed role may be created after the operator has started.
async fn image_of_pod(client: &Client, namespace: &str, name: &str) -> anyhow::Result<String> {
    let pods: Api<Pod> = Api::namespaced(client.clone(), namespace);
    loop {
        match with_timeout("reading the operator's own pod", pods.get(name)).await {
            Ok(pod) => {
                let how = || {
                    format!("pod {namespace}/{name} does not show the operator's image; {BY_HAND}")
                };
                return image(&pod).map(str::to_owned).with_context(how);
            }
            Err(error) if is_not_found(&error) => bail!(
                "pod {namespace}/{name} does not exist, so the operator cannot find its own image, which it uses for \
                 members and backups; {BY_HAND}"
            ),
            Err(error) => tracing::warn!(
                "the operator cannot read its own pod {namespace}/{name}, whose image it uses for members and \
                 backups: {}; {BY_HAND}, or allow it to get pods there",
                message(&error)
            ),
        }
        tokio::time::sleep(PAUSE).await;
    }
}

const BY_HAND: &str =
    "set the images with --init-image and --sidecar-image (INIT_IMAGE and SIDECAR_IMAGE)";

fn image(pod: &Pod) -> Option<&str> {
    let containers = &pod.spec.as_ref()?.containers;
    let ours = containers.iter().find(|container| container.name == CONTAINER);
    let only = || if let [only] = containers.as_slice() { Some(only) } else { None };
    ours.or_else(only)?.image.as_deref()
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use http::StatusCode;
    use serde_json::{Value, json};

    use super::*;
    use crate::k8s::fake_api_server::FakeApiServer;
    use crate::process::args::Args;

    const POD: &str = "/api/v1/namespaces/ops/pods/one";

    fn pod(containers: &[(&str, &str)]) -> Value {
        let container = |(name, image): &(&str, &str)| json!({"name": name, "image": image});
        let containers: Vec<Value> = containers.iter().map(container).collect();
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "one", "namespace": "ops"},
               "spec": {"containers": containers}})
    }

    /// The images for the init container `guard` and for the sidecar.
    async fn images(api_server: &FakeApiServer, flags: &[&str]) -> anyhow::Result<[String; 2]> {
        let base = ["etcd-operator", "--lease-namespace=ops", "--pod-name=one"];
        let config = Config::check(&Args::parse_from(base.iter().chain(flags)))?;
        let (client, _serving) = api_server.serve();
        let config = with_own_image(&client, &config).await?;
        Ok([config.init_image, config.backup.sidecar_image])
    }

    #[tokio::test]
    async fn pods_get_the_operators_own_image_unless_another_is_named() {
        let own = "r.test:5000/etcd-operator:1.2.0@sha256:ab";
        let api_server =
            FakeApiServer::with(&[(POD, pod(&[("mesh", "mesh:7"), ("etcd-operator", own)]))]);
        assert_eq!(images(&api_server, &[]).await.unwrap(), [own, own]);
        let named =
            images(&api_server, &["--init-image=guard:1", "--sidecar-image="]).await.unwrap();
        assert_eq!(named, ["guard:1", own]);
        api_server.put(POD, pod(&[("manager", own)]));
        assert_eq!(images(&api_server, &[]).await.unwrap(), [own, own]);
        api_server.put(POD, pod(&[("manager", own), ("mesh", "mesh:7")]));
        let unclear = images(&api_server, &[]).await.unwrap_err().to_string();
        assert!(unclear.contains("pod ops/one") && unclear.contains("--init-image"), "{unclear}");
    }

    #[tokio::test]
    async fn an_operator_outside_of_a_pod_needs_flags_for_the_images() {
        let api_server = FakeApiServer::default();
        let error = images(&api_server, &["--init-image=guard:1"]).await.unwrap_err().to_string();
        assert!(
            error.contains("pod ops/one does not exist") && error.contains("--sidecar-image"),
            "{error}"
        );
        let both = ["--init-image=guard:1", "--sidecar-image=sidecar:1"];
        assert_eq!(images(&api_server, &both).await.unwrap(), ["guard:1", "sidecar:1"]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_operator_waits_for_the_right_to_read_its_pod() {
        let api_server = FakeApiServer::with(&[(POD, pod(&[("etcd-operator", "own:1")]))]);
        api_server.refuse(&format!("GET {POD}"), StatusCode::FORBIDDEN, "pods is forbidden");
        let asked = tokio::time::timeout(Duration::from_secs(30), images(&api_server, &[])).await;
        assert!(asked.is_err(), "{asked:?}");
    }
}
