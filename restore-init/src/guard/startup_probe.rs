//! The startup probe of a member: fails while etcd is a learner.
//!
//! In etcd 3.5.11 to 3.5.18 `/readyz` succeeds for learners, although they serve no clients. With this probe the
//! pod of such a member becomes ready only when the member has a vote. The metric `etcd_server_is_learner` cannot
//! be used: it is 0 on a learner that got its data by a snapshot.

use anyhow::{Context, ensure};
use api::names::ports;
use tokio::net::lookup_host;

use super::args::CertificateArgs;
use super::tls::PeerTls;
use super::{config, peers};

#[derive(Debug, clap::Args)]
pub(crate) struct StartupProbeArgs {
    /// The peer URL that this member announces to the others
    #[arg(long, value_name = "URL")]
    pub peer_url: String,

    /// The address at which this member's etcd listens for the others
    #[arg(long, value_name = "HOST:PORT", default_value_t = format!("localhost:{}", ports::PEER))]
    pub ask: String,

    #[command(flatten)]
    pub certificates: CertificateArgs,
}

/// Fails if the member is a learner, or does not answer.
pub(crate) async fn run(args: &StartupProbeArgs) -> anyhow::Result<()> {
    let tls = config::tls(&args.peer_url, &args.certificates)?;
    let tls = tls.filter(|_| config::is_secure(&args.peer_url));
    let tls = tls.as_ref().map(PeerTls::read).transpose().map_err(anyhow::Error::msg)?;
    let mut failure = None;
    for address in lookup_host(&args.ask).await? {
        match peers::members(address, tls.as_ref()).await {
            Ok(members) => return has_a_vote(&members, &args.peer_url),
            Err(error) => failure = Some(error),
        }
    }
    Err(failure.map_or_else(|| anyhow::anyhow!("{} has no address", args.ask), Into::into))
}

fn has_a_vote(members: &[peers::Member], peer_url: &str) -> anyhow::Result<()> {
    let own = members.iter().find(|member| member.has_url(peer_url));
    let own = own.context("this member is not listed yet")?;
    // A new member lists itself from its flags, as a voter, until it has the log. Its client URLs come later in that.
    ensure!(!own.client_urls.is_empty(), "this member has not joined yet");
    ensure!(!own.is_learner, "this member is a learner and serves no clients yet");
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_member_that_knows_itself_only_from_its_flags_has_no_vote_yet() {
        let has = |client_urls: &[&str], is_learner: bool| {
            let own = json!({"id": 7, "name": "b", "peerURLs": ["http://b:2380"], "clientURLs": client_urls,
                "isLearner": is_learner});
            has_a_vote(&[serde_json::from_value(own).unwrap()], "http://b:2380").is_ok()
        };
        assert!(has(&["http://b:2379"], false));
        assert!(!has(&["http://b:2379"], true) && !has(&[], false));
    }
}
