//! Lists the files in a tar or zip archive. Names are only shown, and never used as paths.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, Read};

use flate2::read::DeflateDecoder;
use rawzip::{CompressionMethod, RECOMMENDED_BUFFER_SIZE, ZipArchive};

use super::limits::{Limits, unread};

/// The tar crate keeps an entry's long name, attributes and sparse map in memory, whatever their size.
const MAX_TAR_HEADER: u64 = 256 << 10;

/// A file's bytes, or the phrase that says why they cannot be read.
pub(super) type Content<'a> = Result<&'a mut dyn Read, String>;
/// Gets each file's name and content. An error ends the listing.
pub(super) type Visit<'a> = &'a mut dyn FnMut(&[u8], Content<'_>) -> Result<(), String>;

/// `depth` is the number of layers around the files.
pub(super) fn of_tar(
    stream: &mut dyn Read,
    limits: &Limits<'_>,
    depth: usize,
    visit: Visit<'_>,
) -> Result<(), String> {
    let damaged = |error: io::Error| match error.kind() {
        // The crate's messages quote the header, which may hold any bytes.
        io::ErrorKind::Other => "is a truncated or damaged tar file; copy it again".to_owned(),
        _ => unread(&error),
    };
    let allowance = Cell::new(MAX_TAR_HEADER);
    let mut archive = tar::Archive::new(LimitedReader { stream, allowance: &allowance });
    for entry in archive.entries().map_err(damaged)? {
        let mut entry = entry.map_err(damaged)?;
        limits.count_entry()?;
        let kind = entry.header().entry_type();
        let is_file = kind.is_file() || kind.is_contiguous() || kind.is_gnu_sparse();
        let name = entry.path_bytes().into_owned();
        // The crate expands only GNU's own form of sparse files.
        let is_pax_sparse = is_file
            && entry.pax_extensions().map_err(damaged)?.into_iter().flatten().any(|field| {
                field.is_ok_and(|field| field.key_bytes().starts_with(b"GNU.sparse."))
            });
        allowance.set(u64::MAX);
        let mut content = limits.meter(&mut entry, depth);
        if is_pax_sparse {
            let phrase =
                "is a sparse file in PAX format, which is not supported; run `tar -x` first";
            visit(&name, Err(phrase.to_owned()))?;
        } else if is_file {
            visit(&name, Ok(&mut content))?;
        }
        io::copy(&mut content, &mut io::sink()).map_err(|error| unread(&error))?;
        allowance.set(MAX_TAR_HEADER);
    }
    Ok(())
}

/// Fails once more bytes were read than `allowance` has left. This bounds the size of tar headers.
struct LimitedReader<'a> {
    stream: &'a mut dyn Read,
    allowance: &'a Cell<u64>,
}

impl Read for LimitedReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.stream.read(buffer)?;
        let left = u64::try_from(length).ok().and_then(|it| self.allowance.get().checked_sub(it));
        self.allowance.set(left.ok_or_else(|| {
            let phrase = format!(
                "has a tar header of more than {} KiB; unpack it, and pass the snapshot",
                MAX_TAR_HEADER >> 10
            );
            io::Error::new(io::ErrorKind::Unsupported, phrase)
        })?);
        Ok(length)
    }
}

/// `depth` is the number of layers around the files.
pub(super) fn of_zip(
    file: &File,
    limits: &Limits<'_>,
    depth: usize,
    visit: Visit<'_>,
) -> Result<(), String> {
    let damaged = |error| format!("is a truncated or damaged zip file ({error}); copy it again");
    let file = file.try_clone().map_err(|error| format!("cannot be read: {error}"))?;
    let mut buffer = vec![0; RECOMMENDED_BUFFER_SIZE];
    let archive = ZipArchive::from_file(file, &mut buffer).map_err(damaged)?;
    let mut records = archive.entries(&mut buffer);
    while let Some(record) = records.next_entry().map_err(damaged)? {
        limits.count_entry()?;
        if record.is_dir() {
            continue;
        }
        let path = record.file_path();
        let name: &[u8] = path.as_ref();
        if record.flags().is_encrypted() {
            visit(name, Err("is protected by a password; unzip it first".to_owned()))?;
            continue;
        }
        let entry = archive.get_entry(record.wayfinder()).map_err(damaged)?;
        let content: Box<dyn Read + '_> = match record.compression_method() {
            CompressionMethod::STORE => Box::new(entry.reader()),
            CompressionMethod::DEFLATE => Box::new(DeflateDecoder::new(entry.reader())),
            other => {
                let phrase =
                    format!("uses the zip method {other}, which is not supported; unzip it first");
                visit(name, Err(phrase))?;
                continue;
            }
        };
        visit(name, Ok(&mut limits.meter(entry.verifying_reader(content), depth)))?;
    }
    Ok(())
}
