//! Converts a rollout between the status and the planner.

use api::resources::status::{ImageStatus, UpgradeStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use planner::names::ClusterName;
use planner::{Image, Rollout};

use crate::record::restore::whole_seconds;

/// A rollout that cannot be read counts as none. It then begins again from the images that the members run.
pub fn read(status: &UpgradeStatus, name: &ClusterName) -> Option<Rollout> {
    Some(Rollout {
        from: image(&status.from)?,
        to: image(&status.to)?,
        template: status.policy.clone(),
        began: status.began.0,
        attempt: u32::try_from(status.order).unwrap_or_default(),
        backup: status.backup.clone(),
        rolling: status.rolling,
        again: status.again.iter().filter_map(|member| name.number(member)).collect(),
        replaced: status.replaced.iter().filter_map(|member| name.number(member)).collect(),
        recreating: status.renewing.as_ref().and_then(|member| name.number(member)),
        stopped: status.stopped.clone(),
        size: status.size.and_then(|size| size.try_into().ok()).filter(|size| *size > 0),
    })
}

pub fn write(record: &Rollout, name: &ClusterName) -> UpgradeStatus {
    UpgradeStatus {
        from: written(&record.from),
        to: written(&record.to),
        policy: record.template.clone(),
        began: Time(whole_seconds(record.began)),
        order: i32::try_from(record.attempt).unwrap_or(i32::MAX),
        backup: record.backup.clone(),
        rolling: record.rolling,
        again: record.again.iter().map(|number| name.member(*number)).collect(),
        replaced: record.replaced.iter().map(|number| name.member(*number)).collect(),
        renewing: record.recreating.map(|number| name.member(number)),
        stopped: record.stopped.clone(),
        size: record.size.and_then(|size| size.try_into().ok()),
    }
}

fn image(status: &ImageStatus) -> Option<Image> {
    let version = status.version.parse().ok()?;
    Some(Image { reference: status.image.clone(), version })
}

fn written(image: &Image) -> ImageStatus {
    ImageStatus { image: image.reference.clone(), version: image.version.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_is_read_back_whole() {
        let name = ClusterName { namespace: "shop".into(), name: "orders".into() };
        let image = |version: &str| Image {
            reference: format!("r.test/etcd:v{version}"),
            version: version.parse().unwrap(),
        };
        let record = Rollout {
            from: image("3.6.16"),
            to: image("3.7.0-rc.1"),
            template: Some("00ff".into()),
            began: "2026-11-24T03:00:09Z".parse().unwrap(),
            attempt: 2,
            backup: Some("b".into()),
            rolling: true,
            again: [3].into(),
            replaced: [4].into(),
            recreating: Some(5),
            stopped: Some("why".into()),
            size: Some(3),
        };
        let text = serde_json::to_string(&write(&record, &name)).unwrap();
        assert_eq!(read(&serde_json::from_str(&text).unwrap(), &name), Some(record), "{text}");
    }
}
