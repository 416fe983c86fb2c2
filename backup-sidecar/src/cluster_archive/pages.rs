//! Splits long lists into pages.
//!
//! Listing thousands of backups takes a while, and backups may come and go between two pages. So the rest of a list
//! is kept in memory, and the client gets a token for it.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use archive_reader::Backup;

/// A page of a list, and the token of the next page if there is one.
pub(crate) type Page = (Vec<Arc<Backup>>, Option<String>);

/// How many remainders are kept, of all lists together. Each page except a list's last adds one, and the oldest is
/// dropped.
const MAX_REMAINDERS: usize = 8;

/// The lists that clients are reading page by page.
#[derive(Debug, Default)]
pub(super) struct Pages(Mutex<OpenLists>);

#[derive(Debug, Default)]
struct OpenLists {
    tokens_issued: u64,
    remainders: VecDeque<Remainder>,
}

/// The rows that follow a page, and the token with which the client asks for them.
#[derive(Debug)]
struct Remainder {
    token: String,
    rows: Vec<Arc<Backup>>,
}

impl Pages {
    /// The first `limit` rows, and the token of the rest if there is one.
    pub(super) fn begin(&self, mut rows: Vec<Arc<Backup>>, limit: usize) -> Page {
        let rest = rows.split_off(limit.min(rows.len()));
        let next = (!rest.is_empty()).then(|| self.keep(rest));
        (rows, next)
    }

    /// The rows for a token; nothing if they are not kept any more. A token may be used again, because an answer may
    /// get lost.
    pub(super) fn next(&self, token: &str, limit: usize) -> Option<Page> {
        let rows = {
            let kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
            kept.remainders.iter().find(|rest| rest.token == token)?.rows.clone()
        };
        Some(self.begin(rows, limit))
    }

    /// Keeps the rows for a later request, and returns their token.
    fn keep(&self, rows: Vec<Arc<Backup>>) -> String {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        kept.tokens_issued = kept.tokens_issued.wrapping_add(1);
        // Random, so that a sidecar does not accept the token of another process.
        let token = format!("{}-{:08x}", kept.tokens_issued, fastrand::u32(..));
        kept.remainders.push_back(Remainder { token: token.clone(), rows });
        while kept.remainders.len() > MAX_REMAINDERS {
            kept.remainders.pop_front();
        }
        token
    }
}
