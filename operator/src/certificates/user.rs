//! Certificates that the user makes and renews: `TLS: {static: …}`.
//!
//! The Secrets are read and checked, and never written. No member starts before all problems are solved.

use api::resources::spec::StaticTls;

use crate::certificates::problem::CertificateProblem;
use crate::certificates::secrets::{SecretContent, SecretStore};
use crate::certificates::user_check::{CertificateCheck, UserCertificates, UserSecrets};
use crate::error::Error;
use crate::k8s::is_refused;
use crate::spec::tls::CertificateRole;

pub async fn read(
    wanted: &StaticTls,
    store: &SecretStore<'_>,
    check: &CertificateCheck<'_>,
) -> Result<UserCertificates, Error> {
    let member = wanted.member.clone().unwrap_or_default();
    let names = [
        (CertificateRole::Peer, member.peer_secret.as_ref()),
        (CertificateRole::Server, member.server()),
        (CertificateRole::Operator, wanted.operator_secret.as_ref()),
    ];
    let serves_tls = member.server().is_some();
    let (mut missing, mut without_own) = (None::<CertificateProblem>, None);
    let (mut peer, mut server, mut own) = (None, None, None);
    for (role, name) in names {
        let Some(name) = name else { continue };
        let content = find(name, role, store, &check.cluster.name.namespace).await?;
        match (role, content.map_err(CertificateProblem::missing)) {
            (CertificateRole::Peer, Ok(content)) => peer = Some(content),
            (CertificateRole::Server, Ok(content)) => server = Some(content),
            (CertificateRole::Operator, Ok(content)) => own = Some(content),
            (CertificateRole::Operator, Err(problem)) => without_own = Some(problem.of_operator()),
            (_, Err(problem)) => missing = Some(CertificateProblem::both(missing, problem)),
        }
    }
    Ok(check.run(UserSecrets { peer, server, own, missing, without_own, serves_tls }))
}

async fn find(
    name: &str,
    role: CertificateRole,
    store: &SecretStore<'_>,
    namespace: &str,
) -> Result<Result<SecretContent, String>, Error> {
    Ok(match store.get(name).await {
        Err(error) if is_refused(&error) => Err(error.message()),
        secret => match secret? {
            Some(secret) => SecretContent::find(name, &secret, role),
            None => Err(format!(
                "Secret {name}, which spec.TLS names, is missing: create it in the namespace {namespace}"
            )),
        },
    })
}
