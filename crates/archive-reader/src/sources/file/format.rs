//! Recognizes a format by its first bytes, and a split zip file also by its last.

use std::fs::File;
use std::os::unix::fs::FileExt;

/// A layer around a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Age,
    Gzip,
    Tar,
    Zip,
    Zlib,
    Zstd,
}

/// The position of `ustar` in a tar header.
const TAR_MAGIC: usize = 257;

const LZW: &str = "is in the LZW format of etcdbrctl, which is not supported; run `etcdbrctl restore`, and pass the \
                   member/snap/db that it writes";

/// Formats that people may bring, by their first bytes, and the phrase that follows the file's name.
const UNSUPPORTED: [(&[u8], &str); 10] = [
    (b"\xfd7zXZ", "is in xz format, which is not supported; run `xz -d` on it first"),
    (b"BZh", "is in bzip2 format, which is not supported; run `bzip2 -d` on it first"),
    (b"\x04\x22\x4d\x18", "is in LZ4 format, which is not supported; run `lz4 -d` on it first"),
    (b"7z\xbc\xaf", "is in 7z format, which is not supported; run `7z x` on it first"),
    (b"\x1f\x9d", "is in compress format, which is not supported; run `uncompress` on it first"),
    // Go's LZW has no header. These are the codes for a database's first zeros, with and without a clear code.
    (b"\x00\x01\x08\x1c", LZW),
    (b"\x00\x04\x0e\x24", LZW),
    (
        b"-----BEGIN AGE ENCRYPTED",
        "is an ASCII-armored age file, which is not supported; run `age -d` on it first",
    ),
    (b"-----BEGIN PGP MESSAGE", "is encrypted with PGP; run `gpg -d` on it first"),
    (b"Salted__", "is encrypted with OpenSSL; run `openssl enc -d` on it first"),
];

impl Format {
    /// `None` for an unknown format. An error is a phrase that follows the file's name.
    pub(super) fn of(head: &[u8]) -> Result<Option<Self>, &'static str> {
        Ok(Some(match head {
            [0x1f, 0x8b, ..] => Self::Gzip,
            [b'P', b'K', 3, 4, ..] | [b'P', b'K', 5, 6, ..] | [b'P', b'K', 7, 8, ..] => Self::Zip,
            // pzstd begins with a skippable frame.
            [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..] => Self::Zstd,
            _ if head.starts_with(b"age-encryption.org/") => Self::Age,
            // A tar file begins with a name, which may look like any of the formats below.
            _ if head.get(TAR_MAGIC..).is_some_and(|it| it.starts_with(b"ustar")) => Self::Tar,
            [0x78, 0x01 | 0x5e | 0x9c | 0xda, ..] => Self::Zlib,
            _ => {
                let known = UNSUPPORTED.iter().find(|(magic, _)| head.starts_with(magic));
                return known.map_or(Ok(None), |(_, phrase)| Err(*phrase));
            }
        }))
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Age => "age",
            Self::Gzip => "gzip",
            Self::Tar => "tar",
            Self::Zip => "zip",
            Self::Zlib => "zlib",
            Self::Zstd => "zstd",
        }
    }
}

/// The phrase for a file that people mistake for a snapshot. Beside a snapshot in an archive, such a file is harmless.
pub(super) fn mistaken_for_snapshot(head: &[u8]) -> Option<&'static str> {
    if head.starts_with(b"SQLite format 3\0") {
        return Some(
            "is a SQLite database, not an etcd snapshot; k3s uses SQLite unless it runs with --cluster-init",
        );
    }
    has_tar_checksum(head)
        .then_some("is in the v7 tar format, which is not supported; run `tar -xf` on it first")
}

/// A v7 header has no magic number.
fn has_tar_checksum(head: &[u8]) -> bool {
    let Some(block) = head.first_chunk::<512>() else { return false };
    let mut header = tar::Header::from_byte_slice(block).clone();
    let stored = header.cksum().ok();
    header.set_cksum();
    header.cksum().is_ok_and(|computed| stored == Some(computed))
}

/// Recognizes the first and the last part. Those in between have no header.
pub(super) fn is_part_of_split_zip(file: &File, size: u64) -> bool {
    // Without a comment, the record that ends a zip file has 22 bytes. The part's number follows its signature.
    let (mut start, mut end) = ([0_u8; 4], [0_u8; 6]);
    if file.read_exact_at(&mut start, 0).is_err()
        || file.read_exact_at(&mut end, size.saturating_sub(22)).is_err()
    {
        return false;
    }
    match end {
        // 0xffff means that the number is in a Zip64 record.
        [b'P', b'K', 5, 6, low, high] => !matches!(u16::from_le_bytes([low, high]), 0 | 0xffff),
        _ => start == *b"PK\x07\x08",
    }
}
