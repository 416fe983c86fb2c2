//! The change log in a store that ignores the condition of a write.

use archive::formats::keyed::Keyed;
use archive::formats::layout::ArchivePath;
use archive::formats::log::{PieceName, RunId, RunInfo, Step, write_piece};
use archive::formats::manifest::EtcdId;
use archive::stores::Put;
use bytes::Bytes;
use encryption::Keys;
use jiff::Timestamp;

use crate::{
    canned::{Server, answer},
    faults::{bucket, is, is_inside, takes_everything},
};

/// A write that waits for other writers first puts its object a second time, to find out whether it has to.
#[tokio::test(flavor = "multi_thread")]
async fn the_log_does_not_wait_for_other_writers_and_replaces_no_piece() {
    if !is_inside("unconditional::the_log_does_not_wait_for_other_writers_and_replaces_no_piece") {
        return;
    }
    let archive = ArchivePath::new("shop", "kv", "u1").unwrap();
    let time = Timestamp::from_second(1_800_000_000).unwrap();
    let step = Step { piece: PieceName { first: 1, last: 1, time }, run: RunId::new(time, 7) };
    for keys in [Keys::default(), Keys::parse("key.txt", Keys::generate().as_bytes()).unwrap()] {
        let good = takes_everything(4);
        let say =
            move |head: &str| if is(head, "get") { answer(200, "", "mine") } else { good(head) };
        let server = Server::start(say).await;
        let is_plain = keys.is_empty();
        let store = Keyed::new(bucket(&server, "").await, keys);
        for (text, expected) in [("mine", Put::Created), ("ours", Put::AlreadyThere)] {
            let bytes = Bytes::from_static(text.as_bytes());
            let put = write_piece(&store, &archive, &step, bytes, None).await;
            // The server returns no encrypted piece.
            assert_eq!(put.unwrap(), if is_plain { expected } else { Put::AlreadyThere });
        }
        let written =
            RunInfo::new(step.run, &archive, EtcdId(7)).write(&store, &archive, None).await;
        assert!(written.is_err(), "other bytes are read back");
        let heads = server.heads();
        let methods: Vec<_> = heads.iter().filter_map(|head| head.split(' ').next()).collect();
        assert_eq!(methods.iter().filter(|it| **it == "put").count(), 2, "{methods:?}");
    }
}
