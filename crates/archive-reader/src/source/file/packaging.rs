//! Recognizes by content how a snapshot file is packed, and unpacks it as a stream.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;

use flate2::read::{DeflateDecoder, MultiGzDecoder};
use rawzip::{CompressionMethod, RECOMMENDED_BUFFER_SIZE, ZipArchive};

/// Formats that people may bring, by their first bytes, and the command that unpacks each.
const UNSUPPORTED: [(&[u8], &str); 4] = [
    (b"age-encryption.org/", "age -d"),
    (b"\x28\xb5\x2f\xfd", "zstd -d"),
    (b"\xfd7zXZ", "xz -d"),
    (b"BZh", "bzip2 -d"),
];

const ZIP: &[u8] = b"PK";

/// A zip file is read from its end, so nothing can be unpacked from its first part.
pub(super) fn is_zip(file: &File) -> bool {
    let mut start = [0; ZIP.len()];
    file.read_exact_at(&mut start, 0).is_ok() && start == ZIP
}

/// Calls `read` with the unpacked content. An error is a phrase that follows the file's name.
pub(super) fn unpack<T>(
    file: &File,
    read: impl FnOnce(&mut dyn Read) -> Result<T, String>,
) -> Result<T, String> {
    let (mut start, from_start) = (Vec::new(), || At { file, offset: 0 });
    from_start().take(32).read_to_end(&mut start).map_err(|it| format!("cannot be read: {it}"))?;
    if let Some((_, command)) = UNSUPPORTED.iter().find(|(magic, _)| start.starts_with(magic)) {
        return Err(format!("is in a format that is not supported; run `{command}` on it first"));
    }
    match start.as_slice() {
        [] => Err("is empty; copy it again".to_owned()),
        [0x1f, 0x8b, ..] => read(&mut MultiGzDecoder::new(from_start())),
        start if start.starts_with(ZIP) => unzip(file, read),
        _ => read(&mut from_start()),
    }
}

fn unzip<T>(
    file: &File,
    read: impl FnOnce(&mut dyn Read) -> Result<T, String>,
) -> Result<T, String> {
    let damaged = |error| format!("is a truncated or damaged zip file ({error}); copy it again");
    let file = file.try_clone().map_err(|error| format!("cannot be read: {error}"))?;
    let mut buffer = vec![0; RECOMMENDED_BUFFER_SIZE];
    let archive = ZipArchive::from_file(file, &mut buffer).map_err(damaged)?;
    let (mut entries, mut found) = (archive.entries(&mut buffer), None);
    while let Some(entry) = entries.next_entry().map_err(damaged)? {
        // macOS adds a second entry for each file.
        if entry.is_dir() || entry.file_path().as_ref().starts_with(b"__MACOSX/") {
            continue;
        }
        if found.replace((entry.wayfinder(), entry.compression_method())).is_some() {
            return Err("contains several files; unzip it, and pass the snapshot".to_owned());
        }
    }
    let (position, method) = found.ok_or("is a zip file without any file")?;
    let entry = archive.get_entry(position).map_err(damaged)?;
    match method {
        CompressionMethod::STORE => read(&mut entry.verifying_reader(entry.reader())),
        CompressionMethod::DEFLATE => {
            read(&mut entry.verifying_reader(DeflateDecoder::new(entry.reader())))
        }
        _ => Err("uses a zip method that is not supported; unzip it first".to_owned()),
    }
}

/// Has its own position, so that several readers can share the file.
struct At<'a> {
    file: &'a File,
    offset: u64,
}

impl Read for At<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.file.read_at(buffer, self.offset)?;
        self.offset += u64::try_from(length).map_err(io::Error::other)?;
        Ok(length)
    }
}
