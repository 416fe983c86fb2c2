//! Validates `spec.backup.drill`. An error does not affect the backups: the condition `RestoreProven` has its message.

use api::init_protocol::drill::{COPY, FIRST};
use api::names::annotations;
use api::resources::Cluster;
use jiff::SignedDuration;
use kube::ResourceExt;
use schedule::Cron;

/// When a cluster's drills run, and what they must show.
#[derive(Clone, Debug)]
pub struct Drills {
    pub schedule: Cron,
    /// The longest acceptable restore time.
    pub rto: Option<SignedDuration>,
    /// Each store has its own drill.
    pub stores: Vec<&'static str>,
    /// The value of the annotation that requests a drill.
    pub request: Option<String>,
}

pub fn validate(cluster: &Cluster) -> Option<Result<Drills, String>> {
    let backup = cluster.spec.backup.as_ref()?;
    let policy = backup.drill.as_ref()?;
    let schedule = match &policy.schedule {
        Some(text) => Cron::new(text, backup.time_zone.as_deref().unwrap_or("UTC")),
        None => Cron::new(&daily(&cluster.uid().unwrap_or_default()), "UTC"),
    };
    // The status repeats the value, and an annotation may have 256 KiB.
    let request =
        cluster.annotations().get(annotations::DRILL).map(|it| it.chars().take(256).collect());
    Some(schedule.map_err(|error| format!("spec.backup.drill: {error}")).map(|schedule| Drills {
        schedule,
        rto: policy.rto.map(api::resources::duration::Duration::get),
        stores: std::iter::once(FIRST).chain(backup.copy.as_ref().map(|_| COPY)).collect(),
        request,
    }))
}

fn daily(uid: &str) -> String {
    let minute = uid.bytes().fold(0_u32, |sum, byte| (sum * 31 + u32::from(byte)) % 1439);
    format!("{} {} * * *", minute % 60, minute / 60)
}
