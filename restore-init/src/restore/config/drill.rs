//! The restore within a drill.

use std::path::Path;

use archive::choosing::moment::Moment;
use archive_reader::{Leased, RestorePlan, Target};

use super::{CommonArgs, Config, Jump, MemberFlags, Quota, RestoreError, RestoreId};
use crate::data_dir::member::MemberArgs;

impl Config {
    /// Restores as a recovery does: as far as the change log reaches, unless a backup is named alone, and with raised
    /// revisions. It pins nothing.
    pub(crate) fn of_drill(
        common: &CommonArgs,
        at: Option<Target>,
        data_dir: &Path,
        member: &MemberArgs,
    ) -> Result<Self, RestoreError> {
        let (backup, manifest_digest) = super::named_backup(common)?;
        let Target { backup: named, moment, .. } = at.unwrap_or_default();
        if moment.is_some_and(|it| it != Moment::Latest)
            || named.zip(backup).is_some_and(|(a, b)| a != b)
        {
            return Err(super::usage(
                "in a drill, --at takes `latest` or the ID of the one backup",
            ));
        }
        let target = Target { backup: backup.or(named), moment, or_earlier: true };
        Ok(Self {
            from: super::from(common)?,
            target,
            is_strict: false,
            lone_backup: None,
            manifest_digest,
            uid: common.uid.clone(),
            data_dir: super::data_dir(data_dir)?,
            member: MemberFlags::try_from(member)?,
            bump: Some(Jump::By(api::init_protocol::restore_report::REVISION_JUMP)),
            without_passwords: false,
            quota: Quota::of(common.quota_backend_bytes),
            leased: Leased::Keep,
            skip_leased: None,
            has_namespace: common.namespace.is_some(),
            etcd: None,
            etcdutl: common.etcdutl.clone(),
            restore_id: RestoreId { id: "drill".to_owned(), flags: None },
            key_file: common.key_file.clone(),
            pins: false,
            shared_flags: Vec::new(),
        })
    }

    /// Restores the backup of this plan and no other. Without its log, the backup may lack later passwords.
    pub(crate) fn follow(&mut self, plan: &RestorePlan, with_log: bool) {
        self.target.backup = Some(plan.manifest.id);
        self.target.moment = with_log.then_some(Moment::Latest);
        self.manifest_digest = self.manifest_digest.or(Some(plan.digest));
        self.uid = Some(plan.manifest.cluster.uid.clone());
        self.without_passwords = !with_log;
    }
}
