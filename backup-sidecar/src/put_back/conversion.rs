//! Whether the API server can still convert the stored API versions after the write.

use std::collections::{BTreeMap, BTreeSet};

use archive_reader::{Selection, Warning};
use kube_objects::Metadata;
use serde_json::Value;

use super::kubernetes::{DEFINITIONS, list, text};
use super::live::unreadable;
use super::objects::Object;
use super::prerequisites::Prerequisites;
use super::unlistable::Suspects;

const CONVERT: &str = "Use `get --for-apply`, and convert the manifest to a current version";

#[derive(Default)]
pub(super) struct Conversion {
    /// The written objects, by type and version.
    objects: BTreeMap<(String, String), Suspects>,
    /// The written CRDs, by name.
    definitions: BTreeMap<String, (Definition, Suspects)>,
}

/// What a CRD says about its versions.
#[derive(Clone)]
struct Definition {
    /// Empty if the CRD cannot be read. A version that is not served can still be converted.
    versions: Vec<String>,
    storage: String,
    /// The namespace and name of the conversion webhook's Service.
    webhook: Option<[String; 2]>,
}

impl Definition {
    fn new(crd: &Value) -> Self {
        let name = |version: &Value| text(version, "/name").to_owned();
        let versions = list(crd, "/spec/versions");
        let storage = versions.iter().find(|it| it.get("storage") == Some(&Value::Bool(true)));
        let service = crd.pointer("/spec/conversion/webhook/clientConfig/service");
        Self {
            versions: versions.iter().map(name).collect(),
            storage: storage.map_or_default(name),
            webhook: service.map(|it| [text(it, "/namespace").to_owned(), name(it)]),
        }
    }

    fn lacks(&self, version: &str) -> bool {
        !self.versions.is_empty() && !self.versions.iter().any(|it| it == version)
    }
}

impl Conversion {
    pub fn see(&mut self, object: &Object, prerequisites: &Prerequisites<'_>) {
        let Some(metadata) = &object.metadata else { return };
        let resource = prerequisites.kubernetes.resource(object.key()).into_owned();
        self.objects.entry((resource, version(metadata))).or_default().add(object);
        if metadata.is_definition() {
            let definition =
                Definition::new(&prerequisites.kubernetes.json(object.key(), &object.edit.value));
            let mut suspects = Suspects::default();
            suspects.add(object);
            self.definitions.insert(metadata.identity.name.clone(), (definition, suspects));
        }
    }

    /// `reset` has the keys whose present values do not stay.
    pub async fn finish(
        self,
        prerequisites: &Prerequisites<'_>,
        reset: &Selection,
    ) -> anyhow::Result<Vec<Warning>> {
        let mut warnings = Vec::new();
        for ((resource, version), suspects) in &self.objects {
            if let Some((problem, remedy)) = self.problem(prerequisites, resource, version).await? {
                warnings.push(suspects.warning(
                    &problem,
                    &[resource.as_str()].into(),
                    remedy,
                    prerequisites.revision,
                ));
            }
        }
        for (resource, (definition, suspects)) in &self.definitions {
            let staying = present_versions(prerequisites, resource, reset).await?;
            if let Some(version) = staying.iter().find(|it| definition.lacks(it)) {
                let problem = format!(
                    "the earlier CRD lacks the version {version}, in which present objects are stored"
                );
                let remedy = "Leave the CRD out of the selection";
                warnings.push(suspects.warning(
                    &problem,
                    &[resource.as_str()].into(),
                    remedy,
                    prerequisites.revision,
                ));
            }
        }
        Ok(warnings)
    }

    /// Why objects of this type and version probably cannot be converted, and the remedy.
    async fn problem(
        &self,
        prerequisites: &Prerequisites<'_>,
        resource: &str,
        version: &str,
    ) -> anyhow::Result<Option<(String, &'static str)>> {
        let Some(definition) = self.definition(prerequisites, resource).await? else {
            // Kubernetes goes on decoding beta versions that it no longer serves, but promises nothing for alpha.
            if !version.contains("alpha") {
                return Ok(None);
            }
            let present = present_versions(prerequisites, resource, &Selection::default()).await?;
            let is_replaced = !present.is_empty() && !present.contains(version);
            return Ok(is_replaced.then(|| {
                (format!("the API server no longer stores the alpha version {version}"), CONVERT)
            }));
        };
        if definition.lacks(version) {
            return Ok(Some((
                format!("the CRD no longer has the stored version {version}"),
                CONVERT,
            )));
        }
        let Some([namespace, name]) = definition.webhook.filter(|_| version != definition.storage)
        else {
            return Ok(None);
        };
        for key in prerequisites.kubernetes.keys("services", Some(&namespace), &name) {
            if prerequisites.is_planned(&key) || prerequisites.get(&key).await?.is_some() {
                return Ok(None);
            }
        }
        let problem = format!(
            "the Service {namespace}/{name}, which converts the stored version {version}, does not exist"
        );
        Ok(Some((problem, "Bring back the conversion webhook first")))
    }

    /// The CRD as it will be after the write.
    async fn definition(
        &self,
        prerequisites: &Prerequisites<'_>,
        resource: &str,
    ) -> anyhow::Result<Option<Definition>> {
        if let Some((written, _)) = self.definitions.get(resource) {
            return Ok(Some(written.clone()));
        }
        for key in prerequisites.kubernetes.keys(DEFINITIONS, None, resource) {
            if let Some(found) = prerequisites.get(&key).await? {
                return Ok(Some(Definition::new(
                    &prerequisites.kubernetes.json(&key, &found.value),
                )));
            }
        }
        Ok(None)
    }
}

fn version(object: &Metadata) -> String {
    object.api_version.rsplit('/').next().unwrap_or_default().to_owned()
}

async fn present_versions(
    prerequisites: &Prerequisites<'_>,
    resource: &str,
    except: &Selection,
) -> anyhow::Result<BTreeSet<String>> {
    let mut versions = BTreeSet::new();
    for prefix in prerequisites.kubernetes.starts(resource) {
        let visit = |found: etcd::KeyValue| {
            if !except.contains(&found.key) {
                versions.extend(
                    prerequisites
                        .kubernetes
                        .metadata(&found.key, &found.value)
                        .as_ref()
                        .map(version),
                );
            }
        };
        prerequisites
            .client
            .visit_prefix_at(&prefix, prerequisites.revision, visit)
            .await
            .map_err(unreadable)?;
    }
    Ok(versions)
}
