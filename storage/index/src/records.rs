//! Reassembles whole records from the store's fragments. Large records are spilled to a temporary
//! file to bound memory usage.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;

use binlog_catalog::PayloadReader as _;
use binlog_fs::Spool;
use binlog_storage::{Scan, Store};
use binlog_types::{CommitTs, Fragment, Range, RecordId};
use bytes::{Bytes, BytesMut};

use crate::error::Error;

const BATCH_BYTES: usize = 1 << 20;
/// Larger payloads are written to a file.
const MAX_MEMORY_BYTES: usize = 4 << 20;

/// A record with all its fragments.
#[derive(Debug)]
pub(crate) struct StoredRecord {
    pub(crate) id: RecordId,
    pub(crate) is_ddl: bool,
    /// Another pump may have this record, too. See [`crate::duplicates`].
    pub(crate) is_maybe_duplicate: bool,
    pub(crate) payload: Payload,
}

#[derive(Debug)]
pub(crate) enum Payload {
    Memory(Bytes),
    File(Arc<Spool>),
}

impl Payload {
    pub(crate) fn len(&self) -> u64 {
        match self {
            Payload::Memory(bytes) => bytes.len() as u64,
            Payload::File(file) => file.len(),
        }
    }
}

/// Reads the records of a store in order, up to the watermark at the time of each read.
#[derive(Debug)]
pub(crate) struct RecordReader {
    store: Store,
    /// Where to write large payloads.
    directory: PathBuf,
    /// Everything at or below this commit_ts was read.
    position: CommitTs,
    scan: Option<Scan>,
    fragments: VecDeque<Fragment>,
    /// A record that was put back.
    returned: Option<StoredRecord>,
}

impl RecordReader {
    pub(crate) fn new(store: Store, directory: PathBuf, after: CommitTs) -> Self {
        RecordReader {
            store,
            directory,
            position: after,
            scan: None,
            fragments: VecDeque::new(),
            returned: None,
        }
    }

    /// Everything at or below this commit_ts was read, once [`RecordReader::next`] has returned
    /// `None`.
    pub(crate) fn position(&self) -> CommitTs {
        self.position
    }

    /// The approximate read position, which also advances in the middle of a scan.
    pub(crate) fn progress(&self) -> CommitTs {
        match (&self.returned, &self.scan) {
            (Some(record), _) => record.id.commit_ts,
            (None, Some(scan)) => scan.complete_through(),
            (None, None) => self.position,
        }
    }

    /// Makes [`RecordReader::next`] return this record again.
    pub(crate) fn put_back(&mut self, record: StoredRecord) {
        self.returned = Some(record);
    }

    /// Returns the next record at or below `through`. Returns `None` if there is none yet.
    pub(crate) fn next(&mut self, through: CommitTs) -> Result<Option<StoredRecord>, Error> {
        if let Some(record) = self.returned.take() {
            return Ok(Some(record));
        }
        let Some(first) = self.next_fragment(through)? else { return Ok(None) };
        let id = RecordId { commit_ts: first.commit_ts, start_ts: first.start_ts };
        let is_ddl = first.ddl;
        // TiDB's commits carry a key in `extra`. Commits written by the resolver, which asks TiKV
        // for missing outcomes, do not.
        let is_maybe_duplicate = first.extra.is_empty() && !first.fake;
        if first.last {
            let payload = Payload::Memory(first.payload);
            return Ok(Some(StoredRecord { id, is_ddl, is_maybe_duplicate, payload }));
        }
        let mut memory = BytesMut::from(first.payload.as_ref());
        let mut file = None;
        loop {
            // A scan returns all fragments of a record or fails, so `None` is not expected here.
            let Some(fragment) = self.next_fragment(through)? else { return Ok(None) };
            memory.extend_from_slice(&fragment.payload);
            if memory.len() > MAX_MEMORY_BYTES || file.is_some() {
                let file = match &mut file {
                    Some(file) => file,
                    none => {
                        std::fs::create_dir_all(&self.directory)
                            .map_err(Error::file(&self.directory))?;
                        none.insert(Spool::new(&self.directory))
                    }
                };
                file.append(&memory).map_err(Error::file(&self.directory))?;
                memory.clear();
            }
            if fragment.last {
                let payload = match file {
                    Some(file) => Payload::File(Arc::new(file)),
                    None => Payload::Memory(memory.freeze()),
                };
                return Ok(Some(StoredRecord { id, is_ddl, is_maybe_duplicate, payload }));
            }
        }
    }

    fn next_fragment(&mut self, through: CommitTs) -> Result<Option<Fragment>, Error> {
        loop {
            if let Some(fragment) = self.fragments.pop_front() {
                return Ok(Some(fragment));
            }
            let scan = match &mut self.scan {
                Some(scan) => scan,
                None => {
                    let range = Range {
                        after: self.position,
                        through: through.min(self.store.watermark()),
                    };
                    if range.is_empty() {
                        return Ok(None);
                    }
                    self.scan.insert(self.store.scan(range)?)
                }
            };
            self.fragments = scan.next_batch(BATCH_BYTES)?.into();
            if self.fragments.is_empty() {
                self.position = self.position.max(scan.complete_through());
                self.scan = None;
            }
        }
    }
}
