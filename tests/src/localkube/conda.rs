//! Programs as conda-forge has built them. Installing them with micromamba takes seconds; compiling them takes minutes.

use std::path::PathBuf;
use std::time::Duration;

use super::built::Built;
use super::error::Error;
use super::{cache, lock};
use crate::command::{command, on_path, run};
use crate::progress::Progress;

const INSTALLER: &str = "micromamba";
const EXPECTED: Duration = Duration::from_secs(15);
const LIMIT: Duration = Duration::from_mins(10);

/// Packages that are installed together.
pub(super) struct Prebuilt {
    pub(super) name: &'static str,
    pub(super) version: &'static str,
    /// The packages of that version.
    packages: &'static [&'static str],
    /// Other packages, each with its own version.
    others: &'static [(&'static str, &'static str)],
}

/// The oldest minor version that the README promises.
pub(super) const KUBERNETES: Prebuilt = Prebuilt {
    name: "kubernetes",
    version: "1.32.3",
    packages: &["kubernetes-server", "kubernetes-client"],
    others: &[("coredns", "1.8.4")],
};
pub(super) const HELM: Prebuilt =
    Prebuilt { name: "helm", version: "4.2.0", packages: &["kubernetes-helm"], others: &[] };
pub(super) const ACTIONLINT: Prebuilt =
    Prebuilt { name: "actionlint", version: "1.7.12", packages: &["actionlint"], others: &[] };
pub(super) const MINIO: Prebuilt = Prebuilt {
    name: "minio",
    version: testbed::minio::VERSION,
    packages: &["minio-server"],
    others: &[],
};
pub(super) const SEAWEEDFS: Prebuilt = Prebuilt {
    name: "seaweedfs",
    version: testbed::s3::VERSION,
    packages: &["seaweedfs"],
    others: &[],
};
pub(super) const NEXTEST: Prebuilt = Prebuilt {
    name: "cargo-nextest",
    version: "0.9.132",
    packages: &["cargo-nextest"],
    others: &[],
};
pub(super) const DENY: Prebuilt =
    Prebuilt { name: "cargo-deny", version: "0.19.0", packages: &["cargo-deny"], others: &[] };

impl Prebuilt {
    /// How long [`Self::installed`] takes. `None` if the programs are missing and micromamba is not on PATH.
    pub(super) fn expected(&self) -> Result<Option<Duration>, Error> {
        if self.folder()?.is_dir() {
            return Ok(Some(Duration::ZERO));
        }
        Ok(on_path(INSTALLER).map(|_| EXPECTED))
    }

    /// Installs the programs if they are missing.
    pub(super) async fn installed(&self, progress: &Progress) -> Result<Built, Error> {
        let (folder, version) = (self.folder()?, format!("v{}", self.version));
        if !folder.is_dir() {
            // One lock for all packages, because they share micromamba's cache.
            let _alone = lock::acquire(&folder.with_file_name("conda.lock"), LIMIT).await?;
            let installing = cache::folder_made_once(folder.clone(), |draft| self.install(draft));
            let what = format!("install {} {version}", self.name);
            progress.step(&what, EXPECTED, installing).await?;
        }
        Ok(Built { version, dir: folder.join("env/bin") })
    }

    fn folder(&self) -> Result<PathBuf, Error> {
        let all = [(self.name, self.version)].into_iter().chain(self.others.iter().copied());
        let parts: Vec<String> = all.map(|(name, version)| format!("{name}-v{version}")).collect();
        Ok(cache::folder()?.join("programs").join(parts.join("-")))
    }

    /// The programs are static or find their libraries by a relative path, so the folder may be renamed.
    async fn install(&self, folder: PathBuf) -> Result<(), Error> {
        let mut create = command(INSTALLER);
        create.args(["create", "--yes", "--quiet", "--override-channels"]);
        create.args(["--channel", "conda-forge", "--prefix"]).arg(folder.join("env"));
        create.args(self.packages.iter().map(|name| format!("{name}={}", self.version)));
        create.args(self.others.iter().map(|(name, version)| format!("{name}={version}")));
        run(&mut create, LIMIT).await?;
        Ok(())
    }
}
