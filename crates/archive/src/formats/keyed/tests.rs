//! What an encrypted store keeps in memory is bounded.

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

#[tokio::test]
async fn a_signed_run_json_has_the_limit_of_a_plain_one() {
    let keys = Keys::parse("the keys", Keys::generate().as_bytes()).unwrap();
    let (store, run) =
        (Keyed::new(Arc::new(Objects::memory()), keys), RunId::new(at("10:00:00"), 1));
    let key = store.stored_key(&run.info(&archive()).unwrap()).unwrap();
    store.inner.put_if_absent(&key, vec![b' '; 2 << 20].into(), None).await.unwrap();

    let error = RunInfo::read(&store, &archive(), run).await.unwrap_err();

    assert!(error.to_string().contains("the limit is 1048576"), "{error}");
}
