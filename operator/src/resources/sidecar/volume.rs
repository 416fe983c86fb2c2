//! The `PersistentVolumeClaim` of the backups. Without an owner reference it outlives the cluster.

use api::names::{annotations, labels, objects};
use k8s_openapi::api::core::v1::{
    PersistentVolumeClaim, PersistentVolumeClaimSpec, VolumeResourceRequirements,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use crate::spec::Effective;
use crate::spec::backup::BackupVolume;

pub fn claim(cluster: &Effective, volume: &BackupVolume) -> PersistentVolumeClaim {
    let storage = Quantity(format!("{}Mi", volume.mebibytes));
    PersistentVolumeClaim {
        metadata: ObjectMeta {
            name: Some(objects::backup_claim(&cluster.name.name)),
            namespace: Some(cluster.name.namespace.clone()),
            labels: Some(labels::of_claim(&cluster.name.name)),
            annotations: volume
                .class
                .clone()
                .map(|class| [(annotations::STORAGE_CLASS.to_owned(), class)].into()),
            ..ObjectMeta::default()
        },
        spec: Some(PersistentVolumeClaimSpec {
            access_modes: Some(vec!["ReadWriteOnce".into()]),
            storage_class_name: volume.class.clone(),
            resources: Some(VolumeResourceRequirements {
                requests: Some([("storage".into(), storage)].into()),
                limits: None,
            }),
            ..PersistentVolumeClaimSpec::default()
        }),
        status: None,
    }
}
