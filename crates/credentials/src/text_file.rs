//! The reader for text configuration, such as policies, credentials, keys and certificates.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

use crate::text::decode;

/// The largest ordinary file is the bundle of all public CAs, with about 200 KiB.
const MAX_SIZE: u64 = 16 << 20;

/// Replaces a leading `~/` by `HOME`, if that is set. A shell does not do so in `--flag=~/x` or within quotes.
pub fn at_home(path: impl AsRef<Path>) -> PathBuf {
    let (path, home) = (path.as_ref(), std::env::var_os("HOME").filter(|home| !home.is_empty()));
    let (Ok(rest), Some(home)) = (path.strip_prefix("~"), home) else { return path.to_owned() };
    let expanded = Path::new(&home).join(rest);
    // A trailing slash says that a folder is meant.
    if path.as_os_str().as_encoded_bytes().ends_with(b"/") { expanded.join("") } else { expanded }
}

/// The content of a configuration file. It may be secret, so it does not implement `Debug`.
pub struct TextFile(Vec<u8>);

impl TextFile {
    /// Reads a file or a pipe. More than 16 MiB fail with [`ErrorKind::FileTooLarge`].
    pub fn read(path: impl AsRef<Path>) -> io::Result<Self> {
        Self::from_reader(File::open(path)?)
    }

    /// Like [`Self::read`], for a stream such as standard input.
    pub fn from_reader(reader: impl Read) -> io::Result<Self> {
        let mut limited = reader.take(MAX_SIZE + 1);
        let mut bytes = Vec::new();
        limited.read_to_end(&mut bytes)?;
        if limited.limit() == 0 {
            let problem = format!(
                "it has more than {} MiB, the limit for a configuration file",
                MAX_SIZE >> 20
            );
            return Err(io::Error::new(ErrorKind::FileTooLarge, problem));
        }
        Ok(Self(bytes))
    }

    /// Decodes UTF-8, or UTF-16 with a byte order mark. Fails on invalid bytes.
    pub fn into_text(self) -> io::Result<String> {
        let is_utf8 = str::from_utf8(&self.0).is_ok();
        let text = self.into_text_lossy()?;
        if text.contains(char::REPLACEMENT_CHARACTER) && !is_utf8 {
            let problem = "it is neither UTF-8 nor UTF-16; save it as UTF-8";
            return Err(io::Error::new(ErrorKind::InvalidData, problem));
        }
        Ok(text)
    }

    /// Replaces invalid bytes with U+FFFD. For formats such as PEM, which can have that character only in comments.
    pub fn into_text_lossy(self) -> io::Result<String> {
        decode(&self.0).map_err(|error| io::Error::new(ErrorKind::InvalidData, error))
    }

    /// The unchanged bytes, for a password or for a parser that calls [`decode`] itself.
    pub fn into_bytes(self) -> Vec<u8> {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reading_stops_right_after_the_limit() {
        assert!(TextFile::from_reader(io::repeat(b' ').take(MAX_SIZE)).is_ok());
        let mut large = io::repeat(b' ').take(MAX_SIZE + 10);
        let error = TextFile::from_reader(&mut large).err().unwrap();
        assert_eq!((error.kind(), large.limit()), (ErrorKind::FileTooLarge, 9));
    }

    #[test]
    fn invalid_bytes_are_replaced_only_on_request() {
        let file = |bytes: &[u8]| TextFile::from_reader(bytes).unwrap();
        assert_eq!(file(b"\xFF\xFE\xFC\0").into_text().unwrap(), "ü");
        assert_eq!(file("\u{FFFD}".as_bytes()).into_text().unwrap(), "\u{FFFD}");
        assert_eq!(file(b"\xFC").into_text().unwrap_err().kind(), ErrorKind::InvalidData);
        assert_eq!(file(b"\xFC").into_text_lossy().unwrap(), "\u{FFFD}");
    }
}
