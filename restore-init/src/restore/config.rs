//! The checked command line of `run`.

mod drill;

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use archive::base::digest::Digest;
use archive::choosing::moment::Moment;
use archive::formats::layout::{ArchivePath, BackupId, LATEST};
use archive::stores::location::{Location, StoreUrl};
use archive_reader::{Jump, Leased, Target, input};
use url::Url;

use super::args::{CommonArgs, RunArgs};
use crate::data_dir::alarms::Quota;
use crate::data_dir::marker::RestoreId;
use crate::data_dir::member::MemberFlags;
use crate::problem::RestoreError;

#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "these are flags")]
pub(crate) struct Config {
    pub from: From,
    /// [`Target::or_earlier`] is set if the user accepts an inexact result.
    pub target: Target,
    /// Whether doubts about the selected data are refusals.
    pub is_strict: bool,
    /// The backup in `--backup`, if no moment was passed with it.
    pub lone_backup: Option<BackupId>,
    pub manifest_digest: Option<Digest>,
    pub uid: Option<String>,
    /// Whether `--namespace` was passed.
    pub has_namespace: bool,
    /// An absolute path without a slash at the end.
    pub data_dir: PathBuf,
    pub member: MemberFlags,
    /// `None`: the revisions stay the same.
    pub bump: Option<Jump>,
    pub without_passwords: bool,
    pub leased: Leased,
    /// The value of `--skip-leased`, if the user has chosen.
    pub skip_leased: Option<bool>,
    pub quota: Quota,
    /// The etcd that will run. `None`: searched on `PATH`.
    pub etcd: Option<PathBuf>,
    /// If set, it writes the data directory.
    pub etcdutl: Option<PathBuf>,
    pub restore_id: RestoreId,
    /// Read only when it is needed: a restored pod may restart after the Secret was deleted.
    pub key_file: Option<PathBuf>,
    /// Whether the backup is kept from being pruned for a day, and the restore is recorded beside it.
    pub pins: bool,
    /// The names and values of the flags that the other members need as they were passed.
    pub shared_flags: Vec<(&'static str, String)>,
}

#[derive(Clone, Debug)]
pub(crate) enum From {
    /// A store, with the name of the cluster that was backed up.
    Store { location: StoreUrl, namespace: String, cluster: String },
    /// A snapshot file.
    File(PathBuf),
    /// A backup sidecar, by mutual TLS. `only` selects one of its two stores.
    Sidecar { url: Url, tls_dir: PathBuf, only: Option<String> },
}

impl From {
    pub(crate) fn is_local(&self) -> bool {
        match self {
            Self::Store { location, .. } => {
                matches!(location.location(), Location::Files(_))
            }
            Self::File(_) => true,
            Self::Sidecar { .. } => false,
        }
    }
}

impl TryFrom<RunArgs> for Config {
    type Error = RestoreError;

    fn try_from(args: RunArgs) -> Result<Self, RestoreError> {
        let (backup, manifest_digest) = named_backup(&args.common)?;
        let moment = args.at.as_ref();
        let to = moment.map(|text| input::moment(text)).transpose().map_err(usage)?;
        let mut target = to.unwrap_or_default();
        (target.backup, target.or_earlier) = (target.backup.or(backup), args.allow_inexact);
        if backup.is_some_and(|backup| Some(backup) != target.backup) {
            return Err(usage("--at and --backup name different backups; pass only one of them"));
        }
        // A relative time stays as it is written, so that a second run finds its own data directory.
        let at =
            moment.map(|to| to.parse().map_or_else(|_| to.clone(), |it: Moment| it.to_string()));
        let from = from(&args.common)?;
        // Another file at the same path is another restore.
        let file = if let From::File(path) = &from { path.metadata().ok() } else { None };
        // The time of a pipe is that of its last write.
        let source = match file.filter(Metadata::is_file) {
            Some(file) => format!("{} ({}.{})", args.common.from, file.mtime(), file.mtime_nsec()),
            None => args.common.from.clone(),
        };
        let restore_id = match &args.restore_id {
            Some(id) => RestoreId { id: id.clone(), flags: None },
            None => RestoreId {
                id: match at {
                    None => format!("{} of {source}", args.common.backup),
                    Some(to) => format!("{} of {source} at {to}", args.common.backup),
                },
                flags: Some(shaping_flags(&args)),
            },
        };
        let leased = match from {
            _ if args.skip_leased == Some(true) => Leased::Skip,
            // A sidecar is asked for later data only with a moment, which the operator always passes.
            From::Sidecar { .. } if moment.is_none() => Leased::Keep,
            _ => Leased::Check,
        };
        Ok(Self {
            shared_flags: shared_flags(&args.common),
            from,
            target,
            is_strict: args.strict,
            lone_backup: backup.filter(|_| moment.is_none()),
            manifest_digest,
            data_dir: data_dir(&args.data_dir)?,
            member: MemberFlags::try_from(&args.member)?,
            quota: Quota::of(args.common.quota_backend_bytes),
            bump: Some(args.bump_revision.unwrap_or(Jump::Auto))
                .filter(|jump| !args.keep_revisions && *jump != Jump::By(0)),
            without_passwords: args.without_passwords,
            leased,
            skip_leased: args.skip_leased,
            has_namespace: args.common.namespace.is_some(),
            etcd: None,
            etcdutl: args.common.etcdutl,
            restore_id,
            uid: args.common.uid,
            key_file: args.common.key_file,
            pins: true,
        })
    }
}

/// `--backup` and `--manifest-digest`.
fn named_backup(args: &CommonArgs) -> Result<(Option<BackupId>, Option<Digest>), RestoreError> {
    let backup = match args.backup.as_str() {
        LATEST => None,
        id => Some(id.parse().map_err(usage)?),
    };
    if backup.is_none() && args.manifest_digest.is_some() {
        return Err(usage("--manifest-digest applies to one backup; select it with --backup"));
    }
    let digest = args.manifest_digest.as_deref().map(str::parse).transpose();
    Ok((backup, digest.map_err(usage)?))
}

/// The flags, apart from the source and the moment, that make another data directory.
fn shaping_flags(args: &RunArgs) -> String {
    let (common, member) = (&args.common, &args.member);
    let bump =
        if args.keep_revisions { Jump::By(0) } else { args.bump_revision.unwrap_or(Jump::Auto) };
    let flags = [
        ("namespace", &Some(common.namespace().to_owned())),
        ("cluster", &common.cluster),
        ("uid", &common.uid),
        ("name", &member.name),
        ("initial-advertise-peer-urls", &member.initial_advertise_peer_urls),
        ("initial-cluster", &member.initial_cluster),
        ("initial-cluster-token", &member.initial_cluster_token),
        ("bump-revision", &Some(bump.to_string())),
    ];
    let given = flags.iter().filter_map(|(name, it)| Some(format!("--{name}={}", it.as_ref()?)));
    let skip_leased = (args.skip_leased == Some(true)).then(|| "--skip-leased".to_owned());
    given.chain(skip_leased).collect::<Vec<_>>().join(" ")
}

fn shared_flags(args: &CommonArgs) -> Vec<(&'static str, String)> {
    let path = |path: &Option<PathBuf>| path.as_ref().map(|it| it.display().to_string());
    let quota = args.quota_backend_bytes;
    let flags = [
        ("from", Some(args.from.clone())),
        ("namespace", args.namespace.clone()),
        ("cluster", args.cluster.clone()),
        ("tls-dir", path(&args.tls_dir)),
        ("only", args.only.clone()),
        ("key-file", path(&args.key_file)),
        ("etcdutl", path(&args.etcdutl)),
        ("quota-backend-bytes", (quota != 0).then(|| quota.to_string())),
    ];
    flags.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
}

/// Follows a symbolic link, because the final rename cannot replace one.
fn data_dir(given: &Path) -> Result<PathBuf, RestoreError> {
    let path: PathBuf = std::path::absolute(given).map_err(usage)?.components().collect();
    if !path.is_symlink() {
        return Ok(path);
    }
    path.canonicalize().map_err(|error| {
        let link = path.display();
        usage(format!("cannot follow the link {link}: {error}; pass its target as --data-dir"))
    })
}

fn from(args: &CommonArgs) -> Result<From, RestoreError> {
    if args.from.starts_with("https:") {
        let url = Url::parse(&args.from).map_err(|error| usage(format!("--from: {error}")))?;
        let missing = "a sidecar needs mutual TLS; pass --tls-dir with tls.crt, tls.key and ca.crt. For a bucket, use \
                       s3://BUCKET/PREFIX?endpoint=URL";
        let tls_dir = args.tls_dir.clone().ok_or_else(|| usage(missing))?;
        return Ok(From::Sidecar { url, tls_dir, only: args.only.clone() });
    }
    if args.only.is_some() {
        return Err(usage("--only applies to a sidecar; pass the store that you want as --from"));
    }
    // Never with --cluster: somebody who can write to a store could replace its folder with a file, which has no MAC.
    let path = &credentials::at_home(&args.from);
    if args.cluster.is_none() && !path.is_dir() && (path.exists() || !args.from.contains(':')) {
        return Ok(From::File(path.to_owned()));
    }
    let location = input::store(&args.from).map_err(|error| {
        if path.is_file() {
            usage(format!(
                "{:?} is a file, not a store; if it is a snapshot, omit --cluster",
                args.from
            ))
        } else {
            usage(error)
        }
    })?;
    let Some(cluster) = args.cluster.clone() else { return without_cluster(&location) };
    ArchivePath::folder_of_name(args.namespace(), &cluster).map_err(usage)?;
    Ok(From::Store { location, namespace: args.namespace().to_owned(), cluster })
}

/// Without the name of a cluster, only the URL of a file can be restored.
fn without_cluster(location: &StoreUrl) -> Result<From, RestoreError> {
    if let Location::Files(path) = location.location() {
        if path.is_file() {
            return Ok(From::File(path.clone()));
        }
        let shown = path.display();
        if matches!(path.try_exists(), Ok(false)) {
            return Err(usage(format!(
                "{shown} does not exist; check the path. For a store, also pass --cluster"
            )));
        }
        if let Some(last) = snapshot::Deltas::within(path).last {
            return Err(usage(format!(
                "{shown} is a folder of etcdbrctl; pass its newest Full-… file with --from. Its delta snapshots reach \
                 revision {last}, but cannot be applied"
            )));
        }
        let databases = ["member/snap/db", "snap/db", "db"].map(|file| path.join(file));
        if let Some(database) = databases.iter().find(|file| file.is_file()) {
            return Err(usage(format!(
                "{shown} holds a member's data; stop that etcd, and pass its database with --from {}",
                database.display()
            )));
        }
    }
    Err(usage(
        "a store can hold the backups of many clusters; pass --cluster, and also --namespace if it ran in Kubernetes",
    ))
}

#[allow(clippy::needless_pass_by_value, reason = "map_err passes it by value")]
fn usage(what: impl ToString) -> RestoreError {
    RestoreError::Usage(what.to_string())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::args::{Args, Command};

    fn config(flags: &[&str]) -> Result<Config, String> {
        let given = ["etcd-restore-init", "run", "--data-dir=/var/etcd/data/"];
        let args = Args::try_parse_from(given.iter().chain(flags));
        let Command::Run(args) = args.map_err(|error| error.to_string())?.command else { panic!() };
        Config::try_from(*args).map_err(|error| error.to_string())
    }

    const SIDECAR: [&str; 2] = ["--from=https://kv.shop.svc:19999", "--tls-dir=/tls"];

    #[test]
    fn what_is_not_given_is_chosen_so_that_a_person_can_use_it() {
        let config = config(&[&SIDECAR[..], &["--name=fig"]].concat()).unwrap();
        let member = config.member.member(&[], "plum");
        assert_eq!(member.cluster, "fig=http://localhost:2380");
        assert_eq!(member.token.len(), "restored-".len() + 16);
        assert_eq!(config.bump, Some(Jump::Auto));
        assert_eq!(config.data_dir.to_str(), Some("/var/etcd/data"));
        assert_eq!(config.restore_id.id, "latest of https://kv.shop.svc:19999");
    }

    #[test]
    fn a_link_is_followed() {
        let folder = tempfile::tempdir().unwrap();
        let [link, target] =
            ["link", "target"].map(|it| folder.path().canonicalize().unwrap().join(it));
        std::os::unix::fs::symlink(&target, &link).unwrap();
        assert!(data_dir(&link).unwrap_err().to_string().contains("cannot follow the link"));
        std::fs::create_dir(&target).unwrap();
        assert_eq!(data_dir(&link).unwrap(), target);
    }

    #[test]
    fn a_files_url_and_a_data_directory_are_not_taken_for_a_store() {
        let folder = tempfile::tempdir().unwrap();
        let database = folder.path().join("member/snap/db");
        std::fs::create_dir_all(database.parent().unwrap()).unwrap();
        std::fs::write(&database, "").unwrap();
        let from = config(&[&format!("--from=file://{}", database.display())]).unwrap().from;
        assert!(matches!(from, From::File(path) if path == database));
        let error = config(&[&format!("--from={}", folder.path().display())]).unwrap_err();
        assert!(error.ends_with(&format!("--from {}", database.display())), "{error}");
        let error = config(&[&format!("--from=file://{}.typo", database.display())]).unwrap_err();
        assert!(error.contains("db.typo does not exist"), "{error}");
    }

    #[test]
    fn other_members_or_revisions_make_another_restore_unless_it_has_an_id() {
        let id = |more: &[&str]| config(&[&SIDECAR[..], more].concat()).unwrap().restore_id.flags;
        assert_eq!(id(&[]), id(&["--json"]));
        for flag in [
            "--name=fig",
            "--initial-cluster-token=t",
            "--keep-revisions",
            "--uid=u",
            "--skip-leased",
        ] {
            assert_ne!(id(&[]), id(&[flag]), "{flag}");
            assert_eq!(id(&["--restore-id=7", flag]), None);
        }
    }

    #[test]
    fn what_cannot_be_used_is_answered_by_what_to_write() {
        for (flags, words) in [
            (&["--from=https://kv.shop.svc:19999"][..], "pass --tls-dir"),
            (&["--from=file:///backups"], "pass --cluster"),
            (&["--from=Cargo.toml", "--cluster=prod"], "if it is a snapshot, omit --cluster"),
            (&["--from=file:///backups", "--cluster=../x"], "cannot be part of a path"),
            (&[SIDECAR[0], SIDECAR[1], "--backup=7"], "invalid backup ID"),
            (&[SIDECAR[0], SIDECAR[1], "--name="], "--name is empty"),
            (&[SIDECAR[0], SIDECAR[1], "--at=soon"], "neither a revision nor a time"),
            (
                &[SIDECAR[0], SIDECAR[1], &format!("--manifest-digest={:064}", 0)],
                "select it with --backup",
            ),
            (&[SIDECAR[0], SIDECAR[1], "--initial-cluster=a=http://a,b=http://b"], "the same new"),
            (
                &[SIDECAR[0], SIDECAR[1], "--keep-revisions", "--bump-revision=7"],
                "cannot be used with",
            ),
        ] {
            let error = config(flags).unwrap_err();
            assert!(error.contains(words), "{flags:?}: {error}");
        }
    }
}
