//! The S3 server that other tests use.

use testbed::s3::Server;

#[tokio::test]
#[ignore = "needs SeaweedFS"]
async fn two_servers_live_side_by_side_and_one_comes_back_with_its_data() {
    let (mut one, other) = tokio::join!(Server::start(), Server::start());
    one.create_bucket("plum").await;
    one.restart().await;
    assert!(one.has_bucket("plum"));
    assert!(!other.has_bucket("plum"));
}

/// Another user could not remove them, so their server could not use these ports.
#[tokio::test]
#[ignore = "needs SeaweedFS"]
async fn a_server_leaves_no_socket_behind() {
    let server = Server::start().await;
    let endpoint = server.endpoint();
    let (_, port) = endpoint.rsplit_once(':').unwrap();
    let socket = std::path::PathBuf::from(format!("/tmp/seaweedfs-s3-{port}.sock"));
    testbed::until("the socket exists", async || socket.exists().then_some(())).await;
    drop(server);
    assert!(!socket.exists());
}
