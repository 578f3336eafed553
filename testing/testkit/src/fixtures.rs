//! Reads captured traffic of a real TiDB: the binlogs that it wrote to pumps, its schema in TiKV,
//! and the contents of its tables. `testdata/README.md` describes the captures.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use binlog_proto::kvrpcpb::MvccGetByKeyResponse;
use binlog_types::{StartTs, Ts};
use bytes::{Buf as _, Bytes};
use prost::Message as _;
use serde::{Deserialize, Serialize};

use crate::{DatabaseContents, TableContents, unzstd};

/// A captured `WriteBinlog` call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteFrame {
    /// Time of arrival, in nanoseconds since 1970.
    pub at_ns: u64,
    /// The number of the pump.
    pub pump: u8,
    /// The cluster id in the request.
    pub cluster_id: u64,
    /// An encoded `binlog.Binlog`.
    pub payload: Bytes,
}

/// A point of a capture, at which its tables were recorded.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct CapturePoint {
    /// PD's timestamp at this point.
    pub tso: Ts,
    /// The time in UTC.
    pub utc: String,
}

/// TiKV's response to `MvccGetByKey` for the primary key of a transaction.
#[derive(Clone, Debug, PartialEq)]
pub struct MvccAnswer {
    /// The transaction's start_ts.
    pub start_ts: StartTs,
    /// The transaction's primary key.
    pub key: Bytes,
    /// The response.
    pub response: MvccGetByKeyResponse,
}

/// A message between the Go implementation's programs and their servers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The gRPC method, for example `/pdpb.PD/Tso`.
    pub method: String,
    /// Whether it is a request. Otherwise it is a response.
    pub is_request: bool,
    /// The encoded message.
    pub bytes: Bytes,
}

/// The directory of the captures.
pub fn testdata_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../testdata")
}

/// All `WriteBinlog` calls of a capture, in order of arrival.
///
/// # Errors
/// When the capture is missing or damaged.
pub fn writes(name: &str) -> anyhow::Result<Vec<WriteFrame>> {
    let mut bytes = load(&testdata_dir().join(name).join("writes.bin.zst"))?;
    let mut frames = Vec::new();
    while bytes.has_remaining() {
        ensure!(bytes.len() >= 21, "{name}: the last write is cut off");
        let at_ns = bytes.get_u64_le();
        let pump = bytes.get_u8();
        let cluster_id = bytes.get_u64_le();
        let length = bytes.get_u32_le() as usize;
        frames.push(WriteFrame { at_ns, pump, cluster_id, payload: take(&mut bytes, length)? });
    }
    Ok(frames)
}

/// Writes the binlog files that the Go drainer made from a capture into `dir`.
///
/// # Errors
/// When the capture has none.
pub fn unpack_drainer_files(name: &str, dir: &Path) -> anyhow::Result<()> {
    let from = testdata_dir().join(name).join("drainer-file");
    for entry in fs::read_dir(&from).with_context(|| from.display().to_string())? {
        let path = entry?.path();
        let stem = path.file_stem().context("a name")?;
        fs::write(dir.join(stem), load(&path)?)?;
    }
    Ok(())
}

/// The values of the messages that the Go drainer wrote to Kafka. `file` is a path in
/// `testdata/kafka`, such as `seed/messages`.
///
/// # Errors
/// When the file is missing or damaged.
pub fn kafka_messages(file: &str) -> anyhow::Result<Vec<Bytes>> {
    let mut bytes = load(&testdata_dir().join(format!("kafka/{file}.bin.zst")))?;
    let mut messages = Vec::new();
    while bytes.has_remaining() {
        // Offset and timestamp.
        take(&mut bytes, 16)?;
        ensure!(u32_le(&mut bytes)? == u32::MAX as usize, "{file}: a message has a key");
        let length = u32_le(&mut bytes)?;
        messages.push(take(&mut bytes, length)?);
    }
    Ok(messages)
}

/// The output of the Go reparo for these files.
///
/// # Errors
/// When the capture has none.
pub fn reparo_print(name: &str) -> anyhow::Result<Bytes> {
    load(&testdata_dir().join(name).join("reparo-print.txt.zst"))
}

/// The binlogs that the Go pump `pump` sent in response to `PullBinlogs`, without fake binlogs.
/// Each is an `Entity.payload`.
///
/// # Errors
/// When the capture is missing or damaged.
pub fn pulled(name: &str, pump: u8) -> anyhow::Result<Vec<Bytes>> {
    let mut bytes = load(&testdata_dir().join(name).join(format!("pulled-{pump}.bin.zst")))?;
    let mut payloads = Vec::new();
    while bytes.has_remaining() {
        let length = u32_le(&mut bytes)?;
        payloads.push(take(&mut bytes, length)?);
    }
    Ok(payloads)
}

/// TiDB's schema objects in TiKV (keys from `m` to `n`) at the end of a capture, sorted by key.
///
/// # Errors
/// When the capture is missing or damaged.
pub fn meta(name: &str) -> anyhow::Result<Vec<(Bytes, Bytes)>> {
    let mut bytes = load(&testdata_dir().join(name).join("meta.bin.zst"))?;
    let mut pairs = Vec::new();
    while bytes.has_remaining() {
        let key = u32_le(&mut bytes)?;
        let value = u32_le(&mut bytes)?;
        pairs.push((take(&mut bytes, key)?, take(&mut bytes, value)?));
    }
    pairs.sort();
    Ok(pairs)
}

/// The points of a capture at which its tables were recorded, by name.
///
/// # Errors
/// When the capture is missing or damaged.
pub fn points(name: &str) -> anyhow::Result<BTreeMap<String, CapturePoint>> {
    let path = testdata_dir().join(name).join("points.json");
    Ok(serde_json::from_slice(&fs::read(&path).with_context(|| path.display().to_string())?)?)
}

/// The contents of all user tables at a point of a capture.
///
/// # Errors
/// When the capture is missing or damaged.
pub fn contents(name: &str, point: &str) -> anyhow::Result<DatabaseContents> {
    let folder = testdata_dir().join(name).join("contents").join(point);
    let mut contents = DatabaseContents::default();
    for entry in fs::read_dir(&folder).with_context(|| folder.display().to_string())? {
        let path = entry?.path();
        let file =
            path.file_name().and_then(|f| f.to_str()).context("a file name that is no text")?;
        if file == "schema.sql" {
            contents.schema_sql = fs::read_to_string(&path)?;
        } else if let Some(stem) = file.strip_suffix(".tsv.zst") {
            let (schema, table) =
                stem.split_once('.').with_context(|| format!("{stem}: no schema.table"))?;
            let names = (plain_name(schema)?, plain_name(table)?);
            let table = TableContents::from_tsv(&load(&path)?)
                .with_context(|| path.display().to_string())?;
            contents.tables.insert(names, table);
        }
    }
    Ok(contents)
}

/// TiKV's responses about the transactions of a capture. Only the capture `crash` has them. The
/// first three are for the transactions whose commit binlog never arrived.
///
/// # Errors
/// When the capture is missing or damaged.
pub fn mvcc(name: &str) -> anyhow::Result<Vec<MvccAnswer>> {
    #[derive(Deserialize)]
    struct Line {
        start_ts: StartTs,
        key: String,
        response_hex: String,
    }
    let text = load(&testdata_dir().join(name).join("mvcc.jsonl.zst"))?;
    text.split(|&b| b == b'\n')
        .filter(|line| !line.is_empty())
        .map(|line| {
            let line: Line = serde_json::from_slice(line)?;
            Ok(MvccAnswer {
                start_ts: line.start_ts,
                key: unhex(&line.key)?.into(),
                response: MvccGetByKeyResponse::decode(unhex(&line.response_hex)?.as_slice())?,
            })
        })
        .collect()
}

/// The messages between the Go implementation's programs and PD with its etcd (`pd`) or TiKV
/// (`kv`), without failed calls.
///
/// # Errors
/// When the capture is missing or damaged.
pub fn conversation(name: &str) -> anyhow::Result<Vec<Message>> {
    #[derive(Deserialize)]
    struct Line {
        method: String,
        dir: String,
        #[serde(default)]
        hex: String,
    }
    let text = load(&testdata_dir().join("conversations").join(format!("{name}.jsonl.zst")))?;
    let mut messages = Vec::new();
    for line in text.split(|&b| b == b'\n').filter(|line| !line.is_empty()) {
        let Line { method, dir, hex } = serde_json::from_slice(line)?;
        if dir != "error" {
            messages.push(Message {
                method,
                is_request: dir == "request",
                bytes: unhex(&hex)?.into(),
            });
        }
    }
    Ok(messages)
}

pub(crate) fn load(path: &Path) -> anyhow::Result<Bytes> {
    let compressed = fs::read(path).with_context(|| path.display().to_string())?;
    Ok(unzstd(&compressed).with_context(|| path.display().to_string())?.into())
}

fn u32_le(bytes: &mut Bytes) -> anyhow::Result<usize> {
    ensure!(bytes.len() >= 4, "the last length is incomplete");
    Ok(bytes.get_u32_le() as usize)
}

fn take(bytes: &mut Bytes, length: usize) -> anyhow::Result<Bytes> {
    ensure!(bytes.len() >= length, "{length} bytes expected, {} left", bytes.len());
    Ok(bytes.split_to(length))
}

fn unhex(text: &str) -> anyhow::Result<Vec<u8>> {
    ensure!(text.len().is_multiple_of(2) && text.is_ascii(), "no hex: {text:?}");
    (0..text.len()).step_by(2).map(|at| Ok(u8::from_str_radix(&text[at..at + 2], 16)?)).collect()
}

/// Decodes a file name, in which `@` and four hex digits stand for a special character.
fn plain_name(file: &str) -> anyhow::Result<String> {
    let mut parts = file.split('@');
    let mut name = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (code, rest) =
            part.split_at_checked(4).with_context(|| format!("{file}: @ without four digits"))?;
        name.push(
            char::from_u32(u32::from_str_radix(code, 16)?)
                .with_context(|| format!("{file}: no character"))?,
        );
        name.push_str(rest);
    }
    Ok(name)
}

#[cfg(test)]
mod tests {
    use binlog_proto::binlog::{Binlog, BinlogType};

    use super::*;

    const ALL: [&str; 5] = ["seed", "txn", "types", "ddl", "crash"];

    #[test]
    fn all_captures_can_be_read() {
        for name in ALL {
            let frames = writes(name).unwrap();
            assert!(frames.is_sorted_by_key(|frame| frame.at_ns));
            for frame in &frames {
                Binlog::decode(frame.payload.clone()).unwrap();
            }
            assert!(meta(name).unwrap().iter().all(|(key, _)| key.starts_with(b"m")));
            points(name).unwrap();
            assert!(!contents(name, "end").unwrap().tables.is_empty());
        }
    }

    #[test]
    fn the_original_pumps_sent_all_commits() {
        for (name, pumps) in [("seed", 1), ("txn", 3), ("ddl", 1)] {
            let mut committed: Vec<i64> = writes(name)
                .unwrap()
                .iter()
                .map(|frame| Binlog::decode(frame.payload.clone()).unwrap())
                .filter(|binlog| binlog.tp() == BinlogType::Commit)
                .map(|binlog| binlog.commit_ts)
                .collect();
            let mut pulled: Vec<i64> = (0..pumps)
                .flat_map(|pump| pulled(name, pump).unwrap())
                .map(|payload| Binlog::decode(payload).unwrap().commit_ts)
                .collect();
            committed.sort_unstable();
            pulled.sort_unstable();
            assert_eq!(committed, pulled, "{name}");
        }
    }

    #[test]
    fn special_characters_in_file_names_are_decoded() {
        let contents = contents("types", "end").unwrap();
        assert!(contents.tables.contains_key(&("types".to_owned(), "we`ird na.me-表".to_owned())));
        assert!(contents.schema_sql.contains("CREATE TABLE `bits`"));
        for table in contents.tables.values() {
            assert_eq!(
                TableContents::new(table.columns.clone(), table.rows.clone()).rows,
                table.rows
            );
        }
    }

    #[test]
    fn the_unresolved_transactions_come_first() {
        let answers = mvcc("crash").unwrap();
        let with_commit: Vec<bool> = answers
            .iter()
            .map(|answer| {
                writes("crash").unwrap().iter().any(|frame| {
                    let binlog = Binlog::decode(frame.payload.clone()).unwrap();
                    binlog.start_ts == answer.start_ts.as_i64()
                        && binlog.tp() != BinlogType::Prewrite
                })
            })
            .collect();
        assert_eq!(with_commit[..4], [false, false, false, true]);
    }
}
