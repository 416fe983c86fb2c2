//! What follows when members use earlier certificates than their Secrets hold: a warning or a problem, and new
//! pods. Pure.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::certificates::problem::CertificateProblem;

/// Which certificate of a Secret was renewed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Renewed {
    /// A CA that the members trust.
    Ca,
    /// The certificate that the members serve.
    Leaf,
}

/// A member that still uses a certificate from before a renewal.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is a finding of its own")]
pub struct OutdatedMember {
    pub name: String,
    pub uid: String,
    pub secret: String,
    pub renewed: Renewed,
    pub until: Option<Timestamp>,
    /// Whether new connections already fail.
    pub has_expired: bool,
    /// Whether it reaches other members only over connections that are already open.
    pub is_isolated: bool,
    /// Whether a new pod is expected to help now.
    pub needs_new_pod: bool,
    /// Whether the kubelet may still be about to deliver the renewed certificate.
    pub is_on_its_way: bool,
}

/// The judgement of the certificates that the members use.
#[derive(Debug, Default)]
pub struct CertificatesInUse {
    /// Members use an expired certificate.
    pub problem: Option<CertificateProblem>,
    /// Members use a certificate that will expire before the one in the Secret.
    pub notice: Option<String>,
    pub outdated_pods: Vec<String>,
}

impl CertificatesInUse {
    /// Reports the certificate that expires first.
    pub fn of(outdated: &[OutdatedMember]) -> Self {
        let Some(first) = outdated.iter().min_by_key(|one| (!one.has_expired, one.until)) else {
            return Self::default();
        };
        let message = message(first, outdated);
        let outdated_pods = pods_to_recreate(outdated);
        if first.has_expired {
            // New pods are the remedy, so members may start.
            let problem = CertificateProblem::unusable(message).of_operator();
            Self { problem: Some(problem), notice: None, outdated_pods }
        } else {
            Self { problem: None, notice: Some(message), outdated_pods }
        }
    }
}

/// A new pod cannot connect to an isolated member. So such a member goes first, and with several, none can.
fn pods_to_recreate(outdated: &[OutdatedMember]) -> Vec<String> {
    let isolated = outdated.iter().filter(|one| one.is_isolated);
    let isolated: BTreeSet<&String> = isolated.map(|one| &one.uid).collect();
    let can_rejoin = |one: &OutdatedMember| isolated.iter().all(|uid| **uid == one.uid);
    let due = outdated.iter().filter(|one| one.needs_new_pod && can_rejoin(one));
    let uids: BTreeSet<String> = due.map(|one| one.uid.clone()).collect();
    uids.into_iter().collect()
}

fn message(first: &OutdatedMember, outdated: &[OutdatedMember]) -> String {
    let kind = |one: &OutdatedMember| (one.renewed, one.has_expired);
    let alike = outdated.iter().filter(|one| kind(one) == kind(first));
    let names: BTreeSet<&str> = alike.map(|one| one.name.as_str()).collect();
    let names = names.into_iter().collect::<Vec<_>>().join(", ");
    let secret = &first.secret;
    let cause = match first.renewed {
        Renewed::Ca => format!("a CA in Secret {secret} was renewed after the creation of {names}"),
        Renewed::Leaf => format!(
            "the renewed certificate in Secret {secret} has not reached {names} (is the Secret immutable, or has \
             it other keys?)"
        ),
    };
    let expiry = first.until.map_or_else(
        || "may expire at any time".to_owned(),
        |until| {
            let verb = if first.has_expired { "expired" } else { "expires" };
            format!("{verb} on {}", until.strftime("%Y-%m-%d at %H:%M UTC"))
        },
    );
    if first.is_on_its_way {
        return format!(
            "the certificate in use {expiry}, and the renewed one in Secret {secret} has not reached {names} yet; \
             wait about two minutes for the kubelet, and do not delete any pod"
        );
    }
    let remedy = if first.has_expired {
        "follow docs/rare.md#members-use-an-expired-certificate"
    } else {
        "the operator recreates these pods one at a time while the cluster is healthy"
    };
    format!("the certificate in use {expiry}, because {cause}: {remedy}")
}
