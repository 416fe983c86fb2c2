//! What happens to clocks and stores.

use std::{
    fs::{self, File, Permissions},
    os::unix::fs::PermissionsExt,
    time::Duration,
};

use anyhow::Result;
use fastrand::Rng;

use super::{store::part_of, world::World};
use crate::plan::{Condition, Feature, Harm, Part, Share, Which, from_end};

impl World {
    pub async fn wait(&mut self, seconds: i64) -> Result<bool> {
        self.let_follower_look().await;
        self.clock.pass(seconds)?;
        self.let_follower_look().await;
        Ok(true)
    }

    pub async fn set_clock(&mut self, seconds: i64) -> Result<bool> {
        self.let_follower_look().await;
        // What the follower has stored meanwhile must be dated by the clock that it had.
        self.scan()?;
        // The states on either side must be further apart than the tolerance for times.
        self.clock.set_error(seconds, 30)?;
        self.let_follower_look().await;
        Ok(true)
    }

    /// In real life, a follower has seen etcd many times before and after an hour has passed. No rule relies on it.
    async fn let_follower_look(&self) {
        if self.follower.is_some() {
            tokio::time::sleep(Duration::from_millis(600)).await;
        }
    }

    pub async fn heal(&mut self) -> Result<bool> {
        for store in &mut self.stores {
            store.set(Condition::Writable)?;
        }
        if self.clock.was_wrong {
            self.set_clock(0).await?;
        }
        Ok(true)
    }

    pub fn damage(&mut self, which: Which, part: Part, index: u8, harm: Harm) -> Result<bool> {
        let store = self.store(which);
        let cluster = store.cluster();
        let mut paths: Vec<_> = store.contents.files.clone();
        paths.retain(|it| part_of(it) == Some(part) && self.catalog.is_intact(&cluster, it));
        let Some(path) = from_end(&paths, index).filter(|_| store.is_writable()) else {
            return Ok(false);
        };
        let file = cluster.join(path);
        // The follower may just have deleted it.
        let modified = fs::metadata(&file).and_then(|it| it.modified());
        let (Ok(modified), Ok(mut bytes)) = (modified, fs::read(&file)) else { return Ok(false) };
        println!("{harm:?} {path}");
        let middle = bytes.len() / 2;
        match harm {
            Harm::Delete => fs::remove_file(&file)?,
            Harm::Forbid => fs::set_permissions(&file, Permissions::from_mode(0o000))?,
            Harm::Flip | Harm::Truncate if bytes.is_empty() => return Ok(false),
            Harm::Flip | Harm::Truncate => {
                // In JSON, the flipped byte is invalid UTF-8.
                bytes[middle] ^= 0x80;
                if harm == Harm::Truncate {
                    bytes.truncate(middle);
                }
                fs::write(&file, &bytes)?;
                File::open(&file)?.set_modified(modified)?;
                self.catalog.damaged.insert((path.clone(), bytes));
            }
        }
        if part == Part::Note {
            self.kept.clear();
            self.store_mut(which).raised.clear();
        }
        if which == Which::First
            && let Some(follower) = &mut self.follower
        {
            follower.knows_damage = false;
        }
        self.store_mut(which).tamper();
        Ok(true)
    }

    pub async fn empty(&mut self, which: Which) -> Result<bool> {
        self.stop_following(true).await?;
        let store = &mut self.stores[which as usize];
        store.set(Condition::Writable)?;
        super::remove(&store.path.join("v1"))?;
        store.is_tampered = false;
        store.is_unverified = false;
        self.kept.retain(|it| it.0 != store.path);
        Ok(true)
    }

    pub async fn swap_stores(&mut self) -> Result<bool> {
        if !self.config.has(Feature::Copy) {
            return Ok(false);
        }
        self.stop_following(false).await?;
        self.stores.swap(0, 1);
        Ok(true)
    }

    pub fn copy_partly(&mut self, share: Share) -> Result<bool> {
        let [from, to] = &mut self.stores;
        if !self.config.has(Feature::Copy) || !to.is_writable() {
            return Ok(false);
        }
        let mut paths = from.contents.files.clone();
        match share {
            Share::Backups => paths.retain(|it| !it.contains("/log/")),
            Share::Log => paths.retain(|it| it.contains("/log/")),
            Share::First(percent) => paths.truncate(paths.len() * usize::from(percent) / 100),
            Share::Random(salt) => {
                let mut rng = Rng::with_seed(salt.into());
                paths.retain(|_| rng.u8(..4) > 0);
            }
        }
        for path in &paths {
            let target = to.cluster().join(path);
            // The follower may just have deleted it.
            let Ok(bytes) = fs::read(from.cluster().join(path)) else { continue };
            if !target.exists() {
                println!("copying {path}");
                fs::create_dir_all(target.with_file_name(""))?;
                fs::write(&target, bytes)?;
                File::open(&target)?.set_modified(self.clock.file_time())?;
                to.tamper();
            }
        }
        Ok(!paths.is_empty())
    }
}
