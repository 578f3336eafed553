//! Keys of schema objects in TiKV. Below, `bytes key` stands for [`encode_bytes_key`].
//!
//! ```text
//! string   'm' | bytes key(name) | u64 's'
//! hash     'm' | bytes key(name) | u64 'h' | bytes key(field)
//! ```

use binlog_types::{JobId, SchemaVersion, TableId};
use bytes::Bytes;

use crate::codec::{Reader, decode_bytes_key, encode_bytes_key};

const HASH: u64 = b'h' as u64;
const STRING: u64 = b's' as u64;
const JOBS: &[u8] = b"DDLJobHistory";
const DATABASES: &[u8] = b"DBs";
const DATABASE_FIELD: &[u8] = b"DB:";
const TABLE_FIELD: &[u8] = b"Table:";

fn key_prefix(name: &[u8], kind: u64) -> Vec<u8> {
    let mut key = vec![b'm'];
    encode_bytes_key(&mut key, name);
    key.extend(kind.to_be_bytes());
    key
}

fn hash_key(name: &[u8], field: &[u8]) -> Bytes {
    let mut key = key_prefix(name, HASH);
    encode_bytes_key(&mut key, field);
    key.into()
}

fn hash_range(name: &[u8]) -> (Bytes, Bytes) {
    (key_prefix(name, HASH).into(), key_prefix(name, HASH + 1).into())
}

/// The key of the current schema version. Its value is decimal text.
pub fn schema_version_key() -> Bytes {
    key_prefix(b"SchemaVersionKey", STRING).into()
}

/// The key of a version's schema diff. Its value is JSON.
pub fn diff_key(version: SchemaVersion) -> Bytes {
    key_prefix(format!("Diff:{version}").as_bytes(), STRING).into()
}

/// The range `[start, end)` of all finished DDL jobs.
pub fn job_history_range() -> (Bytes, Bytes) {
    hash_range(JOBS)
}

/// The range `[start, end)` of the rows of `mysql.tidb_ddl_job`, which has the running DDL jobs
/// since TiDB 6.2.
pub fn running_jobs_range() -> (Bytes, Bytes) {
    let id = (JOB_TABLE_ID as u64 ^ 1 << 63).to_be_bytes();
    let key = |separator: &[u8]| [b"t", id.as_slice(), separator].concat().into();
    (key(b"_r"), key(b"_s"))
}

/// Returns the ID of the sequence that owns this key, or `None` for other keys. The key stores the
/// sequence's last reserved value, as decimal text.
pub fn sequence_of_key(key: &[u8]) -> Option<i64> {
    let mut reader = Reader::new(Bytes::copy_from_slice(key.strip_prefix(b"m")?));
    let name = decode_bytes_key(&mut reader).ok()?;
    let kind = reader.array().map(u64::from_be_bytes).ok()?;
    if !name.starts_with(DATABASE_FIELD) || kind != HASH {
        return None;
    }
    let field = decode_bytes_key(&mut reader).ok()?;
    str::from_utf8(field.strip_prefix(b"SID:")?).ok()?.parse().ok()
}

/// The key of a finished DDL job.
pub fn job_key(job: JobId) -> Bytes {
    hash_key(JOBS, &job.0.to_be_bytes())
}

/// The job ID in a key of [`job_history_range`]; `None` for other keys.
pub fn job_of_key(key: &[u8]) -> Option<JobId> {
    match MetaKey::parse(key)? {
        MetaKey::FinishedJob(id) => Some(id),
        _ => None,
    }
}

/// The range `[start, end)` of all databases.
pub fn databases_range() -> (Bytes, Bytes) {
    hash_range(DATABASES)
}

/// The key of a database.
pub fn database_key(id: i64) -> Bytes {
    hash_key(DATABASES, format!("DB:{id}").as_bytes())
}

/// The key range `[start, end)` of a database's tables. The range also contains other entries, for
/// which [`super::table_object`] returns `None`.
pub fn tables_range(database_id: i64) -> (Bytes, Bytes) {
    hash_range(format!("DB:{database_id}").as_bytes())
}

/// The key of a table.
pub fn table_key(database_id: i64, table: TableId) -> Bytes {
    hash_key(format!("DB:{database_id}").as_bytes(), format!("Table:{table}").as_bytes())
}

/// The key of a table's highest reserved ID, as text. `kind` is `TID`, `IID` or `TARID`:
/// <https://github.com/pingcap/tidb/blob/v8.5.0/pkg/meta/meta_autoid.go>.
pub fn counter_key(database_id: i64, kind: &str, table: TableId) -> Bytes {
    hash_key(format!("DB:{database_id}").as_bytes(), format!("{kind}:{table}").as_bytes())
}

/// A parsed key of TiDB's schema metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetaKey {
    /// The database with this ID.
    Database(i64),
    /// A table.
    Table {
        /// The ID of its database.
        database: i64,
        /// The table's ID.
        id: TableId,
    },
    /// The schema diff of a version.
    Diff(SchemaVersion),
    /// A job in the history.
    FinishedJob(JobId),
}

impl MetaKey {
    /// Parses a key. Returns `None` for all others, such as the counters of AUTO_INCREMENT.
    pub fn parse(key: &[u8]) -> Option<Self> {
        let number_after = |prefix: &[u8], text: &[u8]| {
            str::from_utf8(text.strip_prefix(prefix)?).ok()?.parse().ok()
        };
        let mut reader = Reader::new(Bytes::copy_from_slice(key.strip_prefix(b"m")?));
        let name = decode_bytes_key(&mut reader).ok()?;
        let field = match reader.array().map(u64::from_be_bytes).ok()? {
            STRING => {
                return number_after(b"Diff:", &name)
                    .map(|version| MetaKey::Diff(SchemaVersion(version)));
            }
            HASH => decode_bytes_key(&mut reader).ok()?,
            _ => return None,
        };
        if !reader.is_empty() {
            return None;
        }
        Some(match name.as_slice() {
            JOBS => MetaKey::FinishedJob(JobId(i64::from_be_bytes(field.try_into().ok()?))),
            DATABASES => MetaKey::Database(number_after(DATABASE_FIELD, &field)?),
            _ => MetaKey::Table {
                database: number_after(DATABASE_FIELD, &name)?,
                id: TableId(number_after(TABLE_FIELD, &field)?),
            },
        })
    }
}

/// Whether the key belongs to a table or a database.
pub(super) fn is_object_key(key: &[u8]) -> bool {
    matches!(MetaKey::parse(key), Some(MetaKey::Database(_) | MetaKey::Table { .. }))
}

/// The ID of `mysql.tidb_ddl_job`.
pub const JOB_TABLE_ID: i64 = (1 << 48) - 2;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_equal_those_of_tidb() {
        assert_eq!(
            schema_version_key(),
            b"mSchemaVe\xffrsionKey\xff\0\0\0\0\0\0\0\0\xf7\0\0\0\0\0\0\0s"[..]
        );
        assert_eq!(
            job_key(JobId(3)),
            b"mDDLJobHi\xffstory\0\0\0\xfc\0\0\0\0\0\0\0h\0\0\0\0\0\0\0\x03\xff\0\0\0\0\0\0\0\0\xf7"[..]
        );
        assert_eq!(job_of_key(&job_key(JobId(3))), Some(JobId(3)));
        assert_eq!((job_of_key(&table_key(1, TableId(10))), job_of_key(b"m")), (None, None));
        assert!(is_object_key(&table_key(1, TableId(10))) && is_object_key(&database_key(1)));
        assert!(!is_object_key(&hash_key(b"DB:1", b"TID:10")));
        assert!(!is_object_key(b"m"));
        let (start, end) = tables_range(1);
        assert!(start < table_key(1, TableId(1)) && table_key(1, TableId(1)) < end);
        assert!(!(start..end).contains(&table_key(10, TableId(1))));
        let (start, end) = databases_range();
        assert!((start..end).contains(&database_key(1)));
    }
}
