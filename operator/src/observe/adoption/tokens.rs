//! Whether new members would issue the same tokens as the old ones.
//!
//! A member with JWT logs each login without a random part. A member with simple tokens turns that entry into a valid
//! token, which anyone can guess (`assign` in etcd's `server/auth/simple_token.go`). So the two never serve together.

use etcd::Token;
use kube::Client;

use crate::certificates::token_key::TokenKey;
use crate::observe::old_cluster::obstacle::Obstacle;
use crate::observe::state::ClusterState;

const OR_COPY: &str = "or use spec.adopt.mode: Copy";

enum NewTokens {
    Simple,
    /// The key is unknown if `spec.pod.etcdEnv` configures them.
    Jwt(Option<TokenKey>),
}

/// Logs in at every old member. That writes to its log, so this check comes last.
pub(super) async fn check(client: &Client, current: &ClusterState) -> Result<(), Obstacle> {
    let failed =
        |error| Obstacle::Unavailable(format!("its authentication cannot be checked: {error}"));
    let new = new_tokens(client, current).await?;
    let Some((_, reader)) = &current.etcd.list else { return Ok(()) };
    if !reader.auth_state().await.map_err(failed)?.is_enabled {
        return Ok(());
    }
    let Some(user) = current.certificates.old_members.as_ref().and_then(|it| it.user.as_ref())
    else {
        return Err(format!(
            "its authentication is on, and only a login shows whether it issues simple tokens or JWT: name a Secret \
             with the password of its user root in spec.auth.rootSecret, {OR_COPY}"
        ).into());
    };
    for old in current.etcd.old.iter().filter(|old| old.answer.status.is_ok()) {
        let Some(member) = &old.answer.client else { continue };
        new.matches(&member.token(user).await.map_err(failed)?)?;
    }
    Ok(())
}

async fn new_tokens(client: &Client, current: &ClusterState) -> Result<NewTokens, Obstacle> {
    let spec = &current.cluster.spec;
    if let Some(policy) = spec.etcd.as_ref().and_then(|etcd| etcd.jwt.as_ref()) {
        let key = TokenKey::read(client, &current.name.namespace, policy).await;
        return Ok(NewTokens::Jwt(Some(key?.map_err(Obstacle::Unavailable)?)));
    }
    let mut variables = spec.pod.iter().flat_map(|pod| &pod.etcd_env);
    match variables.find(|it| it.name == "ETCD_AUTH_TOKEN").map(|it| it.value.as_deref()) {
        Some(Some(value)) if value.starts_with("jwt") => Ok(NewTokens::Jwt(None)),
        Some(None) => Err(Obstacle::Unfit(
            "the operator cannot read ETCD_AUTH_TOKEN from valueFrom: use spec.etcd.jwt instead"
                .into(),
        )),
        Some(Some(_)) | None => Ok(NewTokens::Simple),
    }
}

impl NewTokens {
    fn matches(&self, old: &Token) -> Result<(), String> {
        match (self, old) {
            (Self::Jwt(Some(key)), Token::Jwt(token)) if !key.has_signed(token) => Err(format!(
                "it signs its JWT with another key or method than spec.etcd.jwt names, so old and new members would \
                 reject each other's tokens: use the values of its flag --auth-token, {OR_COPY}"
            )),
            (Self::Jwt(_), Token::Jwt(_)) | (Self::Simple, Token::Simple) => Ok(()),
            (Self::Simple, _) => Err(format!(
                "it issues JWT, and for secure logins the new members must do so too: put its signing key into a Secret \
                 and name that in spec.etcd.jwt.keySecret, {OR_COPY}"
            )),
            (Self::Jwt(_), _) => Err(format!(
                "it issues simple tokens, and mixing those with the JWT of new members is not secure: remove \
                 spec.etcd.jwt, {OR_COPY}"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn simple_tokens_and_jwt_never_serve_together() {
        let jwt = Token::Jwt("a.b.c".into());
        assert_eq!(NewTokens::Simple.matches(&Token::Simple), Ok(()));
        assert_eq!(NewTokens::Jwt(None).matches(&jwt), Ok(()));
        for (new, old) in [(NewTokens::Simple, jwt), (NewTokens::Jwt(None), Token::Simple)] {
            assert!(new.matches(&old).unwrap_err().contains("mode: Copy"));
        }
    }
}
