//! The log of an idle etcd does not grow in the first store or in the copy, also with encryption and object lock.

use archive::formats::keyed::Keyed;
use archive::writing::attempt::Attempt;
use encryption::Keys;

use super::*;
use crate::clock::Clock;
use crate::copy::{CheckedAttachments, Copier, Side, Summary};

const REVISION: u64 = 10;

/// A bucket that has one backup.
async fn bucket(keys: &Keys, lock: Option<SignedDuration>) -> (Arc<Hooked<Vault>>, Side) {
    let vault = Vault::store(None);
    let unhooked = Arc::new(Keyed::new(vault.store.clone(), keys.clone()));
    let mut manifest = world::manifest(&archive(), REVISION, START, START);
    manifest.cluster.etcd_cluster_id = EtcdId(7);
    let attempt = Attempt::begin(unhooked, archive(), START).await.unwrap();
    let mut upload = attempt.upload(None).await.unwrap();
    upload.write(world::GZIPPED.into()).await.unwrap();
    upload.finish().await.unwrap();
    attempt.seal(&mut manifest).await.unwrap();
    attempt.commit(&manifest).await.unwrap();

    let (store, hook) = (Keyed::new(vault.clone(), keys.clone()), vault.hook.clone());
    let reader = archive_reader::Reader::of_archive(Arc::new(store.clone()), &archive());
    let clock = Clock::new(move || *hook.time.lock().unwrap());
    (vault, Side { store, reader, lock, clock })
}

/// The objects of the log in both stores after each day. The sidecar restarts daily.
async fn objects_by_day(keys: &Keys, lock: Option<SignedDuration>) -> Vec<[usize; 2]> {
    let (near, from) = Box::pin(bucket(keys, lock)).await;
    let (far, to) = Box::pin(bucket(keys, lock)).await;
    let store = Arc::new(from.store.clone());
    let (mut maintenance, _orders) = maintenance(&store, DAY);
    maintenance.lock = lock;
    let mut copier = Copier {
        from,
        to,
        archive: archive(),
        retention: None,
        keep_log: Some(DAY),
        locks: Locks::default(),
        attachments: CheckedAttachments::default(),
        listed: archive_reader::Inventory::default(),
    };
    let first_run = RunId::new(START, 1);
    let at = Position::begin(first_run, REVISION);
    let (mut time, mut counts) = (START, Vec::new());
    for _ in 0..14 {
        let run = RunId::new(time, 1);
        let continues = (run != first_run).then(|| Place::new(first_run, &at));
        let info = RunInfo::new(run, &archive(), EtcdId(7));
        let info = RunInfo { after: Some(REVISION), continues, ..info };
        info.write(&*store, &archive(), None).await.unwrap();
        for _ in 0..3 {
            time += DAY / 3;
            *near.time.lock().unwrap() = time;
            *far.time.lock().unwrap() = time;
            let mut writer = Writer::new(run, 7, at, time);
            let mark = Mark { asked: time, answered: time, revision: REVISION };
            writer.add(&Entry::Mark(mark)).unwrap();
            let piece = writer.finish().unwrap();
            let key = run.piece(&archive(), &piece.name).unwrap();
            store.put_if_absent(&key, compress(piece.raw).await.unwrap(), None).await.unwrap();
        }
        maintenance.state.stored(run, REVISION, time, 1);
        Box::pin(maintenance.maintain(&mut Locks::default())).await.unwrap();
        Box::pin(copier.round(&mut Summary::default())).await.unwrap();
        counts.push([&near, &far].map(|vault| {
            let objects = vault.objects.lock().unwrap();
            objects.keys().filter(|key| key.as_str().contains("/log/")).count()
        }));
    }
    assert_eq!(maintenance.state.status().since, Some(START));
    counts
}

#[tokio::test]
async fn the_log_of_an_idle_etcd_does_not_grow_in_either_store() {
    let key = Keys::parse("the key", Keys::generate().as_bytes()).unwrap();
    for keys in [Keys::default(), key] {
        for lock in [None, Some(DAY * 3)] {
            let counts = Box::pin(objects_by_day(&keys, lock)).await;
            assert!(counts[8].iter().all(|count| *count >= 6), "{lock:?}: {counts:?}");
            assert_eq!(counts[13], counts[8], "{lock:?}: {counts:?}");
        }
    }
}
