//! The samples, and what is known about each. `tests/golden/README.md` says how they were written.

use super::{Held, Sample};

const KEY: Option<&str> = Some("encrypted/key.txt");
const TOKEN: Option<(&str, &str)> = Some(("token", "quince"));

/// What `record.sh` writes in its mode `once`. The constants after it are its other modes.
const ONCE: Sample = Sample {
    folder: "",
    namespace: "_",
    key_file: None,
    backups: "8 verified, 6, 4, 2",
    after_prune: "8 verified",
    attachment: None,
    held: Held::Recorded,
};
const FOLLOW: Sample =
    Sample { backups: "8 verified, 6, 4 kept, 2", after_prune: "8 verified, 4 kept, 2", ..ONCE };
const SERVE: Sample =
    Sample { namespace: "shop", backups: "8 verified, 6 damaged, 4 kept, 2", ..FOLLOW };
const STANDALONE: Sample = Sample { key_file: KEY, attachment: TOKEN, ..FOLLOW };
const IMPORT: Sample = Sample { backups: "8 verified", ..ONCE };

/// The UID `first` has a backup. `restored` began with it, and has a backup and three changes in its log.
const RESTORED: Sample = Sample {
    backups: "1000000002, 2",
    after_prune: "1000000002, 2",
    held: Held::Known(&[
        (2, "/fig=green"),
        (1_000_000_002, "/fig=green"),
        (1_000_000_004, "/fig=ripe /plum=blue"),
        (1_000_000_005, "/plum=blue"),
    ]),
    ..ONCE
};

/// Defines the tests of each sample, and the list `FOLDERS`. `#[cfg(false)]` leaves out the test that writes to etcd.
macro_rules! samples {
    ($($(#[$writing:meta])? $name:ident: $sample:expr,)*) => {
        pub const FOLDERS: &[&str] = &[$($sample.folder),*];

        $(mod $name {
            use super::*;

            #[tokio::test]
            async fn is_listed_verified_and_restored_equal() {
                $sample.check_reading().await;
            }

            #[tokio::test]
            async fn is_whole_after_copy_and_prune() {
                $sample.check_upkeep().await;
            }

            $(#[$writing])?
            #[tokio::test]
            #[ignore = "needs etcd"]
            async fn is_continued() {
                $sample.check_continuing().await;
            }
        })*
    };
}

samples! {
    dbf227e_once: Sample { folder: "dbf227e-once", ..ONCE },
    dbf227e_once_on_etcd_3_5: Sample { folder: "dbf227e-once-3.5", ..ONCE },
    eb27553c_follow: Sample { folder: "eb27553c-follow", ..FOLLOW },
    archive: Sample {
        folder: "archive",
        namespace: "shop",
        backups: "7, 4",
        after_prune: "7, 4",
        held: Held::Known(&[
            (4, "/config=on /shop/cart/1=apples /shop/cart/2=pears"),
            (6, "/config=on /shop/cart/1=plums /shop/cart/2=pears /shop/lock=holder"),
            (7, "/config=on /shop/cart/1=plums /shop/lock=holder"),
            (10, r"/config=off /shop/binary=line\n\xff /shop/lock=holder"),
        ]),
        ..ONCE
    },
    encrypted: Sample {
        folder: "encrypted",
        namespace: "shop",
        key_file: KEY,
        backups: "2",
        after_prune: "2",
        held: Held::Known(&[(2, "/fig=green"), (3, "/fig=ripe"), (4, "/fig=ripe /plum=blue")]),
        ..ONCE
    },
    escrowed: Sample {
        folder: "escrowed",
        namespace: "shop",
        key_file: Some("escrowed/key.txt"),
        backups: "1",
        after_prune: "1",
        held: Held::Known(&[(1, "")]),
        ..ONCE
    },
    dfdbd306_serve: Sample {
        folder: "dfdbd306-serve",
        backups: "8 verified, 6 damaged, 4 kept, 2, 2",
        ..SERVE
    },
    dfdbd306_import: Sample { folder: "dfdbd306-import", ..IMPORT },
    af83306d: Sample {
        folder: "af83306d", namespace: "shop", key_file: KEY, attachment: TOKEN, ..RESTORED
    },
    // Its etcd requires a password, which was not recorded.
    #[cfg(false)]
    release_28d06b8e: Sample { folder: "28d06b8e", after_prune: "1000000002", ..RESTORED },
    release_23fa460c_serve: Sample { folder: "23fa460c-serve", ..SERVE },
    release_23fa460c_standalone: Sample { folder: "23fa460c-standalone", ..STANDALONE },
    eb67677e_first: Sample {
        folder: "eb67677e",
        backups: "3",
        after_prune: "3",
        held: Held::Known(&[(3, "/fig=green /plum=blue")]),
        ..ONCE
    },
    eb67677e_restored: Sample {
        folder: "eb67677e",
        namespace: "shop",
        backups: "1000000004",
        after_prune: "1000000004",
        held: Held::Known(&[(1_000_000_004, "/fig=ripe /plum=blue")]),
        ..ONCE
    },
    release_2170df61_serve: Sample { folder: "2170df61-serve", ..SERVE },
    release_2170df61_standalone: Sample { folder: "2170df61-standalone", ..STANDALONE },
    release_2170df61_import: Sample { folder: "2170df61-import", key_file: KEY, ..IMPORT },
}
