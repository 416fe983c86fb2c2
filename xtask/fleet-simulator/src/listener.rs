//! Accepts connections for all pods or Services, with the certificates that the operator has issued.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use anyhow::{Context, Result};
use hyper_util::rt::TokioIo;
use k8s_openapi::api::core::v1::Secret;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{RootCertStore, ServerConfig};
use tokio::net::{TcpSocket, TcpStream};
use tokio_rustls::{TlsAcceptor, server::TlsStream};

use crate::world::{World, call};

const BACKLOG: u32 = 4096;

/// A connection to a pod or a Service of a cluster.
pub(crate) struct Connection {
    pub world: Arc<World>,
    pub uid: String,
    pub ip: IpAddr,
    pub stream: TcpStream,
}

/// Closes connections to an address that nothing has.
pub(crate) async fn serve<F>(
    world: &Arc<World>,
    port: u16,
    serve: fn(Connection) -> F,
) -> Result<()>
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    let socket = TcpSocket::new_v4()?;
    socket.bind((Ipv4Addr::UNSPECIFIED, port).into())?;
    let listener = socket.listen(BACKLOG)?;
    loop {
        let (stream, _) = listener.accept().await?;
        let ip = stream.local_addr()?.ip();
        stream.set_nodelay(true)?;
        if let Some(uid) = world.state().addresses.get(&ip).cloned() {
            // The operator ends connections without notice, so their errors mean nothing.
            drop(tokio::spawn(serve(Connection { world: Arc::clone(world), uid, ip, stream })));
        }
    }
}

impl Connection {
    /// Mutual TLS. `secret` names the Secret of a cluster.
    pub(crate) async fn accept(
        self,
        secret: fn(&str) -> String,
        protocol: &[u8],
    ) -> Result<TokioIo<TlsStream<TcpStream>>> {
        let Self { world, uid, stream, .. } = self;
        let known = world.state().clusters.get(&uid).map(|it| {
            (it.namespace.clone(), secret(&it.name), it.tls.get(&secret(&it.name)).cloned())
        });
        let (namespace, name, known) = known.context("no such cluster")?;
        let tls = if let Some(known) = known {
            known
        } else {
            let secrets = world.api::<Secret>(&namespace);
            let tls = Arc::new(config(
                &call(|| secrets.get(&name)).await?.context("no Secret")?,
                protocol,
            )?);
            if let Some(cluster) = world.state().clusters.get_mut(&uid) {
                cluster.tls.insert(name, Arc::clone(&tls));
            }
            tls
        };
        Ok(TokioIo::new(TlsAcceptor::from(tls).accept(stream).await?))
    }
}

fn config(secret: &Secret, protocol: &[u8]) -> Result<ServerConfig> {
    let file =
        |name: &str| secret.data.as_ref().and_then(|it| it.get(name)).context("a file is missing");
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(&file("ca.crt")?.0).flatten());
    let chain = CertificateDer::pem_slice_iter(&file("tls.crt")?.0).flatten().collect();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let clients = WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone());
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(clients.build()?)
        .with_single_cert(chain, PrivateKeyDer::from_pem_slice(&file("tls.key")?.0)?)?;
    config.alpn_protocols = vec![protocol.to_vec()];
    Ok(config)
}
