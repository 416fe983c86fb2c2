use etcd::{Endpoint, Timeouts};
use testbed::cluster::Cluster;
use testbed::programs::Version;

use super::*;

fn account(name: &str, password: &str, read_write: &[&str], read: &[&str]) -> Account {
    let [read_write, read] =
        [read_write, read].map(|all| all.iter().map(|it| (*it).to_owned()).collect());
    Account::new(User::new(name, password), &DeclaredUser { name: name.into(), read_write, read })
}

/// Returns whether something had to change, and whether that has ended somebody's right to read.
async fn apply(root: &MemberClient, accounts: &[Account]) -> [bool; 2] {
    let mut results = Vec::new();
    for _ in 0..2 {
        let names = Names::read(root).await.unwrap();
        let changes =
            Changes::find(root, (&names, names.usernames("kv-client").marked), accounts, &[])
                .await
                .unwrap();
        changes.apply(root).await.unwrap();
        results.push([!changes.is_empty(), changes.ends_reading()]);
    }
    assert_eq!(results[1], [false; 2], "one pass is enough");
    results[0]
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn declared_users_get_exactly_their_rights_and_others_are_left_alone_on_real_etcd() {
    for version in [Version::V3_5, Version::V3_7] {
        let etcd = Cluster::start(version, 1).await;
        let url = etcd.members[0].place.client_url.clone();
        let by_hand = |all: &[&str]| {
            for words in all {
                let words = format!("--user=root:quince {words}");
                version.etcdctl(&url, &words.split(' ').collect::<Vec<_>>());
            }
        };
        by_hand(&[
            "user add root:quince",
            "user grant-role root root",
            "user add admin:fig",
            "user add red --no-password",
        ]);
        by_hand(&["role add declared:root", "auth enable"]);
        let endpoint = Endpoint { url: url.clone(), server_name: None };
        let connect = async |name: &str, password: &str| {
            MemberClient::connect_as(
                &endpoint,
                None,
                &User::new(name, password),
                &Timeouts::default(),
            )
            .await
        };
        let root = connect(ROOT, "quince").await.unwrap();
        let odd = "/bl ü\"e$(x),/";
        let writable = async |name: &str, password: &str| {
            let client = connect(name, password).await.unwrap();
            let mut keys = Vec::new();
            for prefix in ["/blue/", "/blue", "/shared/", odd] {
                keys.extend(
                    client.put(format!("{prefix}x").as_bytes(), b"1").await.ok().map(|_| prefix),
                );
            }
            keys
        };
        let accounts = [
            account("blue", "plum", &["/blue/", odd], &["/shared/", "/blue/"]),
            account("red", "pear", &["/shared/"], &[]),
        ];
        assert_eq!(apply(&root, &accounts).await, [true, false]);
        assert_eq!(writable("red", "pear").await, ["/shared/"], "it had no password");

        for (drift, ends_reading) in [
            ("user grant-role blue root", true),
            ("role grant-permission declared:blue readwrite --prefix /", true),
            ("role grant-permission declared:blue read --from-key /shared/", true),
            ("role grant-permission declared:blue readwrite /shared/x", false),
            ("role grant-permission declared:blue readwrite --prefix /shared/", false),
            ("role revoke-permission declared:blue --prefix /blue/", false),
            ("role delete declared:blue", false),
            ("user delete blue", false),
        ] {
            by_hand(&[drift]);
            assert_eq!(apply(&root, &accounts).await, [true, ends_reading], "{drift}");
            assert_eq!(writable("blue", "plum").await, ["/blue/", odd], "{drift}");
        }
        root.set_user(&User::new("blue", "stolen")).await.unwrap();
        assert_eq!(apply(&root, &accounts).await, [true, false]);
        assert!(connect("blue", "stolen").await.is_err());

        assert_eq!(
            apply(&root, &[account("blue.1", "lime", &["/blue/"], &[])]).await,
            [true, true]
        );
        assert_eq!(root.user_names().await.unwrap(), ["admin", "blue.1", "root"]);
        assert_eq!(root.role_names().await.unwrap(), ["declared:blue.1", "declared:root"]);
    }
}
