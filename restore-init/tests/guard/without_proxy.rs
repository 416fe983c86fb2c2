//! The command through which etcd starts in a pod that has a proxy.

use std::process::{Command, Stdio};

#[test]
fn the_command_takes_over_the_process_with_all_but_the_variables_of_a_proxy() {
    let names = ["HTTP_PROXY", "https_proxy", "ALL_PROXY", "No_Proxy", "ETCD_MAX_LEARNERS"];
    let child = Command::new(env!("CARGO_BIN_EXE_etcd-restore-init"))
        .args([
            "without-proxy",
            "--",
            "/bin/sh",
            "-c",
            "echo $$ $0; /usr/bin/env",
            "--name=kv-0000",
        ])
        .env_clear()
        .envs(names.map(|name| (name, "4")))
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let first = format!("{} --name=kv-0000\n", child.id());
    let output = String::from_utf8(child.wait_with_output().unwrap().stdout).unwrap();
    assert!(output.starts_with(&first), "{output}");
    let left: Vec<_> = output.lines().filter(|line| line.ends_with("=4")).collect();
    assert_eq!(left, ["ETCD_MAX_LEARNERS=4"]);
}
