//! `~/` in the paths of flags and variables, where a shell leaves it alone.

use testbed::{cluster::Cluster, programs::Version};

use crate::harness::{Archive, add_key};

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_tilde_is_the_home_folder_in_every_path() {
    let (cluster, mut archive) = (Cluster::start(Version::V3_6, 1).await, Archive::in_a_folder());
    cluster.client(0).await.put(b"/fig", b"ripe").await.unwrap();
    let homeless = archive.run(&["keys", "--file=~/then.db"]).await;
    assert!(
        homeless.code == Some(2) && homeless.stderr.contains("HOME is not set"),
        "{homeless:?}"
    );

    add_key(&archive.scratch("key"));
    std::fs::write(archive.scratch("name"), "/fig").unwrap();
    let home = archive.scratch("").display().to_string();
    let variables = [("HOME", &*home), ("ETCD_BACKUP_KEY_FILE", "~/key")];
    archive.environment.extend(variables.map(|(name, value)| (name.into(), value.into())));

    archive.take(&cluster, &["--attach=attached=~/name"]).await;
    archive.json(&["fetch", "latest", "--output=~/then.db", "--files-to=~/files"]).await;
    assert_eq!(std::fs::read(archive.scratch("files/attached")).unwrap(), b"/fig");
    let got = archive.run(&["get", "--key-from=~/name", "--file=~/then.db"]).await;
    assert_eq!(got.stdout, "ripe", "{got:?}");
    archive.json(&["import", "~/then.db", "--cluster=old"]).await;
}
