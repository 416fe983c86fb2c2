//! Decides who writes the data directory: this program if it knows the form for that version of etcd, or else etcdutl.

use std::path::Path;

use archive_reader::RestorePlan;

use super::etcdutl::{Bump, Etcdutl, is_3_4};
use super::program;
use crate::{output::print, problem::RestoreError};

#[derive(Debug)]
pub(crate) enum Method {
    /// This program writes it, for this version.
    Direct(String),
    Etcdutl(Etcdutl),
}

impl Method {
    /// Decides by the installed programs. `None` if there are none. The arguments are the paths that the user has named.
    pub(crate) async fn find(
        etcd: Option<&Path>,
        etcdutl: Option<&Path>,
    ) -> Result<Option<Self>, RestoreError> {
        if let Some(named) = etcdutl {
            return Ok(Some(Self::Etcdutl(Etcdutl::at(named.to_owned()).await?)));
        }
        let etcd = etcd.map_or_else(|| program::locate("etcd"), Path::to_owned);
        let etcdutl = Some(etcd.with_file_name("etcdutl")).filter(|beside| beside.is_file());
        let version = program::etcd_version(&etcd).await;
        if version.as_deref().is_some_and(is_3_4)
            && let Some(etcdctl) = etcdctl_of(&etcd).await
        {
            return Ok(Some(Self::Etcdutl(etcdctl)));
        }
        let etcdutl = match version.clone() {
            Some(version) if is_known(&version) => return Ok(Some(Self::Direct(version))),
            _ => Some(program::locate("etcdutl")).filter(|it| it.is_file()).or(etcdutl),
        };
        let Some(etcdutl) = etcdutl else {
            return version.map_or(Ok(None), |version| Err(needs_etcdutl(&version)));
        };
        let etcdutl = Etcdutl::at(etcdutl).await?;
        let is_direct = version.is_none() && is_known(&etcdutl.version);
        Ok(Some(if is_direct { Self::Direct(etcdutl.version) } else { Self::Etcdutl(etcdutl) }))
    }

    /// Without any program, the data is restored for the version that it came from.
    pub(crate) fn of_backup(plan: &RestorePlan) -> Result<Self, RestoreError> {
        let version = &plan.manifest.source.etcd_version;
        // A snapshot file records only the minor version, with 0 as its patch.
        if !(is_known(version) || (plan.manifest.is_from_file() && version == "3.5.0")) {
            return Err(needs_etcdutl(version));
        }
        print(format_args!(
            "etcd is not installed here, so the data is restored for etcd {version}"
        ));
        Ok(Self::Direct(version.clone()))
    }

    /// The version of the etcd that will run.
    pub(crate) fn version(&self) -> &str {
        match self {
            Self::Direct(version) | Self::Etcdutl(Etcdutl { version, .. }) => version,
        }
    }

    pub(crate) fn bump(&self, wanted: Option<u64>) -> Bump {
        match self {
            Self::Direct(_) => Bump { by: wanted, remark: None },
            Self::Etcdutl(etcdutl) => etcdutl.bump(wanted),
        }
    }
}

/// The releases that the operator supports. A pre-release is not among them.
fn is_known(version: &str) -> bool {
    let numbers: Result<Vec<u32>, _> = version.split('.').map(str::parse).collect();
    matches!(numbers.as_deref(), Ok([3, 5, 11..=u32::MAX] | [3, 6 | 7, _]))
}

/// etcd 3.4 has no etcdutl. Its etcdctl has the same command for a restore.
async fn etcdctl_of(etcd: &Path) -> Option<Etcdutl> {
    for path in [etcd.with_file_name("etcdctl"), program::locate("etcdctl")] {
        if let Ok(etcdctl) = Etcdutl::at(path).await {
            return Some(etcdctl);
        }
    }
    None
}

fn needs_etcdutl(version: &str) -> RestoreError {
    let tool = if is_3_4(version) { "the etcdctl of 3.4" } else { "etcdutl" };
    RestoreError::NoEtcdutl(format!(
        "a restore for etcd {version} needs {tool}, which is not installed: run this in the image of the etcd version \
         that you want, or pass that program with --etcdutl"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_from_3_5_11_to_3_7_are_known() {
        for version in ["3.5.11", "3.5.35", "3.6.0", "3.7.99"] {
            assert!(is_known(version), "{version}");
        }
        for version in ["3.5.10", "3.4.37", "3.8.0", "4.6.0", "3.7.0-rc.1", "3.6", "3.6.1.2", ""] {
            assert!(!is_known(version), "{version}");
        }
    }
}
