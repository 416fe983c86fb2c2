//! Certificates of members, clients and the operator, and the operator's user in etcd.
//!
//! ```text
//! spec.TLS.auto   ──> issued ──┐
//!                              ├──> TlsSettings         for the pods
//! spec.TLS.static ──> user   ──┤──> EtcdConnections     for calls to members
//! spec.auth       ─────────────┘──> CertificateProblem  for the conditions TLSReady and AuthReady
//! ```
//!
//! With `auto` the operator makes two CAs for each cluster, and renews the certificates that they sign. With
//! `static` it checks the user's Secrets, and starts no member while they cannot be used. Members read renewed
//! certificates without a restart, but not new CAs. So [`in_use`] also judges what they have loaded ([`renewed_cas`])
//! and what they serve ([`served`]).
//!
//! [`cache::ensure`] does all this for one cluster, and writes the Secret with which applications connect
//! ([`connection`]). Backup sidecars have certificates of their own, see [`sidecar_secrets`]. Only [`secrets`] calls the
//! Kubernetes API for Secrets.

pub mod ca_secrets;
pub mod cache;
pub mod check;
pub mod client_renewal;
pub mod connection;
pub mod connections;
pub mod gateway;
pub mod handshake;
pub mod in_use;
pub mod issued;
pub mod load;
pub mod logins;
pub mod member_trust;
pub mod problem;
pub mod renewed_cas;
pub mod root_user;
pub mod secrets;
pub mod served;
pub mod sidecar_secrets;
#[cfg(test)]
pub(crate) mod tests;
pub mod token_key;
pub mod user;
pub mod user_check;
pub mod x509;
