//! The files of `~/.aws`, as the guides of other providers write them.

use testbed::canned::{Server, refusal};

use crate::harness::Archive;

const CONFIG: &str = "[plugins]\nendpoint = awscli_plugin_endpoint\n[profile my other]\nregion = x\n\
                      [default]\nregion = us-east-1\ns3 =\n  endpoint_url = http://127.0.0.1:1\n";
const CREDENTIALS: &str = "[default]\naws_access_key_id = fig\naws_secret_access_key = quince\n\
                           [profile other]\nregion = x\n";

#[tokio::test(flavor = "multi_thread")]
async fn a_refusal_names_the_address_and_sections_for_other_tools_cause_no_warning() {
    for (status, code) in
        [(403, "InvalidAccessKeyId"), (403, "AccessDenied"), (404, "NoSuchBucket")]
    {
        let server = Server::start(move |_| refusal(status, code)).await;
        let mut archive = Archive::in_a_folder();
        std::fs::create_dir(archive.scratch(".aws")).unwrap();
        std::fs::write(archive.scratch(".aws/config"), CONFIG).unwrap();
        std::fs::write(archive.scratch(".aws/credentials"), CREDENTIALS).unwrap();
        let home = archive.scratch("").display().to_string();
        archive.environment.extend([
            ("HOME".into(), home),
            ("AWS_ENDPOINT_URL".into(), server.endpoint.clone()),
            ("AWS_EC2_METADATA_DISABLED".into(), "true".into()),
        ]);
        let run = archive.run(&["list", "--store=s3://plums"]).await;
        assert!(run.fails(1).contains(&server.endpoint), "{run:?}");
        assert_eq!(run.stderr.lines().count(), 1, "{run:?}");
    }
}
