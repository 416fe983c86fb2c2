//! Calls that read and change the objects of one namespace. Each has a time limit and the operator's field manager.
//! A change names the UID of the object that was read, so a new object of the same name stays as it is.

use std::fmt::Debug;

use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams, Preconditions};
use kube::core::NamespaceResourceScope;
use kube::{Api, Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::error::Error;
use crate::k8s::{is_not_found, with_timeout};

pub trait Namespaced:
    Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + DeserializeOwned
{
}

impl<K> Namespaced for K where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + Debug
        + DeserializeOwned
{
}

/// The objects of one kind in one namespace. `what` is the purpose of a call, for logs and errors.
pub struct Objects<K>(Api<K>);

impl<K: Namespaced> Objects<K> {
    pub fn new(client: &Client, namespace: &str) -> Self {
        Self(Api::namespaced(client.clone(), namespace))
    }

    pub fn in_namespace_of(client: &Client, object: &impl Resource) -> Self {
        Self::new(client, &object.namespace().unwrap_or_default())
    }

    pub async fn get(&self, name: &str, what: &'static str) -> Result<Option<K>, Error> {
        Box::pin(with_timeout(what, self.0.get_opt(name))).await
    }

    pub async fn list(&self, selector: &str, what: &'static str) -> Result<Vec<K>, Error> {
        let params = ListParams::default().labels(selector);
        Ok(Box::pin(with_timeout(what, self.0.list(&params))).await?.items)
    }

    /// Merges a change into the object, also if the object has changed since it was read.
    pub async fn patch(
        &self,
        there: &impl Resource,
        change: Value,
        what: &'static str,
    ) -> Result<K, Error> {
        let seen = json!({"uid": there.uid()});
        self.send(there, Patch::Merge(with_metadata(change, seen)), what).await
    }

    /// The same, but an object that does not exist any more is no error.
    pub async fn patch_if_there(
        &self,
        there: &impl Resource,
        change: Value,
        what: &'static str,
    ) -> Result<(), Error> {
        match self.patch(there, change, what).await {
            Err(error) if !is_not_found(&error) => Err(error),
            _ => Ok(()),
        }
    }

    /// Merges a change into the object. Fails with [`Error::Conflict`] if the object has changed since it was read.
    pub async fn patch_unchanged(
        &self,
        there: &impl Resource,
        change: Value,
        what: &'static str,
    ) -> Result<K, Error> {
        self.send(there, Patch::Merge(if_unchanged(there, change)), what).await
    }

    /// The same as a strategic merge patch, which finds the containers of a pod by their names.
    pub async fn patch_containers(
        &self,
        there: &impl Resource,
        change: Value,
        what: &'static str,
    ) -> Result<K, Error> {
        self.send(there, Patch::Strategic(if_unchanged(there, change)), what).await
    }

    async fn send(
        &self,
        there: &impl Resource,
        patch: Patch<Value>,
        what: &'static str,
    ) -> Result<K, Error> {
        let name = there.name_any();
        tracing::info!(kind = %K::kind(&()), name, "{what}");
        let params = PatchParams {
            field_manager: Some(api::names::FIELD_MANAGER.into()),
            ..PatchParams::default()
        };
        Box::pin(with_timeout(what, self.0.patch(&name, &params, &patch))).await
    }

    /// Deletes the object. An object that does not exist any more is no error.
    pub async fn delete(&self, there: &impl Resource, what: &'static str) -> Result<(), Error> {
        self.delete_with(there, DeleteOptions::default(), what).await
    }

    /// Deletes the object. Fails with [`Error::Conflict`] if the object has changed since it was read.
    pub async fn delete_unchanged(
        &self,
        there: &impl Resource,
        what: &'static str,
    ) -> Result<(), Error> {
        self.delete_with(there, DeleteOptions { if_unchanged: true, grace: None }, what).await
    }

    pub async fn delete_with(
        &self,
        there: &impl Resource,
        options: DeleteOptions,
        what: &'static str,
    ) -> Result<(), Error> {
        let name = there.name_any();
        tracing::info!(kind = %K::kind(&()), name, "{what}");
        let resource_version = there.resource_version().filter(|_| options.if_unchanged);
        let params = DeleteParams {
            grace_period_seconds: options.grace,
            preconditions: Some(Preconditions { uid: there.uid(), resource_version }),
            ..DeleteParams::default()
        };
        match Box::pin(with_timeout(what, self.0.delete(&name, &params))).await {
            Err(error) if !is_not_found(&error) => Err(error),
            _ => Ok(()),
        }
    }
}

impl<K: Namespaced + Serialize> Objects<K> {
    /// Creates this object. Fails with [`Error::Conflict`] if the name is in use.
    pub async fn create(&self, object: &K, what: &'static str) -> Result<K, Error> {
        tracing::info!(kind = %K::kind(&()), name = object.name_any(), "{what}");
        self.post(object, &post_params(), what).await
    }

    /// Fails as [`Self::create`] would, and creates nothing.
    pub async fn dry_run(&self, object: &K, what: &'static str) -> Result<K, Error> {
        self.post(object, &PostParams { dry_run: true, ..post_params() }, what).await
    }

    async fn post(&self, object: &K, params: &PostParams, what: &'static str) -> Result<K, Error> {
        let mut created = Box::pin(with_timeout(what, self.0.create(params, object))).await;
        if let Err(Error::Kubernetes { is_creation, .. }) = &mut created {
            *is_creation = true;
        }
        created
    }

    /// Replaces the object. Fails with [`Error::Conflict`] if the object has changed since it was read.
    pub async fn replace(&self, object: &K, what: &'static str) -> Result<K, Error> {
        let name = object.name_any();
        tracing::info!(kind = %K::kind(&()), name, "{what}");
        Box::pin(with_timeout(what, self.0.replace(&name, &post_params(), object))).await
    }

    /// The same for the status alone.
    pub async fn replace_status(&self, object: &K, what: &'static str) -> Result<K, Error> {
        let name = object.name_any();
        Box::pin(with_timeout(what, self.0.replace_status(&name, &post_params(), object))).await
    }

    /// Server-side apply. Fails with [`Error::Conflict`] unless the object has the UID and the resource version in
    /// `object`.
    pub async fn apply(&self, object: &K, what: &'static str) -> Result<K, Error> {
        let name = object.name_any();
        tracing::info!(kind = %K::kind(&()), name, "{what}");
        let params = PatchParams::apply(api::names::FIELD_MANAGER).force();
        Box::pin(with_timeout(what, self.0.patch(&name, &params, &Patch::Apply(object)))).await
    }
}

#[derive(Clone, Copy, Default)]
pub struct DeleteOptions {
    /// Fails with [`Error::Conflict`] if the object has changed since it was read.
    pub if_unchanged: bool,
    /// The grace period in seconds, in the place of the pod's own.
    pub grace: Option<u32>,
}

fn post_params() -> PostParams {
    PostParams { field_manager: Some(api::names::FIELD_MANAGER.into()), dry_run: false }
}

fn if_unchanged(there: &impl Resource, change: Value) -> Value {
    with_metadata(change, json!({"uid": there.uid(), "resourceVersion": there.resource_version()}))
}

fn with_metadata(mut change: Value, more: Value) -> Value {
    if let (Value::Object(more), Some(change)) = (more, change.as_object_mut())
        && let Some(meta) = change.entry("metadata").or_insert_with(|| json!({})).as_object_mut()
    {
        meta.extend(more);
    }
    change
}
