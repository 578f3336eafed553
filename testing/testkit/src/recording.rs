//! Writes the files of a capture, which [`fixtures`](crate::fixtures) and
//! [`change_feed`](crate::change_feed) read. `testdata/README.md` describes them.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use binlog_proto::cdcpb::{ChangeDataEvent, ChangeDataRequest};
use binlog_types::{Ts, utc};
use bytes::{BufMut as _, Bytes};
use prost::Message as _;
use tempfile::TempDir;

use crate::DatabaseContents;
use crate::fixtures::{CapturePoint, WriteFrame, testdata_dir};
use crate::zstd::zstd;

/// A message of the change feed of a cluster with one store.
#[derive(Debug)]
pub enum FeedMessage {
    /// The client sent it.
    Request(ChangeDataRequest),
    /// The store sent it.
    Event(ChangeDataEvent),
}

/// A capture that is being written. It appears in `testdata/` only with [`Self::finish`].
#[derive(Debug)]
pub struct Recording {
    folder: TempDir,
    target: PathBuf,
    points: BTreeMap<String, CapturePoint>,
}

impl Recording {
    /// Begins the capture `name`, which is a path in `testdata/`.
    ///
    /// # Errors
    /// When `testdata/` cannot be written.
    pub fn begin(name: &str) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir_in(testdata_dir())?;
        Ok(Recording { folder, target: testdata_dir().join(name), points: BTreeMap::new() })
    }

    /// Saves the tables at a point.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn add_point(
        &mut self,
        name: &str,
        tso: Ts,
        contents: &DatabaseContents,
    ) -> anyhow::Result<()> {
        self.points.insert(name.to_owned(), CapturePoint { tso, utc: utc(tso) });
        let folder = self.folder.path().join("contents").join(name);
        fs::create_dir_all(&folder)?;
        // Git keeps no empty directory.
        fs::write(folder.join("schema.sql"), &contents.schema_sql)?;
        for ((schema, table), rows) in &contents.tables {
            let file = format!("contents/{name}/{}.{}.tsv", file_name(schema), file_name(table));
            self.save(&file, &rows.to_tsv())?;
        }
        Ok(())
    }

    /// Saves TiDB's calls of `WriteBinlog`, and its schema objects in TiKV after the last one.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn add_binlogs(
        &self,
        writes: &[WriteFrame],
        meta: &[(Bytes, Bytes)],
    ) -> anyhow::Result<()> {
        let mut bytes = Vec::new();
        for frame in writes {
            bytes.put_u64_le(frame.at_ns);
            bytes.put_u8(frame.pump);
            bytes.put_u64_le(frame.cluster_id);
            bytes.put_u32_le(frame.payload.len().try_into()?);
            bytes.put_slice(&frame.payload);
        }
        self.save("writes.bin", &bytes)?;
        bytes.clear();
        for (key, value) in meta {
            bytes.put_u32_le(key.len().try_into()?);
            bytes.put_u32_le(value.len().try_into()?);
            bytes.put_slice(key);
            bytes.put_slice(value);
        }
        self.save("meta.bin", &bytes)
    }

    /// Saves a change feed. Each message has its time since 1970.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn add_feed(&self, messages: &[(Duration, FeedMessage)]) -> anyhow::Result<()> {
        const STORE: u8 = 1;
        let mut bytes = Vec::new();
        for (time, message) in messages {
            let (kind, body) = match message {
                FeedMessage::Request(request) => (0, request.encode_to_vec()),
                FeedMessage::Event(event) => (1, event.encode_to_vec()),
            };
            bytes.put_u64_le(time.as_nanos().try_into()?);
            bytes.put_slice(&[STORE, kind]);
            bytes.put_u32_le(body.len().try_into()?);
            bytes.put_slice(&body);
        }
        self.save("feed.bin", &bytes)
    }

    /// Puts the capture in its place, instead of an earlier one with this name.
    ///
    /// # Errors
    /// When `testdata/` cannot be written.
    pub fn finish(self) -> anyhow::Result<()> {
        fs::write(
            self.folder.path().join("points.json"),
            serde_json::to_string_pretty(&self.points)? + "\n",
        )?;
        fs::create_dir_all(&self.target)?;
        fs::remove_dir_all(&self.target)?;
        Ok(fs::rename(self.folder.path(), &self.target)?)
    }

    fn save(&self, file: &str, plain: &[u8]) -> anyhow::Result<()> {
        Ok(fs::write(self.folder.path().join(format!("{file}.zst")), zstd(plain)?)?)
    }
}

/// Writes each special character as `@` and four hex digits. TiDB's names have no larger
/// characters.
fn file_name(name: &str) -> String {
    let escape = |c: char| {
        if c.is_ascii_alphanumeric() || c == '_' {
            c.to_string()
        } else {
            format!("@{:04x}", u32::from(c))
        }
    };
    name.chars().map(escape).collect()
}
