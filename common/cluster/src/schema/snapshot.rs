//! Reads the whole schema of a TiDB cluster at a snapshot timestamp.

use binlog_catalog::meta;
use binlog_proto::store::SchemaObject;
use binlog_types::{SchemaVersion, Ts};

use super::FollowError;
use super::reader::MetaReader;
use crate::TikvClient;

/// How many versions without a schema diff can follow each other. Each belongs to a failed step of
/// a DDL.
const MAX_VERSIONS_WITHOUT_DIFF: i64 = 64;

/// All databases and tables at a snapshot timestamp.
#[derive(Clone, Debug, Default)]
pub struct SchemaSnapshot {
    /// The timestamp of the snapshot.
    pub ts: Ts,
    /// The last schema version that was visible.
    pub version: SchemaVersion,
    /// Each database, followed by its tables. All have the schema version 0. Tables may be
    /// [packed](binlog_catalog::packed).
    pub objects: Vec<SchemaObject>,
}

impl SchemaSnapshot {
    /// Reads the schema at `ts`. TiKV's GC must not have passed `ts`.
    ///
    /// # Errors
    /// When TiKV fails, or has an invalid database or table.
    pub async fn read(tikv: &TikvClient, ts: Ts) -> Result<Self, FollowError> {
        Self::read_databases(tikv, ts, |_| true).await
    }

    /// Like [`SchemaSnapshot::read`], but only with the databases whose names are wanted.
    ///
    /// # Errors
    /// As [`SchemaSnapshot::read`].
    pub async fn read_databases(
        tikv: &TikvClient,
        ts: Ts,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<Self, FollowError> {
        let reader = MetaReader::new(tikv.clone());
        let mut objects = Vec::new();
        for database in reader.databases(ts).await? {
            let parsed = meta::parse_database(&database.json, SchemaVersion(0));
            if parsed.is_ok_and(|parsed| !is_wanted(&parsed.name)) {
                continue;
            }
            let id = database.id;
            let mut start_key = None;
            objects.push(database);
            loop {
                let page = reader.tables(id, start_key, ts).await?;
                objects.extend(page.tables.into_iter().map(binlog_catalog::packed::pack));
                start_key = page.next_key;
                if start_key.is_none() {
                    break;
                }
            }
        }
        Ok(SchemaSnapshot { ts, version: visible_version(&reader, ts).await?, objects })
    }
}

/// Returns the newest schema version that was visible at `ts`. TiDB raises the version first. The
/// version becomes visible with a second transaction, which writes its diff.
async fn visible_version(reader: &MetaReader, ts: Ts) -> Result<SchemaVersion, FollowError> {
    let Some(highest) = reader.version(ts).await? else { return Ok(SchemaVersion(0)) };
    let lowest = (highest.0 - MAX_VERSIONS_WITHOUT_DIFF).max(0);
    for version in (lowest + 1..=highest.0).rev().map(SchemaVersion) {
        let read = reader.diff(version, ts).await?;
        if read.diff.is_some() || read.requires_reload {
            return Ok(version);
        }
    }
    Ok(SchemaVersion(lowest))
}
