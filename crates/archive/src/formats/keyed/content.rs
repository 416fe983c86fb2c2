//! Turns the objects of a run into those of an encrypted run, and back.

use bytes::Bytes;
use encryption::{KeyId, Keys, OpenError};
use serde_json::{Map, Value};
use tokio::task::spawn_blocking;

use crate::{
    base::key::Key,
    error::{Error, Result},
    formats::{log, manifest::ENCRYPTED_FORMAT, signature},
};

const FORMAT: &str = "format";

pub(super) fn sign_info(keys: &Keys, id: KeyId, path: &Key, plain: &[u8]) -> Result<Bytes> {
    let mut fields = fields(path, plain)?;
    fields.insert(FORMAT.to_owned(), ENCRYPTED_FORMAT.into());
    signature::sign(keys, id, path, &json(path, &fields)?)
}

/// Without the key `id` the file is not checked. The run can then be listed, but none of its pieces can be read.
pub(super) fn open_info(keys: &Keys, id: KeyId, path: &Key, stored: &[u8]) -> Result<Bytes> {
    if keys.contains(id) && !signature::is_signed(keys, id, path, stored) {
        return Err(Error::not_authentic(path));
    }
    let mut fields = fields(path, stored)?;
    fields.remove("mac");
    if !keys.is_empty() && !keys.contains(id) {
        // Anybody could have written it, and this field would cut the genuine log off from later backups.
        fields.remove(log::OTHER_HISTORY);
    }
    if fields.get(FORMAT) == Some(&ENCRYPTED_FORMAT.into()) {
        fields.insert(FORMAT.to_owned(), log::FORMAT.into());
    }
    json(path, &fields).map(Bytes::from)
}

pub(super) async fn encrypt_piece(
    keys: &Keys,
    id: KeyId,
    path: &Key,
    plain: Bytes,
) -> Result<Bytes> {
    let keys = keys.clone();
    blocking(path, move |path| {
        let stored = keys.encrypt(id, path.as_str(), &plain);
        stored.map(Bytes::from).map_err(|error| Error::encrypting(path, &error))
    })
    .await
}

pub(super) async fn decrypt_piece(keys: &Keys, path: &Key, stored: Bytes) -> Result<Bytes> {
    let keys = keys.clone();
    blocking(path, move |path| match keys.decrypt(path.as_str(), &stored) {
        Ok(plain) => Ok(plain.into()),
        Err(OpenError::KeyMissing(id)) => Err(Error::key_missing("the change log", id)),
        Err(_) => Ok(log::not_authentic()),
    })
    .await
}

async fn blocking(
    path: &Key,
    work: impl FnOnce(&Key) -> Result<Bytes> + Send + 'static,
) -> Result<Bytes> {
    let own = path.clone();
    let done = spawn_blocking(move || work(&own)).await;
    done.map_err(|error| Error::Other {
        what: format!("processing {path}"),
        detail: error.to_string(),
    })?
}

fn fields(path: &Key, bytes: &[u8]) -> Result<Map<String, Value>> {
    serde_json::from_slice(bytes)
        .map_err(|error| Error::damaged(path, format!("it is not valid JSON: {error}")))
}

fn json(path: &Key, fields: &Map<String, Value>) -> Result<Vec<u8>> {
    let mut bytes = serde_json::to_vec_pretty(fields)
        .map_err(|error| Error::BadInput(format!("{path}: {error}")))?;
    bytes.push(b'\n');
    Ok(bytes)
}
