//! A drill reads the running etcd in ranges, and compares the keys in all of them.

use api::init_protocol::drill::DrillResult;
use testbed::programs::Version;

use crate::drills::{command, run};
use crate::{backup::Stored, original::Original};

#[tokio::test]
#[ignore = "needs etcd"]
async fn every_key_of_several_ranges_is_compared_once() {
    let original = Original::start(Version::V3_6).await;
    let client = original.client().await;
    let value = vec![7; 32 << 10];
    for group in 0..16 {
        let mut transaction = client.transaction();
        for number in 0..20 {
            transaction.put(format!("/large/{group}/{number}").as_bytes(), &value, 0);
        }
        transaction.commit().await.unwrap();
    }
    let keys = client.get_prefix(b"").await.unwrap().len().try_into().ok();
    let backup = Stored::of(&original).await;

    let report = run(&mut command(&backup, &original), DrillResult::Proven).await;

    assert_eq!((report.keys, report.compared), (keys, keys));
}
