//! The query parameters of a request.

use std::str::FromStr;
use std::sync::Arc;

use archive_reader::{Backup, Catalog, Point, parse_key};

use crate::error::Usage;

pub(super) struct Query(Vec<(String, String)>);

impl Query {
    pub fn of(query: Option<&str>) -> Self {
        let pairs = url::form_urlencoded::parse(query.unwrap_or_default().as_bytes());
        Self(pairs.into_owned().collect())
    }

    pub fn has(&self, name: &str) -> bool {
        self.0.iter().any(|(key, _)| key == name)
    }

    pub fn get<T: FromStr>(&self, name: &str) -> Result<T, Usage> {
        let found = self.0.iter().find(|(key, _)| key == name);
        let parsed = found.and_then(|(_, value)| value.parse().ok());
        parsed.ok_or_else(|| invalid(name))
    }

    /// A value as a flag takes it.
    pub fn choice<T: clap::ValueEnum>(&self, name: &str) -> Result<T, Usage> {
        T::from_str(&self.get::<String>(name)?, false).map_err(|_| invalid(name))
    }

    /// A key or a prefix, with the escapes that the page shows.
    pub fn key(&self, name: &str) -> Result<Vec<u8>, Usage> {
        Ok(parse_key(self.get::<String>(name)?.as_bytes()))
    }

    pub fn point(&self) -> Result<Point, Usage> {
        Ok(Point::new(&self.get::<String>("history")?, self.get("revision")?))
    }
}

/// The value of the parameter `backup`: the ID, or `UID/ID` if several archives have it.
pub(super) fn backup_name(catalog: &Catalog, backup: &Backup) -> String {
    match catalog.by_id(backup.id) {
        Ok(_) => backup.id.to_string(),
        Err(_) => format!("{}/{}", backup.archive.uid(), backup.id),
    }
}

/// The reverse of [`backup_name`].
pub(super) fn find_backup(catalog: &Catalog, name: &str) -> anyhow::Result<Arc<Backup>> {
    let (uid, id) = name.split_once('/').unwrap_or(("", name));
    let mut meant = catalog.clone();
    meant.backups.retain(|one| uid.is_empty() || one.archive.uid() == uid);
    Ok(meant.by_id(id.parse().map_err(|_| invalid("backup"))?)?.clone())
}

fn invalid(name: &str) -> Usage {
    Usage(format!("missing or invalid parameter {name}; reload the page"))
}
