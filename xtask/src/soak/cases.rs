//! The table of cases: what happens to a cluster, and which programs may be killed in the recovery.
//!
//! To add a case, write a line in [`CASES`] and a function in [`super::steps`]. The function calls
//! [`Environment::arm_kill`](super::environment::Environment::arm_kill) before the recovery begins, and returns
//! the cluster that has to be ready at the end.

use std::time::Duration;

use ::tests::scenario::OldEtcd;
use anyhow::Result;
use fault::Program;
use futures::future::LocalBoxFuture;
use serde_json::json;

use super::environment::{Environment, Outcome};
use super::kill::Kill;
use super::{moving, steps};

pub(super) struct Case {
    pub(super) name: &'static str,
    /// What happens, for `--list`.
    pub(super) what: &'static str,
    /// How long it takes without a kill, on two busy cores.
    pub(super) expected: Duration,
    /// The kills, each in a round of its own.
    pub(super) kills: fn() -> Vec<Kill>,
    /// Runs the case and compares the keys.
    pub(super) run: for<'a> fn(&'a Environment<'a>) -> LocalBoxFuture<'a, Result<Outcome>>,
}

pub(super) const CASES: [Case; 22] = [
    Case {
        name: "all-lost",
        what: "three members and all their data are gone: the newest backup is restored",
        expected: Duration::from_mins(1),
        kills: || kills(&[&FIRST, &JOIN], &[]),
        run: |env| Box::pin(steps::all_lost(env)),
    },
    Case {
        name: "one-left",
        what: "two of three are gone: the data of the third is saved and restored",
        expected: Duration::from_secs(70),
        kills: || {
            let changes = [
                "after-record-saving",
                "after-order-snapshot",
                "after-delete-pod",
                "after-create-restored",
            ];
            [kills(&[&SAVE, &FIRST, &JOIN], &STORE), operator_upgrades(&changes)].concat()
        },
        run: |env| Box::pin(steps::some_left(env, 3, 1)),
    },
    Case {
        name: "two-left",
        what: "three of five are gone: the newer data of the two is saved and restored",
        expected: Duration::from_secs(90),
        kills: || kills(&[&SAVE, &FIRST, &JOIN], &STORE),
        run: |env| Box::pin(steps::some_left(env, 5, 2)),
    },
    Case {
        name: "damaged",
        what: "all is gone and the newest backup is damaged: the one before it is restored",
        expected: Duration::from_mins(1),
        kills: || kills(&[&FIRST, &["delete-pod"]], &[]),
        run: |env| Box::pin(steps::damaged(env)),
    },
    Case {
        name: "by-name",
        what: "a deleted cluster is restored by spec.restore, under its own name",
        expected: Duration::from_secs(70),
        kills: || {
            let changes = operator_upgrades(&[
                "after-reader",
                "after-record-restoring",
                "after-create-restored",
            ]);
            [kills(&[&FIRST, &JOIN], &[]), of(Program::Operator, &READER), changes].concat()
        },
        run: |env| Box::pin(steps::by_name(env, false)),
    },
    Case {
        name: "deleted",
        what: "the same with the kill during the final backup of the deleted cluster",
        expected: Duration::from_secs(90),
        kills: || [of(Program::Sidecar, &STORE), operator_upgrades(&["before-data"])].concat(),
        run: |env| Box::pin(steps::by_name(env, true)),
    },
    Case {
        name: "at-rest",
        what: "a cluster with TLS gets another operator, and no member is restarted",
        expected: Duration::from_mins(1),
        kills: || operator_upgrades(&["after-report"]),
        run: |env| Box::pin(steps::at_rest(env)),
    },
    Case {
        name: "log-all-lost",
        what: "all members are gone: backup and change log are restored",
        expected: Duration::from_secs(90),
        kills: || [log_kills(), of(Program::RestoreInit, &[MID_BUILD])].concat(),
        run: |env| Box::pin(steps::logged(env, 0)),
    },
    Case {
        name: "log-one-left",
        what: "two of three are gone, and there is a change log",
        expected: Duration::from_secs(90),
        kills: log_kills,
        run: |env| Box::pin(steps::logged(env, 1)),
    },
    Case {
        name: "protected",
        what: "encryption, drills and a repair by the copy; then all members and the first store are gone",
        expected: Duration::from_mins(3),
        kills: || {
            let restore_init = of(Program::RestoreInit, &["downloading", MID_BUILD]);
            [
                vec![Kill::None],
                of(Program::Operator, &DRILL),
                of(Program::Sidecar, &SECOND_STORE),
                restore_init,
            ]
            .concat()
        },
        run: |env| Box::pin(steps::protected(env)),
    },
    Case {
        name: "other-name",
        what: "another cluster is restored from a backup of one that runs on",
        expected: Duration::from_mins(1),
        kills: || [kills(&[&FIRST], &[]), of(Program::Operator, &READER)].concat(),
        run: |env| Box::pin(steps::other_name(env)),
    },
    Case {
        name: "upgrade",
        what: "an idle cluster goes from 3.5 by 3.6 to 3.7 without a pause",
        expected: Duration::from_secs(90),
        kills: upgrade_kills,
        run: |env| Box::pin(steps::upgraded(env, false)),
    },
    Case {
        name: "upgrade-on-volumes",
        what: "the same with members on volumes",
        expected: Duration::from_secs(90),
        kills: upgrade_kills,
        run: |env| Box::pin(steps::upgraded(env, true)),
    },
    Case {
        name: "other-pods",
        what: "members on volumes get pods in which they do not start, and then others",
        expected: Duration::from_secs(90),
        kills: || {
            let steps = before_and_after(&["renew-pod", "return-member", "give-up-pods"]);
            let all = std::iter::once(Kill::None).chain(steps);
            let changes = operator_upgrades(&["after-renew-pod", "after-give-up-pods"]);
            all.chain(of(Program::Operator, &["pod-gone"])).chain(changes).collect()
        },
        run: |env| Box::pin(steps::other_pods(env)),
    },
    Case {
        name: "adopted",
        what: "a running etcd is taken over while a client writes",
        expected: Duration::from_secs(90),
        kills: || {
            // No old member runs after the last step.
            let last = before_and_after(&["finish-adoption"]).collect();
            [operator_kills(&ADOPT), with_a_member(&ADOPT), last].concat()
        },
        run: |env| Box::pin(moving::plain(env, |old| old.endpoints(1))),
    },
    Case {
        name: "adopted-with-tls",
        what: "the same with TLS and authentication",
        expected: Duration::from_secs(90),
        kills: || with_a_member(&ADOPT),
        run: |env| Box::pin(moving::secured(env, |old| old.endpoints(1))),
    },
    Case {
        name: "copied",
        what: "a running etcd is frozen and copied while a client writes",
        expected: Duration::from_mins(1),
        kills: || {
            let reader = of(Program::Operator, &["before-reader", "after-reader", "reader-gone"]);
            [operator_kills(&COPY), with_a_member(&COPY), reader].concat()
        },
        run: |env| Box::pin(moving::plain(env, OldEtcd::copy)),
    },
    Case {
        name: "copied-with-tls",
        what: "the same with TLS and authentication",
        expected: Duration::from_mins(1),
        kills: || with_a_member(&COPY),
        run: |env| Box::pin(moving::secured(env, OldEtcd::copy)),
    },
    Case {
        name: "hibernated",
        what: "members without volumes end, and return from their last backup and the change log",
        expected: Duration::from_secs(70),
        kills: || {
            operator_kills(&["record-hibernation", "freeze", "delete-pod", "record-restoring"])
        },
        run: |env| {
            Box::pin(moving::hibernated(env, json!({"size": 3, "backup": {"changeLog": {}}})))
        },
    },
    Case {
        name: "hibernated-on-volumes",
        what: "members end, and return on their volumes",
        expected: Duration::from_secs(70),
        kills: || operator_kills(&["record-hibernation", "renew-pod", "return-member"]),
        run: |env| {
            Box::pin(moving::hibernated(env, json!({"size": 3, "storage": steps::storage()})))
        },
    },
    Case {
        name: "in-place",
        what: "a cluster is rolled back by an EtcdRestore, and a second one undoes that",
        expected: Duration::from_mins(2),
        kills: || {
            let (sidecar, init) = (
                of(Program::Sidecar, &STORE),
                of(Program::RestoreInit, &["downloading", MID_BUILD]),
            );
            [operator_kills(&[&STOP[..], &FIRST].concat()), sidecar, init].concat()
        },
        run: |env| Box::pin(moving::in_place(env, json!({"size": 3, "backup": {"changeLog": {}}}))),
    },
    Case {
        name: "in-place-on-volumes",
        what: "the same with members on volumes",
        expected: Duration::from_mins(2),
        kills: || {
            [
                operator_kills(&["delete-pod", "record-restoring"]),
                of(Program::Operator, &["pod-gone"]),
            ]
            .concat()
        },
        run: |env| {
            let spec = json!({"size": 3, "storage": steps::storage(), "backup": {"changeLog": {}}});
            Box::pin(moving::in_place(env, spec))
        },
    },
];

/// The operator's steps until the members of a restore in place have stopped.
const STOP: [&str; 5] =
    ["record-in-place", "record-hibernation", "freeze", "order-backup", "delete-pod"];
/// The operator's steps until the first member of a recovery serves.
const FIRST: [&str; 4] = ["record-restoring", "create-restored", "mark-served", "finish-restore"];
/// The operator's steps for each further member.
const JOIN: [&str; 3] = ["create-joiner", "add-learner", "promote"];
/// The operator's steps that save a survivor's data.
const SAVE: [&str; 3] = ["record-saving", "order-snapshot", "delete-pod"];
/// The sidecar's fault points while it stores a survivor's data. (`after-parts` needs a larger backup.)
const STORE: [&str; 5] =
    ["after-attempt", "mid-upload", "before-data", "after-data", "after-manifest"];
/// The operator's fault points around a drill.
const DRILL: [&str; 4] = ["before-drill", "after-drill", "after-drill-verdict", "before-end-drill"];
/// The sidecar's fault points while it copies and repairs.
const SECOND_STORE: [&str; 6] = [
    "mid-copy",
    "copy-before-read-back",
    "copy-after-data",
    "copy-after-manifest",
    "copy-after-piece",
    "mid-repair",
];
/// The fault point of restore-init that only a restore with a change log passes.
const MID_BUILD: &str = "mid-build";
/// The operator's steps of an upgrade.
const UPGRADE: [&str; 8] = [
    "record-upgrade",
    "try-image",
    "order-backup",
    "set-image",
    "settle-image",
    "move-leader",
    "finish-upgrade",
    "end-trial",
];
/// The operator's steps of an adoption while old members run.
const ADOPT: [&str; 6] = [
    "record-adoption",
    "create-joiner",
    "add-learner",
    "promote",
    "move-leader",
    "remove-old-member",
];
/// The operator's steps of a copy.
const COPY: [&str; 3] = ["freeze-source", "record-restoring", "finish-restore"];
/// The operator's fault points between its steps, which every case passes.
const ALWAYS: [&str; 5] =
    ["reserved", "before-admit", "after-admit", "before-report", "after-report"];
/// The operator's fault points for the restore server.
const READER: [&str; 9] = [
    "before-reader",
    "reader-secrets",
    "reader-config",
    "reader-service",
    "after-reader",
    "reader-pod-gone",
    "reader-service-gone",
    "reader-secret-gone",
    "reader-gone",
];

fn of(program: Program, points: &[&str]) -> Vec<Kill> {
    points.iter().map(|point| Kill::At(program, (*point).to_owned())).collect()
}

/// Kills of the operator before and after each of these steps.
fn before_and_after(steps: &[&str]) -> impl Iterator<Item = Kill> {
    let before_and_after = |step: &&str| [format!("before-{step}"), format!("after-{step}")];
    let points: Vec<String> = steps.iter().flat_map(before_and_after).collect();
    points.into_iter().map(|point| Kill::At(Program::Operator, point))
}

/// No kill, and the operator before and after each of these steps.
fn operator_kills(steps: &[&str]) -> Vec<Kill> {
    std::iter::once(Kill::None).chain(before_and_after(steps)).collect()
}

/// Kills of the operator after each of these steps, together with an old member and with a new one.
fn with_a_member(steps: &[&str]) -> Vec<Kill> {
    let points = steps.iter().map(|step| format!("after-{step}"));
    points.flat_map(|point| [Kill::OldMember(point.clone()), Kill::NewMember(point)]).collect()
}

/// Upgrades of the operator from the previous release, at each of these points.
fn operator_upgrades(points: &[&str]) -> Vec<Kill> {
    points.iter().map(|point| Kill::FromPreviousRelease((*point).to_owned())).collect()
}

/// The kills of an upgrade, which restores nothing.
fn upgrade_kills() -> Vec<Kill> {
    let stages =
        ["after-try-image", "after-order-backup", "after-set-image", "before-finish-upgrade"];
    [operator_kills(&UPGRADE), operator_upgrades(&stages)].concat()
}

/// The kills while a change log is written and restored.
fn log_kills() -> Vec<Kill> {
    let sidecar = of(Program::Sidecar, &["after-piece", "mid-merge"]);
    [operator_kills(&["record-restoring"]), sidecar].concat()
}

/// The kills of a recovery: none, the operator before, after and between these steps, the sidecar, restore-init
/// at each of its fault points, the node.
fn kills(steps: &[&[&str]], sidecar: &[&str]) -> Vec<Kill> {
    let steps = steps.iter().flat_map(|steps| before_and_after(steps));
    let points = Program::RestoreInit.points().into_iter().filter(|point| point != MID_BUILD);
    let restore_init = points.map(|point| Kill::At(Program::RestoreInit, point));
    let mut all = vec![Kill::None];
    all.extend(steps);
    all.extend(of(Program::Operator, &ALWAYS));
    all.extend(of(Program::Sidecar, sidecar));
    all.extend(restore_init);
    all.push(Kill::Node);
    all
}
