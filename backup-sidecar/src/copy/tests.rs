//! A round whose listing a merge overtakes.

use std::sync::{Arc, Mutex};

use archive::formats::keyed::Keyed;
use archive::formats::log::{self, RunInfo, Step};
use archive::formats::manifest::EtcdId;
use archive::stores::objects::Objects;
use archive_reader::Reader;
use bytes::Bytes;
use encryption::Keys;
use futures::FutureExt;

use super::*;
use crate::clock::Clock;
use crate::scheduler::tests::hooked::{Call, Hook, Hooked};
use crate::scheduler::tests::pieces::{ETCD, pieces};

fn archive() -> ArchivePath {
    ArchivePath::new("shop", "kv", "u1").unwrap()
}

/// Before each listing, it stores the piece that is last in `due`.
#[derive(Debug)]
struct LatePieces {
    store: Arc<Objects>,
    due: Mutex<Vec<Option<(Step, Bytes)>>>,
}

impl Hook for LatePieces {
    fn before(&self, call: Call<'_>) -> Result<()> {
        if matches!(call, Call::List)
            && let Some(Some((step, bytes))) = self.due.lock().unwrap().pop()
        {
            log::write_piece(&*self.store, &archive(), &step, bytes, None)
                .now_or_never()
                .unwrap()?;
        }
        Ok(())
    }
}

fn side(store: Arc<dyn archive::stores::Store>) -> Side {
    let reader = Reader::of_archive(store.clone(), &archive());
    Side { store: Keyed::new(store, Keys::default()), reader, lock: None, clock: Clock::system() }
}

#[tokio::test]
async fn the_first_store_is_listed_again_if_a_piece_of_the_earlier_listing_is_gone() {
    let mut all = pieces(2, |_| true).await;
    let (early, late) = (all.pop_front().unwrap(), all.pop_front().unwrap());
    let ((gone, _), (expected, _)) = (early.clone(), late.clone());
    let store = Arc::new(Objects::memory());
    RunInfo::new(gone.run, &archive(), EtcdId(ETCD))
        .write(&*store, &archive(), None)
        .await
        .unwrap();
    let due = Mutex::new(vec![Some(late), None, Some(early)]);
    let hook = Arc::new(LatePieces { store: store.clone(), due });
    let from = side(Arc::new(Hooked { store, hook }));
    let listed = from.reader.inventory().await.unwrap();
    let key = gone.run.piece(&archive(), &gone.piece).unwrap();
    from.store.inner().delete(&key).await.unwrap();
    let mut copier = Copier {
        from,
        to: side(Arc::new(Objects::memory())),
        archive: archive(),
        retention: None,
        keep_log: None,
        locks: Locks::default(),
        attachments: CheckedAttachments::default(),
        listed,
    };

    Box::pin(copier.round(&mut Summary::default())).await.unwrap();

    let in_copy = copier.to.reader.inventory().await.unwrap();
    assert!(in_copy.archives[&archive()].has(&expected));
}
