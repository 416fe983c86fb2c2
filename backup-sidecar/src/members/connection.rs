//! The addresses and credentials of etcd's members.

use std::path::{Path, PathBuf};
use std::time::Duration;

use api::sidecar_protocol::{SidecarConfig, paths};
use credentials::TextFile;
use etcd::{ClusterId, Endpoint, Tls, TlsError, User, Window};

use super::announced_cluster::AnnouncedCluster;
use super::announcement_file::AnnouncementFile;
use super::known::{Known, KnownMembers};
use super::source::{self, ConnectOptions, ReachableMember, SourceError};
use crate::error::BackupError;

const HTTP_TIMEOUT: Duration = Duration::from_secs(2);

/// How to connect to the members of etcd.
#[derive(Clone, Debug)]
pub(crate) struct EtcdConnection {
    /// At least one client URL.
    pub endpoints: Vec<String>,
    /// Read for each backup, because certificates are rotated.
    pub tls: Option<TlsFiles>,
    /// For an etcd with authentication, if the client certificate names no user.
    pub user: Option<User>,
    /// A mounted Secret with `username` and `password`. It may change, appear and disappear.
    pub user_folder: Option<PathBuf>,
    /// The name that the members' certificates must be for. Default: the hosts in the URLs.
    pub server_name: Option<String>,
    /// If set, the members that have answered before are tried when no endpoint answers.
    pub known: Option<KnownMembers>,
    /// For a command in the pod of a sidecar: where that names the cluster after a restore.
    pub announcement: Option<AnnouncementFile>,
}

impl EtcdConnection {
    /// The members of a sidecar's cluster. The operator mounts certificates if its clients need them.
    pub fn of_sidecar(config: &SidecarConfig, user: Option<User>) -> Self {
        let [ca_file, chain, key] =
            ["ca.crt", "tls.crt", "tls.key"].map(|name| Path::new(paths::ETCD_TLS).join(name));
        let own = chain.exists().then_some((chain, key));
        Self {
            endpoints: config.endpoints.clone(),
            tls: ca_file.exists().then_some(TlsFiles { ca_file, own }),
            user,
            user_folder: Some(PathBuf::from(paths::ETCD_USER)),
            server_name: config.etcd_server_name.clone(),
            known: None,
            announcement: None,
        }
    }

    /// Finds all members that answer, with the present certificates and password. With `expected`, members of other
    /// clusters are left out.
    pub async fn find(
        &self,
        expected: Option<ClusterId>,
        window: Window,
    ) -> Result<Vec<ReachableMember>, BackupError> {
        let Some(file) = &self.announcement else {
            return Box::pin(self.find_within(expected, window, None)).await;
        };
        let announced = file.read();
        let known = announced.as_ref().map(|cluster| cluster.id);
        match self.find_announced(announced, expected, window).await {
            Ok(found) => Ok(found),
            Err(error) => {
                let restored = file.next(known).await.ok_or(error)?;
                self.find_announced(Some(restored), expected, window).await
            }
        }
    }

    /// After a restore, DNS answers for 30 seconds with the addresses of the old members.
    async fn find_announced(
        &self,
        announced: Option<AnnouncedCluster>,
        expected: Option<ClusterId>,
        window: Window,
    ) -> Result<Vec<ReachableMember>, BackupError> {
        let expected = expected.or(announced.as_ref().map(|cluster| cluster.id));
        let mut members = self.clone();
        members.endpoints.extend(announced.into_iter().flat_map(|cluster| cluster.endpoints));
        Box::pin(members.find_within(expected, window, None)).await
    }

    /// Like [`Self::find`], and waits at most for `others` for the members that are not at the endpoints.
    pub async fn find_within(
        &self,
        expected: Option<ClusterId>,
        window: Window,
        others: Option<Duration>,
    ) -> Result<Vec<ReachableMember>, BackupError> {
        let tls = self.tls.as_ref().map(TlsFiles::read).transpose();
        let tls = tls.map_err(|error| BackupError::new(error.reason(), error))?;
        let (user, server_name) = (self.user()?, self.server_name.as_deref());
        let options =
            ConnectOptions { tls: tls.as_ref(), user: user.as_ref(), server_name, window, others };
        let found = match source::find_members(&self.endpoints, &options, expected).await {
            Err(error @ SourceError::Unreachable(_)) => {
                Box::pin(self.find_known(&options, expected)).await.ok_or(error)?
            }
            found => found?,
        };
        if let Some(known) = &self.known {
            known.remember(&found);
        }
        Ok(found)
    }

    /// The members that still answer at their last addresses, which may belong to another cluster by now.
    async fn find_known(
        &self,
        options: &ConnectOptions<'_>,
        expected: Option<ClusterId>,
    ) -> Option<Vec<ReachableMember>> {
        let Known { cluster, urls } = self.known.as_ref()?.last()?;
        let urls: Vec<_> = urls.into_iter().filter(|url| !self.endpoints.contains(url)).collect();
        source::find_members(&urls, options, expected.or(Some(cluster))).await.ok()
    }

    /// Whether etcd has keys in its v2 store. `None` if no endpoint answers.
    pub async fn has_v2_keys(&self) -> Option<bool> {
        let tls = self.tls.as_ref().map(TlsFiles::read).transpose().ok()?;
        let user = self.user().ok()?;
        let endpoints: Vec<_> = self
            .endpoints
            .iter()
            .map(|url| Endpoint { url: url.clone(), server_name: self.server_name.clone() })
            .collect();
        etcd::find_v2_keys(&endpoints, tls.as_ref(), user.as_ref(), HTTP_TIMEOUT).await
    }

    /// The revision of etcd's users and roles, from its metrics. `None` if no endpoint answers.
    pub async fn auth_revision(&self) -> Option<u64> {
        let tls = self.tls.as_ref().map(TlsFiles::read).transpose().ok()?;
        for url in &self.endpoints {
            let endpoint = Endpoint { url: url.clone(), server_name: self.server_name.clone() };
            if let Some(revision) = etcd::auth_revision(&endpoint, tls.as_ref(), HTTP_TIMEOUT).await
            {
                return Some(revision);
            }
        }
        None
    }

    /// For the commands that have no status.
    pub async fn warn_of_v2_keys(&self) {
        if self.has_v2_keys().await == Some(true) {
            tracing::warn!("{}", api::decisions::recoverability::v2_keys_message());
        }
    }

    /// Reads the user from the folder if none is given.
    pub fn user(&self) -> Result<Option<User>, BackupError> {
        let Some(folder) = self.user_folder.as_ref().filter(|_| self.user.is_none()) else {
            return Ok(self.user.clone());
        };
        // etcd compares the bytes, so even a byte order mark is part of a password.
        let verbatim =
            |file: TextFile| String::from_utf8(file.into_bytes()).map_err(std::io::Error::other);
        let read = |name: &str| match TextFile::read(folder.join(name)).and_then(verbatim) {
            Ok(text) => Ok(Some(text)),
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(error) => {
                let file = folder.join(name);
                Err(BackupError::new("UserUnreadable", format!("{}: {error}", file.display())))
            }
        };
        let both = read("username")?.zip(read("password")?);
        Ok(both.map(|(name, password)| User::new(name, password)))
    }
}

#[derive(Clone, Debug)]
pub(crate) struct TlsFiles {
    pub ca_file: PathBuf,
    /// The client certificate and its key.
    pub own: Option<(PathBuf, PathBuf)>,
}

impl TlsFiles {
    pub fn read(&self) -> Result<Tls, TlsError> {
        let own = self.own.as_ref().map(|(chain, key)| (chain.as_path(), key.as_path()));
        Tls::from_files(&self.ca_file, own)
    }
}
