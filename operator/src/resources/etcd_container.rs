//! The containers of a member's pod: the init container `guard` and etcd.

use api::init_protocol::data_owner::DataOwner;
use api::names::{annotations, objects, ports};
use k8s_openapi::api::core::v1::{
    Container, ContainerPort, EnvVar, ExecAction, HTTPGetAction, Probe, VolumeMount,
};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use planner::TlsMode;
use planner::names::UrlScheme;
use planner::version::Version;

use crate::k8s::containers::{ETCD_CONTAINER, GUARD_CONTAINER};
use crate::resources::member_start::MemberStart;
use crate::resources::mounts::{DATA_DIR, DATA_MOUNT, DATA_VOLUME, container_security, mount};
use crate::resources::{RESTORE_INIT, certificates, pod_settings, pre_stop, program, token_key};
use crate::spec::Effective;

/// etcd's variable for the number of learners. All members that apply a change must have the same value, so the
/// operator reads the value from the pods (`observe/learner_limit.rs`).
pub const MAX_LEARNERS: &str = "ETCD_MAX_LEARNERS";
/// Enough for a cluster that scales from one member to five. This number must never become lower: a restarted member
/// checks the changes in its log again, and would refuse some that the other members accepted.
const LEARNERS: &str = "4";

pub(crate) const PODINFO_VOLUME: &str = "podinfo";
pub(crate) const PODINFO_MOUNT: &str = "/etc/podinfo";
pub(crate) const ANNOTATIONS_FILE: &str = "annotations";

/// The value of `--initial-cluster`: all members as `name=peer URL`.
pub fn initial_cluster(cluster: &Effective, number: u32, start: &MemberStart) -> String {
    let (numbers, old) = match start {
        MemberStart::Seed | MemberStart::Restored(_) => (vec![number], &[][..]),
        MemberStart::Joiner { initial, old, .. } => (initial.clone(), old.as_slice()),
    };
    let pair = |number| format!("{}={}", cluster.name.member(number), cluster.peer_url(number));
    let of_old = old
        .iter()
        .flat_map(|member| member.peer_urls.iter().map(|url| format!("{}={url}", member.name)));
    numbers.into_iter().map(pair).chain(of_old).collect::<Vec<_>>().join(",")
}

/// The value of [`annotations::DATA_OWNER`] for a new member.
pub fn data_owner(cluster: &Effective, number: u32) -> String {
    let member = cluster.name.member(number);
    DataOwner { namespace: &cluster.name.namespace, member: &member, cluster_uid: &cluster.uid }
        .to_string()
}

pub fn etcd(cluster: &Effective, number: u32, start: &MemberStart) -> Container {
    Container {
        name: ETCD_CONTAINER.into(),
        image: Some(cluster.image.clone()),
        command: Some(vec!["/usr/local/bin/etcd".into()]),
        args: Some(etcd_args(cluster, number, start)),
        env: Some(etcd_env(cluster)),
        ports: Some(
            [
                (ports::CLIENT_NAME, ports::CLIENT),
                (ports::PEER_NAME, ports::PEER),
                (ports::METRICS_NAME, ports::METRICS),
            ]
            .map(|(name, number)| ContainerPort {
                name: Some(name.into()),
                container_port: i32::from(number),
                ..ContainerPort::default()
            })
            .into(),
        ),
        resources: cluster.pod.resources.clone(),
        volume_mounts: Some(etcd_mounts(cluster)),
        startup_probe: Some(restarting(startup_probe(cluster, number))),
        // This probe succeeds without a quorum, since a restart would not help then. A member that is being
        // defragmented does not answer the probe. It has three minutes, which is enough for some gigabytes.
        liveness_probe: Some(restarting(probe("/livez", 10, 5, 18))),
        readiness_probe: Some(probe("/readyz", 2, 5, 3)),
        lifecycle: Some(pre_stop::lifecycle()),
        // The end of the log becomes the termination message, so the reason for a failure is known after the pod is
        // deleted.
        termination_message_policy: Some("FallbackToLogsOnError".into()),
        security_context: Some(container_security()),
        ..Container::default()
    }
}

/// The user's variables, and settings that not every version of etcd has as a flag. etcd only warns about an unknown
/// variable, but does not start with an unknown flag.
fn etcd_env(cluster: &Effective) -> Vec<EnvVar> {
    let learners = std::iter::once((MAX_LEARNERS, LEARNERS));
    let variable = |(name, value): (&str, &str)| EnvVar {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        value_from: None,
    };
    let ours = learners.chain(certificates::etcd_env(cluster)).map(variable);
    pod_settings::etcd_env(&cluster.pod).chain(ours).collect()
}

fn etcd_mounts(cluster: &Effective) -> Vec<VolumeMount> {
    let data = std::iter::once(mount(DATA_VOLUME, DATA_MOUNT, false));
    data.chain(certificates::etcd_mounts(cluster)).chain(token_key::etcd_mount(cluster)).collect()
}

/// etcd replays its log at the start, which can take minutes with a large database. In some versions a learner
/// passes the readiness probe although it serves no client. In those versions, the startup probe waits until the
/// member votes.
fn startup_probe(cluster: &Effective, number: u32) -> Probe {
    let has_ready_learners = cluster
        .version
        .parse()
        .is_ok_and(|it: Version| (it.major, it.minor) == (3, 5) && (11..=18).contains(&it.patch));
    if !has_ready_learners {
        return probe("/livez", 1, 3, 600);
    }
    let own = ["vote".to_owned(), format!("--peer-url={}", cluster.peer_url(number))];
    let command = pre_stop::program(own.into_iter().chain(certificates::guard_args(cluster)));
    Probe {
        http_get: None,
        exec: Some(ExecAction { command: Some(command) }),
        ..probe("", 1, 3, 3600)
    }
}

/// With 0.0.0.0 etcd also listens on IPv6, or on IPv4 alone if the kernel has no IPv6 (`favoriteAddrFamily` in Go's
/// package `net`). So the flags do not depend on the pod's addresses.
fn etcd_args(cluster: &Effective, number: u32, start: &MemberStart) -> Vec<String> {
    let state = match start {
        MemberStart::Seed | MemberStart::Restored(_) => "new",
        MemberStart::Joiner { .. } => "existing",
    };
    let (client, peer, metrics) = (ports::CLIENT, ports::PEER, ports::METRICS);
    let mut args = vec![
        format!("--name={}", cluster.name.member(number)),
        format!("--data-dir={DATA_DIR}"),
        format!("--listen-client-urls={}", client_urls(cluster, |it| it.url("0.0.0.0", client))),
        format!(
            "--advertise-client-urls={}",
            client_urls(cluster, |it| cluster.name.client_url(number, it))
        ),
        format!("--listen-peer-urls={}", cluster.peer_scheme(number).url("0.0.0.0", peer)),
        format!("--initial-advertise-peer-urls={}", cluster.peer_url(number)),
        format!("--listen-metrics-urls=http://0.0.0.0:{metrics}"),
        format!("--initial-cluster={}", initial_cluster(cluster, number, start)),
        format!("--initial-cluster-state={state}"),
        format!("--initial-cluster-token={}", cluster.uid),
    ];
    args.extend(pod_settings::etcd_args(&pod_settings::etcd_settings(cluster)));
    args.extend(certificates::etcd_args(cluster));
    args.extend(token_key::etcd_arg(cluster));
    args
}

/// One URL for each scheme that the member serves. etcd tells them apart on one port by the first bytes.
fn client_urls(cluster: &Effective, url: impl Fn(&UrlScheme) -> String) -> String {
    let own = url(&cluster.tls.clients);
    if cluster.tls_mode() == TlsMode::Both {
        format!("{},{own}", url(&UrlScheme::default()))
    } else {
        own
    }
}

/// Decides whether etcd may start; see `etcd-restore-init guard --help`.
pub fn guard(cluster: &Effective, number: u32, start: &MemberStart, image: &str) -> Container {
    let mut args = vec![
        "guard".into(),
        format!("--data-dir={DATA_DIR}"),
        format!("--name={}", cluster.name.member(number)),
        format!("--peer-url={}", cluster.peer_url(number)),
        format!("--annotations={PODINFO_MOUNT}/{ANNOTATIONS_FILE}"),
        format!("--install-to={}", pre_stop::FOLDER),
    ];
    match start {
        MemberStart::Seed | MemberStart::Restored(_) => {
            args.push(format!("--role={}", annotations::ROLE_SEED));
        }
        MemberStart::Joiner { initial, ask, old, .. } => {
            args.push(format!("--role={}", annotations::ROLE_JOINER));
            args.extend(ask.iter().map(|url| format!("--ask={url}")));
            let own_scheme = cluster.peer_scheme(number);
            let unlike = initial.iter().filter(|other| cluster.peer_scheme(**other) != own_scheme);
            let urls = old.iter().flat_map(|member| member.peer_urls.clone());
            let urls = urls.chain(unlike.map(|other| cluster.peer_url(*other)));
            args.extend(urls.map(|url| format!("--ask-member={url}")));
            let service = objects::headless_service(&cluster.name.name);
            let namespace = &cluster.name.namespace;
            args.push(format!("--ask-service={service}.{namespace}.svc:{}", ports::PEER));
            args.extend(certificates::guard_args(cluster));
        }
    }
    let mut mounts =
        vec![mount(DATA_VOLUME, DATA_MOUNT, false), mount(PODINFO_VOLUME, PODINFO_MOUNT, true)];
    mounts.extend(certificates::guard_mounts(cluster));
    Container {
        name: GUARD_CONTAINER.into(),
        image: Some(image.to_owned()),
        command: Some(program(RESTORE_INIT)),
        args: Some(args),
        volume_mounts: Some(mounts),
        resources: cluster.pod.resources.clone(),
        security_context: Some(container_security()),
        ..Container::default()
    }
}

/// Sets a shorter grace period: after a failed probe the member only restarts, so its container need not wait as
/// long as a pod that is deleted.
fn restarting(probe: Probe) -> Probe {
    Probe { termination_grace_period_seconds: Some(pre_stop::short_grace()), ..probe }
}

/// A probe on the metrics port, which needs no client certificate.
fn probe(path: &str, period: i32, timeout: i32, failures: i32) -> Probe {
    Probe {
        http_get: Some(HTTPGetAction {
            path: Some(path.into()),
            port: IntOrString::Int(i32::from(ports::METRICS)),
            scheme: Some("HTTP".into()),
            ..HTTPGetAction::default()
        }),
        period_seconds: Some(period),
        timeout_seconds: Some(timeout),
        failure_threshold: Some(failures),
        ..Probe::default()
    }
}
