//! Asks Kubernetes whether it would take the pod and the PVC of a member.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::Client;

use crate::apply::create_pod::{create, lacks_dry_runs};
use crate::apply::quota::has_room_without;
use crate::error::Error;
use crate::k8s::objects::Objects;
use crate::resources::compute::MEMBER;
use crate::resources::member_start::{MemberStart, RestoreOrigin};
use crate::resources::pod::member_pod;
use crate::resources::volume::member_claim;
use crate::spec::Effective;

/// The purpose of the calls that create a member's PVC.
pub const CREATING_A_CLAIM: &str = "creating a claim";

/// Dry runs for the member with this number. Each fails if the object is refused or if the call fails.
pub struct DryRun<'a> {
    pub client: &'a Client,
    /// The spec of new members.
    pub cluster: &'a Effective,
    pub init_image: &'a str,
    pub number: u32,
}

/// Whether the quotas have room for a PVC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Room {
    /// They have.
    Free,
    /// Only after an old one is deleted.
    Taken,
}

impl DryRun<'_> {
    /// Tries a member beside the present ones.
    pub async fn member(&self, start: &MemberStart) -> Result<(), Error> {
        self.pod(start, &[], 1).await?;
        self.claim(&[], 1).await.map(drop)
    }

    /// Tries `count` such pods in the place of the `freed` ones.
    pub async fn pod(
        &self,
        start: &MemberStart,
        freed: &[&Pod],
        count: usize,
    ) -> Result<(), Error> {
        let pod = member_pod(self.cluster, self.number, start, self.init_image);
        let pods = Objects::new(self.client, &self.cluster.name.namespace);
        match Box::pin(create(&pods, &pod, MEMBER, true)).await {
            Err(error) if says_nothing(&error) => Ok(()),
            // Without anything to free, the quota's own verdict counts.
            Err(error) if count > freed.len() => Err(error),
            Err(error) if has_room_without(freed, &MEMBER.add_to(&pod), count, &error) => Ok(()),
            tried => tried,
        }
    }

    /// Tries `count` PVCs in the place of the `freed` ones, if members have volumes.
    pub async fn claim(
        &self,
        freed: &[&PersistentVolumeClaim],
        count: usize,
    ) -> Result<Room, Error> {
        let Some(storage) = &self.cluster.storage else { return Ok(Room::Free) };
        let claim = member_claim(self.cluster, storage, self.number);
        let claims = Objects::new(self.client, &self.cluster.name.namespace);
        match claims.dry_run(&claim, CREATING_A_CLAIM).await {
            Ok(_) => Ok(Room::Free),
            Err(error) if says_nothing(&error) => Ok(Room::Free),
            Err(error) if has_room_without(freed, &claim, count, &error) => Ok(Room::Taken),
            Err(error) => Err(error),
        }
    }

    /// The start of a member that joins or returns, with placeholders for the other members.
    pub fn joining(&self) -> MemberStart {
        MemberStart::Joiner {
            initial: vec![self.number],
            ask: Vec::new(),
            old: Vec::new(),
            leaving: None,
            off: crate::resources::placement::NodeLimits::default(),
        }
    }

    /// The start of a first member, with placeholders for a backup that is not stored yet.
    pub fn restored(&self) -> MemberStart {
        let name = &self.cluster.name;
        let host = api::names::objects::backup_sidecar_host(&name.name, &name.namespace);
        MemberStart::Restored(RestoreOrigin {
            backup: "latest".into(),
            manifest_digest: String::new(),
            from: format!("https://{host}:{}", api::names::ports::SIDECAR),
            uid: None,
            tls_secret: api::names::objects::backup_client_tls(&name.name),
            key_secret: None,
            raised_by: None,
            up_to: None,
            without_passwords: false,
            skips_leased: false,
        })
    }
}

/// A name in use and a webhook without dry runs are left to the real call.
fn says_nothing(error: &Error) -> bool {
    matches!(error, Error::Conflict { .. }) || lacks_dry_runs(error)
}
