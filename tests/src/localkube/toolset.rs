//! Kubernetes, CoreDNS, etcd, Helm, `SeaweedFS` and etcd's robustness test, built from their Go modules and kept in the
//! user's cache folder.
//!
//! The go.mod files in `tests/programs/` have the versions of what is built here. A build's folder is named after its
//! version and the hash of its inputs, so a fresh clone on the same machine finds it again. A link such as `etcd-3.6`
//! points to the build that was requested last.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::process::Command;

pub use super::built::Built;
use super::cache::{self, fingerprint};
use super::checkout::workspace;
use super::conda::{self, Prebuilt};
use super::error::Error;
use super::files;
use crate::command::{command, run};
use crate::progress::Progress;

/// All programs that the local Kubernetes runs or has in its images.
#[derive(Clone, Debug)]
pub struct Programs {
    /// API server, controller manager, scheduler, kubelet, kube-proxy, kubeadm, kubectl, CoreDNS.
    pub kubernetes: Built,
    /// etcd, etcdctl and etcdutl of each version that gets an image.
    pub etcd: Vec<Built>,
    /// The etcd whose tools are put on PATH, and which holds the local Kubernetes' own data.
    pub etcd_tools: Built,
}

/// The etcd versions that get an image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Etcd {
    /// The minor version that a cluster gets whose spec names none.
    Default,
    /// Every minor version that the operator runs.
    All,
    /// As `All`, but the image of the default version trades durability for speed.
    ScenariosOfCi,
    /// As `ScenariosOfCi`, and 3.5.17, whose learners answer `/readyz` with 200.
    Scenarios,
}

/// The versions of Kubernetes that the tests run on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kubernetes {
    /// The oldest version that we promise, from conda-forge.
    Oldest,
    /// The version of `tests/programs`, which is compiled here.
    Newest,
}

impl Kubernetes {
    /// The oldest version if it can be installed, which needs micromamba. Otherwise the newest.
    pub fn usual() -> Result<Self, Error> {
        Ok(if conda::KUBERNETES.expected()?.is_some() { Self::Oldest } else { Self::Newest })
    }

    /// The version whose programs are in one of these folders.
    pub(super) fn in_one_of(folders: &[PathBuf]) -> Result<Self, Error> {
        let (_, newest) = KUBERNETES.finished()?;
        Ok(if folders.contains(&newest) { Self::Newest } else { Self::Oldest })
    }

    /// Installs or compiles this version if it is missing, and points the link `kubernetes` to it.
    pub async fn programs(self, progress: &Progress) -> Result<Built, Error> {
        match self {
            Self::Oldest => KUBERNETES.installed(&conda::KUBERNETES, progress).await,
            Self::Newest => KUBERNETES.built(progress).await,
        }
    }
}

/// How long one `go build` may take from nothing on a slow machine.
const BUILD_LIMIT: Duration = Duration::from_hours(1);

struct Source {
    /// Folder below `tests/programs`.
    folder: &'static str,
    /// The module whose version counts.
    module: &'static str,
    /// Each Go package with the name of its program. The name is empty if the package stands for several programs.
    builds: &'static [(&'static str, &'static str)],
    /// Whether the version must be linked in, as upstream's build does.
    links_version: bool,
    /// Flags of the compiler. The linker strips debug information, so the compiler generates none.
    compiler_flags: &'static str,
    /// Whether the folder has Go tests. They and `go vet` must pass before a build counts as finished.
    has_tests: bool,
    /// The time of a clean build on two cores.
    expected: Duration,
}

const ETCD_BUILDS: &[(&str, &str)] = &[
    ("go.etcd.io/etcd/etcdctl/v3", "etcdctl"),
    ("go.etcd.io/etcd/etcdutl/v3", "etcdutl"),
    ("go.etcd.io/etcd/server/v3", "etcd"),
];

const KUBERNETES: Source = Source {
    folder: "kubernetes",
    module: "k8s.io/kubernetes",
    // `tool` stands for all programs that go.mod lists as tools.
    builds: &[("tool", ""), (".", "coredns")],
    links_version: true,
    // Without inlining (-l) it compiles in little more than half the time.
    compiler_flags: "-dwarf=false -l",
    has_tests: false,
    expected: Duration::from_mins(7),
};

/// Checks the workflows in `.github`.
const ACTIONLINT: Source = Source {
    folder: "actionlint",
    module: "github.com/rhysd/actionlint",
    builds: &[("tool", "")],
    links_version: false,
    compiler_flags: "-dwarf=false",
    has_tests: false,
    expected: Duration::from_secs(15),
};

/// For the tests of the Helm charts.
const HELM: Source = Source {
    folder: "helm",
    module: "helm.sh/helm/v4",
    builds: &[("helm.sh/helm/v4/cmd/helm", "helm")],
    links_version: false,
    compiler_flags: "-dwarf=false -l",
    has_tests: false,
    expected: Duration::from_mins(3),
};

/// The S3 server of the tests, the demo and the benchmarks.
const SEAWEEDFS: Source = Source {
    folder: "seaweedfs",
    module: "github.com/seaweedfs/seaweedfs",
    builds: &[("tool", "")],
    links_version: false,
    compiler_flags: "-dwarf=false -l",
    has_tests: false,
    expected: Duration::from_mins(5),
};

/// Our driver of etcd's robustness test.
const ROBUSTNESS: Source = Source {
    folder: "robustness",
    module: "go.etcd.io/etcd/tests/v3",
    builds: &[(".", "robustness")],
    links_version: false,
    compiler_flags: "-dwarf=false",
    has_tests: true,
    expected: Duration::from_secs(90),
};

const fn etcd(folder: &'static str) -> Source {
    Source {
        folder,
        module: "go.etcd.io/etcd/server/v3",
        builds: ETCD_BUILDS,
        links_version: false,
        compiler_flags: "-dwarf=false",
        has_tests: false,
        expected: Duration::from_secs(55),
    }
}

/// Builds the missing programs one at a time, because each build uses every core. The programs for tests without
/// Kubernetes come first.
pub async fn build(versions: Etcd, progress: &Progress) -> Result<Programs, Error> {
    build_for(Kubernetes::usual()?, versions, progress).await
}

/// As [`build`], with this version of Kubernetes.
pub async fn build_for(
    kubernetes: Kubernetes,
    versions: Etcd,
    progress: &Progress,
) -> Result<Programs, Error> {
    let (etcd, etcd_tools) = match versions {
        Etcd::Default => {
            let tools = default_etcd(progress).await?;
            (vec![tools.clone()], tools)
        }
        Etcd::All | Etcd::ScenariosOfCi | Etcd::Scenarios => {
            let all = etcd_versions(progress).await?;
            let [_, tools, _] = &all;
            let (mut all, tools) = (all.to_vec(), tools.clone());
            if versions == Etcd::Scenarios {
                all.push(etcd("etcd-3.5.17").built(progress).await?);
            }
            (all, tools)
        }
    };
    let kubernetes = kubernetes.programs(progress).await?;
    Ok(Programs { kubernetes, etcd, etcd_tools })
}

/// How long [`build`] takes on two cores: nothing, or minutes for each program that is missing.
pub fn expected(versions: Etcd) -> Result<Duration, Error> {
    let etcd = match versions {
        Etcd::Default => &["etcd-3.6"][..],
        Etcd::All | Etcd::ScenariosOfCi => &["etcd-3.5", "etcd-3.6", "etcd-3.7"],
        Etcd::Scenarios => &["etcd-3.5", "etcd-3.6", "etcd-3.7", "etcd-3.5.17"],
    };
    let kubernetes = conda::KUBERNETES.expected()?.unwrap_or(KUBERNETES.remaining()?);
    etcd.iter().map(|folder| self::etcd(folder).remaining()).chain([Ok(kubernetes)]).sum()
}

/// The etcd of a cluster whose spec names no version.
pub async fn default_etcd(progress: &Progress) -> Result<Built, Error> {
    etcd("etcd-3.6").built(progress).await
}

/// Whether [`default_etcd`] is in the cache, so that it needs no Go.
pub fn has_default_etcd() -> Result<bool, Error> {
    Ok(etcd("etcd-3.6").remaining()?.is_zero())
}

/// etcd 3.5, 3.6 and 3.7 alone, for tests that need no Kubernetes.
pub async fn etcd_versions(progress: &Progress) -> Result<[Built; 3], Error> {
    let oldest = etcd("etcd-3.5").built(progress).await?;
    let middle = etcd("etcd-3.6").built(progress).await?;
    let newest = etcd("etcd-3.7").built(progress).await?;
    Ok([oldest, middle, newest])
}

/// The program actionlint.
pub async fn actionlint(progress: &Progress) -> Result<PathBuf, Error> {
    Ok(ACTIONLINT.soonest(&conda::ACTIONLINT, progress).await?.program("actionlint"))
}

/// The program helm. The first call needs the network, which scenarios do not have.
pub async fn helm(progress: &Progress) -> Result<PathBuf, Error> {
    Ok(HELM.soonest(&conda::HELM, progress).await?.program("helm"))
}

/// Provides the program weed, which `testbed` finds by the link `seaweedfs` in the cache folder.
pub async fn seaweedfs(progress: &Progress) -> Result<(), Error> {
    SEAWEEDFS.soonest(&conda::SEAWEEDFS, progress).await.map(drop)
}

/// Compiles weed, and links it where the tests of release 0.1.2 look for it. They do not work with conda-forge's
/// version: they pass a flag that it lacks, and wait for it to close connections.
pub async fn seaweedfs_for_previous_release(progress: &Progress) -> Result<(), Error> {
    let folder = cache::folder()?.join("tools/weed-4.48/bin");
    files::make_dir(&folder)?;
    cache::point_to(&folder.join("weed"), &SEAWEEDFS.built(progress).await?.program("weed"))
}

/// The program that runs etcd's robustness test. The first call needs the network, which scenarios do not have.
pub async fn robustness(progress: &Progress) -> Result<PathBuf, Error> {
    Ok(ROBUSTNESS.built(progress).await?.program("robustness"))
}

impl Source {
    /// The programs that are available soonest: those of `tests/programs` if they are built already, else those of
    /// conda-forge. If these cannot be installed, those of `tests/programs` are compiled.
    async fn soonest(&self, prebuilt: &Prebuilt, progress: &Progress) -> Result<Built, Error> {
        if !self.finished()?.1.is_dir() && prebuilt.expected()?.is_some() {
            match self.installed(prebuilt, progress).await {
                Ok(installed) => return Ok(installed),
                Err(error) => {
                    progress.say(&format!("{} is compiled instead: {error}", self.folder));
                }
            }
        }
        self.built(progress).await
    }

    async fn installed(&self, prebuilt: &Prebuilt, progress: &Progress) -> Result<Built, Error> {
        let installed = prebuilt.installed(progress).await?;
        cache::point_to(&cache::folder()?.join(self.folder), &installed.dir)?;
        Ok(installed)
    }

    /// How long it takes until the programs are there.
    fn remaining(&self) -> Result<Duration, Error> {
        Ok(if self.finished()?.1.is_dir() { Duration::ZERO } else { self.expected })
    }

    async fn built(&self, progress: &Progress) -> Result<Built, Error> {
        let source = self.source();
        let (version, finished) = self.finished()?;
        if !finished.is_dir() {
            let what = format!("build {} {version}", self.folder);
            let build = |draft| self.build_all(&source, &version, draft);
            let building = cache::folder_made_once(finished.clone(), build);
            progress.step(&what, self.expected, building).await?;
        }
        cache::point_to(&cache::folder()?.join(self.folder), &finished)?;
        Ok(Built { version, dir: finished })
    }

    fn source(&self) -> PathBuf {
        workspace().join("tests/programs").join(self.folder)
    }

    /// The module's version, and the folder that has the programs once they are built.
    fn finished(&self) -> Result<(String, PathBuf), Error> {
        let source = self.source();
        let version = self.version(&source)?;
        let name = format!("{}-{version}-{}", self.folder, self.hash(&source)?);
        Ok((version, cache::folder()?.join("programs").join(name)))
    }

    async fn build_all(&self, source: &Path, version: &str, draft: PathBuf) -> Result<(), Error> {
        for (package, output) in self.builds {
            let mut build = self.go("build", source, version, &draft);
            run(build.arg("-o").arg(draft.join(output)).arg(package), BUILD_LIMIT).await?;
        }
        if self.has_tests {
            let mut test = self.go("test", source, version, &draft);
            run(test.args(["-vet=all", "."]), BUILD_LIMIT).await?;
        }
        Ok(())
    }

    /// Building and testing use the same flags, so that they share the compiled packages.
    fn go(&self, verb: &str, source: &Path, version: &str, draft: &Path) -> Command {
        // The build has the lowest priority, because `cargo xtask test` runs at the same time.
        let mut go = command("nice");
        go.args(["-n", "19", "go"]);
        // Static programs run in images that hold nothing else.
        go.current_dir(source).env("CGO_ENABLED", "0").env("GOFLAGS", "-buildvcs=false");
        // A tenth faster: the compiler is a Go program too, and short-lived.
        go.env("GOGC", "400");
        go.args([verb, "-trimpath", "-ldflags", &self.linker_flags(version)]);
        go.arg(format!("-gcflags=all={}", self.compiler_flags));
        // The temporary files of an interrupted build are then removed with its draft.
        go.env("GOTMPDIR", draft);
        go
    }

    fn linker_flags(&self, version: &str) -> String {
        let strip = "-s -w";
        if !self.links_version {
            return strip.to_owned();
        }
        // kubernetes/hack/lib/version.sh: without these the API server calls itself v0.0.0.
        let mut numbers = version.trim_start_matches('v').split('.');
        let (major, minor) = (numbers.next().unwrap_or("0"), numbers.next().unwrap_or("0"));
        let of = "k8s.io/component-base/version";
        format!(
            "{strip} -X {of}.gitVersion={version} -X {of}.gitMajor={major} -X {of}.gitMinor={minor} -X k8s.io/client-go/pkg/version.gitVersion={version}"
        )
    }

    fn version(&self, source: &Path) -> Result<String, Error> {
        let path = source.join("go.mod");
        version_of(self.module, &files::read(&path)?).ok_or_else(|| Error::Content {
            path,
            problem: format!("requires no version of {}; add it", self.module),
        })
    }

    /// Hashes all files of the folder, and the build settings.
    fn hash(&self, source: &Path) -> Result<String, Error> {
        let mut inputs = files::entries(source)?;
        inputs.sort();
        let mut parts = vec![
            format!("{:?} {} {}", self.builds, self.linker_flags(""), self.compiler_flags)
                .into_bytes(),
        ];
        for file in inputs {
            parts.push(std::fs::read(&file).map_err(Error::file("read", &file))?);
        }
        Ok(fingerprint(parts.iter().map(Vec::as_slice)).chars().take(12).collect())
    }
}

fn version_of(module: &str, go_mod: &str) -> Option<String> {
    let mut lines = go_mod.lines().map(|line| line.trim().trim_start_matches("require "));
    let version = lines.find_map(|line| line.strip_prefix(module)?.strip_prefix(" v"))?;
    version.split(' ').next().map(|number| format!("v{number}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_the_required_one_whatever_the_form_of_the_line() {
        let one = "module m\nrequire github.com/coredns/coredns v1.14.7\n";
        assert_eq!(version_of("github.com/coredns/coredns", one).unwrap(), "v1.14.7");
        let block = "tool (\n\tk8s.io/api/tool\n)\nrequire (\n\tk8s.io/api v0.36.3 // indirect\n)";
        assert_eq!(version_of("k8s.io/api", block).unwrap(), "v0.36.3");
        assert_eq!(version_of("k8s.io/ap", block), None);
    }

    #[test]
    fn the_committed_modules_name_their_versions() {
        let etcds = ["etcd-3.5", "etcd-3.6", "etcd-3.7"].map(etcd);
        for source in [KUBERNETES, HELM, SEAWEEDFS, ROBUSTNESS].into_iter().chain(etcds) {
            let folder = workspace().join("tests/programs").join(source.folder);
            let version = source.version(&folder).unwrap();
            assert!(source.folder.split('-').nth(1).is_none_or(|v| version[1..].starts_with(v)));
            assert_eq!(source.hash(&folder).unwrap().len(), 12);
        }
    }

    #[test]
    fn the_oldest_kubernetes_is_the_one_that_the_readme_promises() {
        let (minor, _patch) = conda::KUBERNETES.version.rsplit_once('.').unwrap();
        let promise = format!("Kubernetes {minor} or newer");
        assert!(include_str!("../../../README.md").contains(&promise), "{promise}");
    }

    #[test]
    fn kubernetes_is_built_with_its_version() {
        let flags = KUBERNETES.linker_flags("v1.36.3");
        assert!(flags.contains("version.gitVersion=v1.36.3 "), "{flags}");
        assert!(flags.contains("gitMinor=36 "), "{flags}");
    }
}
