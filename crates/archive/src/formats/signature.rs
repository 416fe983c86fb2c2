//! Signs and checks the JSON objects of an encrypted archive: manifests and the files that describe runs.
//!
//! Such an object ends with the field `mac` on a line of its own: the HMAC-SHA256 of the object's path, a zero byte,
//! and all bytes before that line. So it can be neither changed nor moved.

use bytes::Bytes;
use encryption::{KeyId, Keys};

use crate::{
    base::{digest::Digest, key::Key},
    error::{Error, Result},
};

const END: &[u8] = b"\n}\n";
const BEFORE_MAC: &[u8] = b"  \"mac\": \"";
const AFTER_MAC: &[u8] = b"\"\n}\n";
const MAC_DIGITS: usize = 64;

/// Adds the MAC to an object that `serde_json` has printed in its pretty form, with a line feed at the end.
pub(crate) fn sign(keys: &Keys, id: KeyId, path: &Key, json: &[u8]) -> Result<Bytes> {
    let fields = json.strip_suffix(END);
    let fields = fields.ok_or_else(|| Error::BadInput(format!("{path} is not a JSON object")))?;
    let signed = [fields, b",\n"].concat();
    let mac = keys.sign(id, path.as_str(), &signed).ok_or_else(|| Error::key_missing(path, id))?;
    let mac = Digest::from(mac).to_string();
    Ok([&signed, BEFORE_MAC, mac.as_bytes(), AFTER_MAC].concat().into())
}

/// Whether `json` is the result of [`sign`].
pub(crate) fn is_signed(keys: &Keys, id: KeyId, path: &Key, json: &[u8]) -> bool {
    let check = || {
        let (signed, digits) = json.strip_suffix(AFTER_MAC)?.split_last_chunk::<MAC_DIGITS>()?;
        let mac: Digest = str::from_utf8(digits).ok()?.parse().ok()?;
        // Upper-case digits would give the same manifest a second digest.
        let is_canonical = mac.to_string().as_bytes() == digits;
        let signed = signed.strip_suffix(BEFORE_MAC)?;
        Some(is_canonical && keys.has_signed(id, path.as_str(), signed, mac.as_bytes()))
    };
    check().unwrap_or(false)
}
