//! A process that runs for years does not remember every run.

use super::*;
use crate::deleting::log::Expired;
use crate::fixture::{archive, at};
use crate::formats::log::RunInfo;
use crate::formats::manifest::EtcdId;
use crate::listing::log;
use crate::stores::objects::Objects;

#[tokio::test]
async fn an_expired_run_is_forgotten_and_the_others_keep_their_key() {
    let keys = Keys::parse("the keys", Keys::generate().as_bytes()).unwrap();
    let store = Keyed::new(Arc::new(Objects::memory()), keys.clone());
    let [old, new] = ["10:00:00", "11:00:00"].map(|time| RunId::new(at(time), 1));
    for run in [old, new] {
        RunInfo::new(run, &archive(), EtcdId(7)).write(&store, &archive(), None).await.unwrap();
    }
    log::list(&store, &archive()).await.unwrap();
    assert_eq!(store.runs().len(), 2);

    Expired { pieces: Vec::new(), runs: vec![old] }.delete(&store, &archive()).await.unwrap();

    assert_eq!(store.runs().len(), 1);
    assert_eq!(store.key_of_run(&archive(), new), keys.current());
}
