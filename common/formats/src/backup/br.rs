//! Reads the metadata of BR, TiDB's backup tool.

use std::io::{self, BufReader, Read as _, Seek as _, SeekFrom};
use std::path::Path;

use binlog_object_store::Location;
use binlog_types::{ClusterId, varint};
use prost::Message as _;

use crate::backup::full_backup::{Backup, BackupKind, TableName, checked_tso};

/// The size limit for a metadata file. Even a backup with millions of tables stays below it.
const MAX_META_BYTES: u64 = 2 << 30;
/// The field of `BackupMeta` that lists the data files. The reader drops it. In a `MetaFile`, the
/// same field number holds raw ranges, which are not needed either.
const FILES_FIELD: u64 = 4;
/// The most metadata files that are read for the list of tables.
const MAX_META_FILES: usize = 1000;
/// BR saves the system tables in databases with this prefix, and drops these after a restore. See
/// `TemporaryDBName` in <https://github.com/pingcap/tidb/blob/v6.5.0/br/pkg/utils/schema.go>.
const TEMPORARY_DATABASE: &str = "__TiDB_BR_Temporary_";

/// The metadata of TiDB's backup tool BR: the fields of `backup.BackupMeta` that are needed.
#[derive(Clone, PartialEq, prost::Message)]
struct BackupMeta {
    #[prost(uint64, tag = "1")]
    cluster_id: u64,
    #[prost(string, tag = "2")]
    cluster_version: String,
    #[prost(uint64, tag = "5")]
    start_version: u64,
    #[prost(uint64, tag = "6")]
    end_version: u64,
    #[prost(message, repeated, tag = "7")]
    schemas: Vec<Schema>,
    #[prost(bool, tag = "8")]
    is_raw_kv: bool,
    /// The index of the files that hold the schemas. Only version 2 of BR's format has it.
    #[prost(message, optional, tag = "14")]
    schema_index: Option<MetaFile>,
    #[prost(bool, tag = "21")]
    is_txn_kv: bool,
}

/// `backup.MetaFile`: holds schemas, and names further metadata files in the directory of
/// `backupmeta`.
#[derive(Clone, PartialEq, prost::Message)]
struct MetaFile {
    #[prost(message, repeated, tag = "1")]
    meta_files: Vec<BackupFile>,
    #[prost(message, repeated, tag = "3")]
    schemas: Vec<Schema>,
}

/// `backup.File`.
#[derive(Clone, PartialEq, prost::Message)]
struct BackupFile {
    #[prost(string, tag = "1")]
    name: String,
}

/// `backup.Schema`.
#[derive(Clone, PartialEq, prost::Message)]
struct Schema {
    /// The database as TiDB's JSON.
    #[prost(bytes = "vec", tag = "1")]
    db: Vec<u8>,
    /// The table as TiDB's JSON. Empty: the database has no tables.
    #[prost(bytes = "vec", tag = "2")]
    table: Vec<u8>,
}

/// Reads a `backupmeta`.
pub(crate) fn read(file: &Location) -> Result<Backup, String> {
    parse(&read_without_file_list(file).map_err(|e| e.to_string())?, &file.directory())
}

/// Reads a metadata file without the fields that list data files, which take most of its size. If
/// the file is not protobuf, reading stops early, and decoding the result fails.
fn read_without_file_list(file: &Location) -> io::Result<Vec<u8>> {
    let mut content = file.open()?;
    let mut bytes = Vec::new();
    let size = content.seek(SeekFrom::End(0))?;
    if size > MAX_META_BYTES {
        return Err(io::Error::other(format!(
            "it has {size} bytes, but the limit for metadata is {MAX_META_BYTES}"
        )));
    }
    content.rewind()?;
    let mut content = BufReader::new(content);
    loop {
        let start = bytes.len();
        let Some(key) = copy_varint(&mut content, &mut bytes)? else { return Ok(bytes) };
        // A protobuf key is a field number and a wire type.
        let length = match (key >> 3, key & 7) {
            (1.., 0) => copy_varint(&mut content, &mut bytes)?.map(|_| 0),
            (1.., 1) => Some(8),
            (1.., 2) => copy_varint(&mut content, &mut bytes)?.filter(|length| *length <= size),
            (1.., 5) => Some(4),
            _ => None,
        };
        let Some(length) = length else { return Ok(bytes) };
        let is_whole = content.by_ref().take(length).read_to_end(&mut bytes)? as u64 == length;
        if is_whole && key == FILES_FIELD << 3 | 2 {
            bytes.truncate(start);
        }
    }
}

/// Copies a varint to `out`, and returns its value. Returns `None` if it is truncated or too long.
fn copy_varint(content: &mut impl io::BufRead, out: &mut Vec<u8>) -> io::Result<Option<u64>> {
    let mut byte = [0];
    let next_byte = || -> io::Result<u8> {
        content.read_exact(&mut byte)?;
        out.push(byte[0]);
        Ok(byte[0])
    };
    match varint::read(next_byte) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(None),
        number => number,
    }
}

fn parse(bytes: &[u8], dir: &Location) -> Result<Backup, String> {
    let meta = BackupMeta::decode(bytes).map_err(|e| {
        format!(
            "it is not a backupmeta, or is encrypted: {e}. Give the backup's end-version as \
             -after-tso"
        )
    })?;
    if meta.is_raw_kv || meta.is_txn_kv {
        return Err("it is a backup of raw keys, which has no tables".to_owned());
    }
    let tso = checked_tso(meta.end_version, "end_version")?;
    let mut schemas = meta.schemas.clone();
    let result =
        meta.schema_index.as_ref().map(|index| read_schemas(index, dir, &mut 0, &mut schemas));
    let incomplete_note = match result {
        Some(Err(why)) => format!(" (its list of tables is incomplete: {why})"),
        _ => String::new(),
    };
    schemas.retain(|s| {
        !json_name(&s.db, "db_name").is_some_and(|name| name.starts_with(TEMPORARY_DATABASE))
    });
    let table_count = schemas.iter().filter(|s| !s.table.is_empty()).count();
    let mut databases: Vec<String> =
        schemas.iter().filter_map(|s| json_name(&s.db, "db_name")).collect();
    databases.sort();
    databases.dedup();
    let knows_all_tables = incomplete_note.is_empty();
    let contents = match databases.len() {
        0 => incomplete_note,
        _ => format!(
            " with {table_count} tables of the databases {}{incomplete_note}",
            databases.join(", ")
        ),
    };
    let incremental_note = match meta.start_version {
        start if start == 0 || start == meta.end_version => String::new(),
        start => format!(" (incremental, with the changes after {start})"),
    };
    let description = format!(
        "backup by BR{incremental_note} of cluster {}{contents}: BackupTS {tso}",
        meta.cluster_id
    );
    let cluster = Some(ClusterId(meta.cluster_id)).filter(|c| c.0 != 0);
    let tables =
        if knows_all_tables { schemas.iter().filter_map(table_name).collect() } else { Vec::new() };
    let is_incremental = !incremental_note.is_empty();
    Ok(Backup { tso, cluster, description, kind: BackupKind::Br { tables, is_incremental } })
}

/// Recursively collects the schemas from `index` and the files that it names. A failure is not
/// fatal: a restore works without the list of tables.
fn read_schemas(
    index: &MetaFile,
    dir: &Location,
    files_read: &mut usize,
    out: &mut Vec<Schema>,
) -> Result<(), String> {
    out.extend_from_slice(&index.schemas);
    for BackupFile { name } in &index.meta_files {
        *files_read += 1;
        if *files_read > MAX_META_FILES {
            return Err(format!("it has more than {MAX_META_FILES} files"));
        }
        // Ignore any directory in `name`: the files are next to `backupmeta`.
        let name = Path::new(name)
            .file_name()
            .ok_or_else(|| format!("{name:?} is not the name of a file"))?;
        let file = dir.join(&name.to_string_lossy());
        let with_path = |why: String| format!("{}: {why}", file.path().display());
        let bytes = read_without_file_list(&file).map_err(|e| with_path(e.to_string()))?;
        let nested_index =
            MetaFile::decode(bytes.as_slice()).map_err(|e| with_path(e.to_string()))?;
        read_schemas(&nested_index, dir, files_read, out)?;
    }
    Ok(())
}

/// Reads the name from a JSON such as `{"db_name":{"O":"shop", …}, …}`.
fn json_name(json: &[u8], key: &str) -> Option<String> {
    let json: serde_json::Value = serde_json::from_slice(json).ok()?;
    Some(json.get(key)?.get("O")?.as_str()?.to_owned())
}

fn table_name(schema: &Schema) -> Option<TableName> {
    Some((json_name(&schema.db, "db_name")?, json_name(&schema.table, "name")?))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const TSO: u64 = 420_747_102_018_863_124;

    #[test]
    fn a_real_backupmeta_is_read() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../testdata/dumps/br/backupmeta");
        let backup = read(&Location::local(Path::new(path))).unwrap();
        let tables = vec![("shop".to_owned(), "notes".to_owned())];
        assert_eq!(backup.kind, BackupKind::Br { tables, is_incremental: false });
        assert_eq!(backup.tso.raw(), 471_418_138_086_866_951);
    }

    #[test]
    fn position_and_cluster_of_a_backupmeta_are_read() {
        let schema = Schema {
            db: br#"{"id":2,"db_name":{"O":"Shop","L":"shop"}}"#.to_vec(),
            table: br#"{"name":{"O":"t"}}"#.to_vec(),
        };
        let system = Schema {
            db: br#"{"id":1,"db_name":{"O":"__TiDB_BR_Temporary_mysql"}}"#.to_vec(),
            table: br#"{"name":{"O":"user"}}"#.to_vec(),
        };
        let meta = BackupMeta {
            cluster_id: 7,
            start_version: TSO,
            end_version: TSO,
            schemas: vec![system, schema],
            ..BackupMeta::default()
        };
        let mut bytes = meta.encode_to_vec();
        // A field that is not known here.
        bytes.extend([0x7a, 0x01, 0x78]);
        let here = tempfile::tempdir().unwrap();
        let of = |bytes: &[u8]| parse(bytes, &Location::local(here.path()));
        let backup = of(&bytes).unwrap();
        assert_eq!((backup.tso.raw(), backup.cluster), (TSO, Some(ClusterId(7))));
        let tables = vec![("Shop".to_owned(), "t".to_owned())];
        assert_eq!(backup.kind, BackupKind::Br { tables, is_incremental: false });
        assert!(
            backup.description.contains("1 tables of the databases Shop"),
            "{}",
            backup.description
        );
        let raw = BackupMeta { is_raw_kv: true, ..meta.clone() };
        assert!(of(&raw.encode_to_vec()).unwrap_err().contains("raw keys"));
        let without_tso = BackupMeta { end_version: 0, ..meta.clone() };
        assert!(
            of(&without_tso.encode_to_vec()).unwrap_err().contains("end_version 0 is not a TSO")
        );
        assert!(of(b"\xff\xff\xff").unwrap_err().contains("it is not a backupmeta"));

        // The second version: an index that leads to files, which may lead to others.
        let file = |name: &str| BackupFile { name: name.to_owned() };
        let index = MetaFile { meta_files: vec![file("backupmeta.schema.1")], schemas: Vec::new() };
        let second = BackupMeta { schemas: Vec::new(), schema_index: Some(index), ..meta.clone() };
        let of_second = || of(&second.encode_to_vec()).unwrap().description;
        assert!(of_second().contains("its list of tables is incomplete"), "{}", of_second());
        let first = MetaFile {
            meta_files: vec![file("backupmeta.schema.2")],
            schemas: meta.schemas.clone(),
        };
        fs::write(here.path().join("backupmeta.schema.1"), first.encode_to_vec()).unwrap();
        let last = MetaFile { meta_files: Vec::new(), schemas: meta.schemas };
        fs::write(here.path().join("backupmeta.schema.2"), last.encode_to_vec()).unwrap();
        assert!(of_second().contains("2 tables of the databases Shop:"), "{}", of_second());

        let store = binlog_testkit::S3Server::start();
        let bucket = Location::new(store.url("br").as_ref()).unwrap().bucket().unwrap();
        bucket.create("backupmeta", &second.encode_to_vec()).unwrap();
        for name in ["backupmeta.schema.1", "backupmeta.schema.2"] {
            bucket.upload(name, &here.path().join(name)).unwrap();
        }
        for path in ["br", "br/backupmeta"] {
            assert_eq!(Backup::read(store.url(path).as_ref()).unwrap().description, of_second());
        }
    }
}
