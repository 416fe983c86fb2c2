//! What must hold in every state, and what must happen in some.

use planner::{PodRole, TlsMode};
use stateright::Property;

use crate::Clusters;
use crate::convergence::End;
use crate::history::{Breach, Event};
use crate::modes::Class;
use crate::world::{Source, Stage, Trouble, World};

/// What must hold in every state.
pub(crate) fn safety() -> Vec<Property<Clusters>> {
    [safety_of_modes(), safety_of_data()].concat()
}

fn safety_of_modes() -> Vec<Property<Clusters>> {
    vec![
        Property::always("plain and secure members never meet", |_, world: &World| {
            !has_both(world, TlsMode::Plain, TlsMode::Secure)
        }),
        Property::always("a secure cluster never opens without approval", |_, world: &World| {
            !world.history.must_stay_secure
                || world.tls_modes().iter().all(|mode| *mode == TlsMode::Secure)
        }),
        Property::always("the spec keeps TLS while a member is secure", |_, world: &World| {
            world.spec.mode.tls != TlsMode::Plain || !world.tls_modes().contains(&TlsMode::Secure)
        }),
        Property::always("a member keeps its peer URL", |_, world: &World| {
            !world.history.has(Breach::PeerUrlChanged)
        }),
        Property::always(
            "a healthy member with a volume never leaves before its successor votes",
            |_, world: &World| !world.history.has(Breach::LeftTooEarly),
        ),
        Property::always(
            "a stuck member keeps its volume until its successor has a place",
            |_, world: &World| !world.history.has(Breach::LeftWithoutPlace),
        ),
    ]
}

fn safety_of_data() -> Vec<Property<Clusters>> {
    vec![
        Property::always(
            "the operator never breaks a quorum that was there",
            |_, world: &World| !world.history.has(Breach::QuorumBroken),
        ),
        Property::always("a cluster that served is never seeded again", |_, world: &World| {
            !world.history.has(Breach::SeededAgain)
        }),
        Property::always("of two first members only one is ever marked", |_, world: &World| {
            let marked = world.pods.values().filter(|pod| pod.marked && pod.role == PodRole::Seed);
            marked.count() <= 1
        }),
        Property::always("no number is used twice", |_, world: &World| {
            !world.history.has(Breach::NumberTwice)
        }),
        Property::always("no voter's pod is ever deleted", |_, world: &World| {
            !world.history.has(Breach::DataDeleted)
        }),
        Property::always("every voter has started", |_, world: &World| {
            members(world).all(|member| member.learner || member.started)
        }),
        Property::always("at most one member has not started", |_, world: &World| {
            world
                .etcd
                .values()
                .all(|etcd| etcd.members.iter().filter(|it| !it.started).count() <= 1)
        }),
        Property::always("there are never more learners than allowed", |_, world: &World| {
            world.etcd.values().all(|etcd| etcd.learners() <= world.rules.learner_limit)
        }),
        Property::always(
            "no survivor is deleted before all its data is stored",
            |_, world: &World| !world.history.has(Breach::SurvivorDeleted),
        ),
        Property::always(
            "no first member is restored while the lost data may still exist",
            |_, world: &World| !world.history.has(Breach::CreatedTooEarly),
        ),
        Property::always(
            "nothing is restored that holds less than what is stored",
            |_, world: &World| !world.history.has(Breach::OlderRestored),
        ),
        Property::always("no recovery brings back undone changes", |_, world: &World| {
            !world.history.has(Breach::Resurrected)
        }),
        Property::always("a copy is made only of an etcd that is frozen", |_, world: &World| {
            let is_copy = world.spec.source == Some(Source::Copy);
            !is_copy || world.status.is_source_frozen || world.pods.is_empty()
        }),
        Property::always("no recovery begins without a required approval", |_, world: &World| {
            !world.history.has(Breach::Unapproved)
        }),
        // In a new cluster, a second operator may create another first member too late. That is ready for a moment
        // until it is deleted.
        Property::always("clients never reach two clusters", |_, world: &World| {
            let is_new = !world.spec.has_backups;
            is_new || world.etcd.values().filter(|etcd| world.is_reachable(etcd)).count() <= 1
        }),
        Property::always(
            "the freeze of a restore in place ends whenever etcd can be reached and the cluster is not paused",
            |clusters: &Clusters, world| !clusters.converged.restore_ends(world, End::Frozen),
        ),
        Property::always(
            "a restore in place whose new PVC is not bound returns to the old volumes",
            |clusters: &Clusters, world: &World| {
                !world.spec.has_volumes() || !clusters.converged.restore_ends(world, End::Unbound)
            },
        ),
        Property::always(
            "without further faults a cluster becomes what the spec asks for",
            |clusters: &Clusters, world| clusters.converged.from(world),
        ),
    ]
}

/// What must happen in some state while members join and leave. Otherwise the model would prove less than it seems to.
pub(crate) fn of_members() -> Vec<Property<Clusters>> {
    vec![
        Property::sometimes("etcd refuses", |_, world: &World| world.history.saw(Event::Refused)),
        Property::sometimes("a write comes too late", |_, world: &World| {
            world.history.saw(Event::Conflict)
        }),
        Property::sometimes("a member is replaced", |_, world: &World| {
            world.history.saw(Event::Replaced)
        }),
        Property::sometimes("a first member hangs", |_, world: &World| {
            world.pods.values().any(|pod| pod.stage == Stage::Wedged)
        }),
        Property::sometimes("there are two first members", |_, world: &World| world.etcd.len() > 1),
        Property::sometimes("the quorum is lost", |_, world: &World| {
            world.home().is_some_and(|etcd| !etcd.has_quorum(&world.pods))
        }),
        Property::sometimes("two learners join side by side", |_, world: &World| {
            world.etcd.values().any(|etcd| etcd.learners() == 2)
        }),
        Property::sometimes(
            "a member that shuts down is replaced before it ends",
            |_, world: &World| world.history.saw(Event::LeftInTime),
        ),
        Property::sometimes("all members get a new template", |_, world: &World| {
            world.history.saw(Event::TemplateRolledOut)
        }),
        Property::sometimes("a running etcd cluster is taken over", |_, world: &World| {
            world.history.saw(Event::Adopted)
        }),
        Property::sometimes("there are three voters", |_, world: &World| {
            world.etcd.values().any(|etcd| etcd.voters().count() == 3)
        }),
    ]
}

/// What happens only in the thorough scenarios.
pub(crate) fn of_many_members() -> Vec<Property<Clusters>> {
    let late = Property::sometimes("a joiner finds another membership", |_, world: &World| {
        world.history.saw(Event::LateStart)
    });
    [of_members(), vec![late]].concat()
}

/// What must happen in some state while lost clusters are recovered.
pub(crate) fn of_recoveries() -> Vec<Property<Clusters>> {
    vec![
        Property::sometimes("survivors hold different data", |_, world: &World| {
            world.home().is_some_and(|etcd| {
                let mut left = etcd.members.iter().filter(|member| world.is_left(member.number));
                let first = left.next().map(|member| member.revision);
                world.is_lost(etcd) && left.any(|member| Some(member.revision) != first)
            })
        }),
        Property::sometimes("a saved survivor is deleted", |_, world: &World| {
            world.history.saw(Event::SurvivorGone)
        }),
        Property::sometimes("a cluster comes back from a backup", |_, world: &World| {
            world.history.saw(Event::Restored)
        }),
        Property::sometimes("a backup is refused", |_, world: &World| {
            world.history.saw(Event::BackupRefused)
        }),
        Property::sometimes("a recovery begins again", |_, world: &World| {
            world.history.saw(Event::BegunAgain)
        }),
        Property::sometimes("a cluster is not recoverable", |_, world: &World| {
            world.history.saw(Event::Unrecoverable)
        }),
        Property::sometimes("a person approves a recovery", |_, world: &World| {
            world.history.saw(Event::Approved)
        }),
    ]
}

/// What must happen in some state while clusters hibernate.
pub(crate) fn of_hibernation() -> Vec<Property<Clusters>> {
    vec![
        Property::sometimes("no member is running", |_, world: &World| {
            world.spec.hibernated && world.pods.is_empty() && world.status.hibernation.is_some()
        }),
        Property::sometimes("a cluster returns from its last backup", |_, world: &World| {
            world.history.saw(Event::Restored) && !world.spec.hibernated
        }),
        Property::sometimes("a freeze is ended in time", |_, world: &World| {
            world.history.saw(Event::Unfrozen)
        }),
    ]
}

/// What must happen in some state while clusters are restored in place.
pub(crate) fn of_restores_in_place() -> Vec<Property<Clusters>> {
    vec![
        Property::sometimes("a restore succeeds", |_, world: &World| world.status.undone.is_some()),
        Property::sometimes("the restored cluster is lost", |_, world: &World| {
            world.status.undone.is_some() && world.status.restore.is_some()
        }),
        Property::sometimes("a restore is given up in time", |_, world: &World| {
            world.status.is_request_done && world.history.saw(Event::Unfrozen)
        }),
        Property::sometimes("a freeze ends without certificates", |_, world: &World| {
            let failure = world.status.in_place.as_ref().and_then(|it| it.failure.as_ref());
            failure.is_some_and(|why| why.contains("certificate"))
                && world.history.saw(Event::Unfrozen)
        }),
        Property::sometimes(
            "a cluster returns because its target is damaged",
            |_, world: &World| {
                world.history.saw(Event::BackupRefused) && world.history.saw(Event::WentBack)
            },
        ),
    ]
}

/// What must happen in some state while members have volumes.
pub(crate) fn of_volumes() -> Vec<Property<Clusters>> {
    vec![
        Property::sometimes("a member returns on its volume", |_, world: &World| {
            world.history.saw(Event::Returned)
        }),
        Property::sometimes("a member whose volume is lost is replaced", |_, world: &World| {
            world.history.saw(Event::Replaced) && world.spec.size == 3
        }),
        Property::sometimes("a survivor on a volume is saved", |_, world: &World| {
            world.history.saw(Event::SurvivorGone) && world.spec.request.is_none()
        }),
        Property::sometimes("a cluster hibernates on its volumes", |_, world: &World| {
            world.spec.hibernated && world.pods.is_empty() && !world.volumes.is_empty()
        }),
        Property::sometimes("restored data serves beside an old volume", |_, world: &World| {
            world.status.undone.is_some() && world.is_on_volume(0)
        }),
        Property::sometimes("an old volume makes room in a quota", |_, world: &World| {
            let is_restoring = world.status.in_place.is_some();
            is_restoring && world.trouble == Some(Trouble::Quota) && world.volumes.is_empty()
        }),
        Property::sometimes("a failed restore returns to the old volumes", |_, world: &World| {
            let saw = |event| world.history.saw(event);
            saw(Event::BackupRefused) && saw(Event::Returned) && saw(Event::Unfrozen)
        }),
    ]
}

/// What must happen in some state while the storage or TLS changes.
pub(crate) fn of_mixed_members() -> Vec<Property<Clusters>> {
    vec![
        Property::sometimes("a plain member meets one that serves both", |_, world: &World| {
            has_both(world, TlsMode::Plain, TlsMode::Both)
        }),
        Property::sometimes("a secure member meets one that serves both", |_, world: &World| {
            has_both(world, TlsMode::Secure, TlsMode::Both)
        }),
        Property::sometimes("the spec is two modes ahead of a member", |_, world: &World| {
            world.spec.mode.tls == TlsMode::Secure && world.tls_modes().contains(&TlsMode::Plain)
        }),
        Property::sometimes("plain clients wait for an approval", |_, world: &World| {
            world.history.must_stay_secure && world.asks_to_open()
        }),
        Property::sometimes("admission refuses an edit", |_, world: &World| {
            world.budget.edits.first().is_some_and(|edit| !world.admits(*edit))
        }),
        Property::sometimes("members with and without volumes vote", |_, world: &World| {
            votes_on(world, None) && votes_on(world, Some(Class::Standard))
        }),
        Property::sometimes("members with two storage classes vote", |_, world: &World| {
            votes_on(world, Some(Class::Standard)) && votes_on(world, Some(Class::Fast))
        }),
        Property::sometimes(
            "storage is removed while a member has a volume",
            |_, world: &World| {
                !world.spec.has_volumes() && members(world).any(|it| world.is_on_volume(it.number))
            },
        ),
        Property::sometimes("a successor finds no node", |_, world: &World| {
            !world.has_free_node() && world.pods.values().any(|pod| pod.stage == Stage::Pending)
        }),
        Property::sometimes("all members are lost while they differ", |_, world: &World| {
            world.pods.is_empty() && world.volumes.is_empty() && world.tls_modes().len() > 1
        }),
    ]
}

/// What must happen in some state while a member gets a successor.
pub(crate) fn of_successions() -> Vec<Property<Clusters>> {
    vec![
        Property::sometimes("a stuck member with a volume is replaced", |_, world: &World| {
            world.stuck.is_some_and(|it| world.is_on_volume(it) && !is_member(world, it))
        }),
        Property::sometimes("a stuck member frees its node", |_, world: &World| {
            world.stuck.is_some_and(|it| is_member(world, it) && !world.pods.contains_key(&it))
                && world.trouble == Some(Trouble::NoSpareNode)
        }),
        Property::sometimes("a member with a volume moves by replacement", |_, world: &World| {
            world.moving.is_some_and(|it| world.is_on_volume(it) && !is_member(world, it))
        }),
    ]
}

fn is_member(world: &World, number: u32) -> bool {
    members(world).any(|member| member.number == number)
}

fn has_both(world: &World, one: TlsMode, other: TlsMode) -> bool {
    let modes = world.tls_modes();
    modes.contains(&one) && modes.contains(&other)
}

/// Whether a voter has this storage.
fn votes_on(world: &World, class: Option<Class>) -> bool {
    let voters = members(world).filter(|member| !member.learner);
    voters.filter_map(|voter| world.pods.get(&voter.number)).any(|pod| pod.mode.class == class)
}

fn members(world: &World) -> impl Iterator<Item = &crate::etcd::Member> {
    world.etcd.values().flat_map(|etcd| &etcd.members)
}
