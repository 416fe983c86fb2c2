//! Pods have IPv4 addresses, IPv6 addresses or both, and the sidecar answers at each.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use api::names::ports;

use crate::{client, harness::Archive, sidecar::Site};

#[tokio::test]
#[ignore = "needs unshare"]
async fn with_its_defaults_a_sidecar_is_reached_by_ipv4_and_by_ipv6() {
    let test = "families::with_its_defaults_a_sidecar_is_reached_by_ipv4_and_by_ipv6";
    if !testbed::alone(test).await {
        return;
    }
    let archive = Archive::in_a_folder();
    let site = Site::new(&archive, &["http://127.0.0.1:1".to_owned()], 3600, 0);
    let running = site.start_with_defaults(&archive).await;
    for ip in [IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()] {
        let health = client::ask_plainly((ip, ports::SIDECAR_HEALTH).into(), "/healthz").await;
        assert_eq!(health.unwrap().status, 200, "{ip}");
        assert_eq!(site.ask_at((ip, ports::SIDECAR).into()).await.status, 200, "{ip}");
    }
    running.stop().await;
}
