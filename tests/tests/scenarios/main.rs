//! Scenarios: the operator on a real Kubernetes, with faults.
//!
//! Each scenario has its own namespace and runs beside the others. They share one operator, and a scenario that kills,
//! stops or scales an operator deploys an `OwnOperator`. Scenarios that disturb or need node n3 run one after the other.
//! Those that take several nodes or change the CRDs run alone, and so does the demo (`.config/nextest.toml`). Run the
//! scenarios inside the local Kubernetes, as `cargo xtask test` and `cargo xtask kube exec` do.
//!
//! `cargo xtask test` leaves out scenarios marked `ignore`; `cargo xtask test --all` runs all.

mod access;
mod adoption;
mod api_server;
mod auth;
mod backups;
mod causes;
mod changes;
mod clients;
mod connection;
mod corruption;
mod ctl;
mod defaults;
mod demo;
mod first_member;
mod forecast;
mod from_git;
mod healing;
mod hibernation;
mod idle;
mod in_place;
mod injected_proxy;
mod installation;
mod kept;
mod kept_out;
mod kubeadm;
mod later_data;
mod learners;
mod lifecycle;
mod lost_protection;
mod maintenance;
mod missing_resources;
mod moments;
mod monitoring;
mod name_clash;
mod namespaces;
mod nodes;
mod operator;
mod operator_upgrade;
mod page;
mod partition;
mod patroni;
mod plugin;
mod pod_deletion;
mod pod_policy;
mod priority_class;
mod protection;
mod quorum;
mod readme;
mod rebuild;
mod recovery;
mod recreate;
mod replicas;
mod resize;
mod restore;
mod rolling;
mod runbook;
mod shared_services;
mod shell;
mod spec;
mod spec_changes;
mod storage;
mod store_change;
mod stuck;
mod tls;
mod unmanaged_members;
mod upgrade;
mod volumes;
mod watches;
mod ways_out;

use tests::scenario::data;
