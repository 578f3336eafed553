//! Fuzz targets for binlog files. No input may cause a panic, an endless loop, or a huge
//! allocation.

use std::fs;
use std::path::PathBuf;

use binlog_catalog::Ddl;
use binlog_catalog::ddl::{Statement, TextSchema, rename_databases};
use binlog_formats::files::{Archive, Decoder, FileName, MAGIC};
use binlog_types::{CommitTs, JobId, Range, SchemaVersion, StartTs};
use jiff::tz::TimeZone;

/// A target accepts any bytes.
pub type Target = fn(&[u8]);

/// The name and the function of each target.
pub const TARGETS: [(&str, Target); 3] =
    [("archive_record", record), ("archive_file", file), ("archive_statement", statement)];

/// Decodes the payload of a record.
pub fn record(data: &[u8]) {
    read(&framed(data), &mut [Decoder::as_written(), Decoder::typed(TimeZone::UTC)]);
}

fn framed(payload: &[u8]) -> Vec<u8> {
    let length = (payload.len() as u64).to_le_bytes();
    let checksum = crc32c::crc32c(payload).to_le_bytes();
    [&MAGIC.to_le_bytes()[..], &length, payload, &checksum].concat()
}

thread_local! {
    static DIR: PathBuf = std::env::temp_dir()
        .join(format!("binlog-fuzz-{}-{:?}", std::process::id(), std::thread::current().id()));
}

/// Reads a binlog file with these bytes, and another one with a valid record around them. Skips
/// corrupt records.
pub fn file(data: &[u8]) {
    let _ = FileName::parse(&String::from_utf8_lossy(data));
    read(data, &mut []);
    read(&[&framed(data), data].concat(), &mut []);
}

fn read(bytes: &[u8], decoders: &mut [Decoder]) {
    let dir = DIR.with(PathBuf::clone);
    let path = dir.join("binlog-0000000000000000-20190101010101");
    // Some file systems write a file to the disk at once if it replaces another.
    let _ = fs::remove_file(&path);
    let written = fs::create_dir_all(&dir).and_then(|()| fs::write(&path, bytes));
    let (Ok(()), Ok(archive)) = (written, Archive::open(&dir)) else { return };
    let all = Range { after: CommitTs::ZERO, through: CommitTs::MAX };
    let mut records = archive.records(all);
    while let Ok(Some(part)) = records.next_intact() {
        for decoder in &mut *decoders {
            let _ = decoder.events(part.clone());
        }
    }
    let mut records = archive.records(all).without_rows();
    while let Ok(Some(_)) = records.next_intact() {}
}

/// Parses a statement, and rewrites it.
pub fn statement(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let statement = Statement::parse(&text);
    let _ = statement.effects();
    let _ = statement.partitions_one_by_one();
    let _ = statement.added_primary_key();
    let _ = statement.as_plain_table();
    let _ = statement.with_first_clause("x");
    let _ = statement.with_collations(|_, _| Some("x".to_owned()));
    let _ = rename_databases(&text, |_| Some("x".to_owned()));
    let mut schema = TextSchema::default();
    for query in ["CREATE TABLE d.t (a INT PRIMARY KEY, c TEXT)", &text] {
        let _ = schema.complete_ddl(&mut text_ddl(query));
    }
}

/// A DDL as the Go drainer writes it.
pub fn text_ddl(query: &str) -> Ddl {
    Ddl {
        start_ts: StartTs::ZERO,
        commit_ts: CommitTs::new(1),
        job_id: JobId(0),
        job_type: 0,
        schema: String::new(),
        schema_version: SchemaVersion(0),
        query: query.to_owned(),
        user_query: String::new(),
        zone: None,
        changes: Vec::new(),
        early_index_drop: false,
    }
}
