//! TLS for calls to other members. The files are read for each poll, because a joiner may wait longer than a
//! certificate is valid.

use std::{path::PathBuf, sync::Arc};

use rustls::pki_types::ServerName;
use tokio_rustls::TlsConnector;

use crate::certificates;

#[derive(Debug, Clone)]
pub(crate) struct PeerTls {
    pub authorities: PathBuf,
    pub chain: PathBuf,
    pub key: PathBuf,
    /// The host of this member. Every member's certificate is valid for the names of all members.
    pub server_name: ServerName<'static>,
}

/// Connects only to servers with a certificate of a member.
#[derive(Clone)]
pub(crate) struct Connector {
    pub connector: TlsConnector,
    pub server_name: ServerName<'static>,
}

impl PeerTls {
    pub(crate) fn read(&self) -> Result<Connector, String> {
        let config = certificates::config(&self.authorities, &self.chain, &self.key)?;
        let connector = TlsConnector::from(Arc::new(config));
        Ok(Connector { connector, server_name: self.server_name.clone() })
    }
}
