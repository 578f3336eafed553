//! The saved copies of one pump, and their states.

use std::collections::BTreeMap;
use std::path::Path;

use binlog_proto::saved::{Page, SavedCopy, State};
use binlog_storage::internals::{CopyDb, CopyId};
use binlog_types::{CommitTs, JobId, Ts, local_time};
use parking_lot::Mutex;
use prost::Message as _;

use crate::error::Error;

/// The name of the saved copies' subdirectory in the data directory.
pub const DIRECTORY: &str = "dropped";
/// The newest copy format that this release can read.
pub const FORMAT: u32 = 1;

/// The saved copies of one pump. All methods may block on disk I/O.
#[derive(Debug)]
pub struct CopyStore {
    pub(crate) db: CopyDb,
    /// A cache of the headers in `db`. Writers hold the lock while they write, so that no page can
    /// be added to a copy after its removal.
    headers: Mutex<BTreeMap<CopyId, SavedCopy>>,
}

/// The key of a copy.
pub fn id_of(copy: &SavedCopy) -> CopyId {
    CopyId { commit_ts: CommitTs::new(copy.commit_ts), job: JobId(copy.job_id) }
}

/// Describes a copy's state, as the rest of a sentence that begins with "the copy".
pub fn describe_state(copy: &SavedCopy) -> String {
    let time = local_time(Ts::new(copy.ended_ts));
    match copy.state() {
        State::Copying => format!("is not complete yet: it has {} rows so far", copy.rows),
        State::Complete => format!("has {} rows", copy.rows),
        State::GivenUp => format!("was given up at {time}: {}", copy.problem),
        State::Evicted => format!("was evicted at {time}, to make room"),
        State::Removed => format!("was removed by an operator at {time}"),
    }
}

#[allow(clippy::missing_errors_doc, reason = "all fail with the disk, or on damaged files")]
impl CopyStore {
    /// Opens or creates the copies in `dir`.
    pub fn open(dir: &Path) -> Result<Self, Error> {
        Self::of(CopyDb::open(dir)?)
    }

    /// Opens the copies of a stopped pump.
    pub fn open_read_only(dir: &Path) -> Result<Self, Error> {
        Self::of(CopyDb::open_read_only(dir)?)
    }

    fn of(db: CopyDb) -> Result<Self, Error> {
        let mut headers = BTreeMap::new();
        for bytes in db.headers()? {
            let copy = SavedCopy::decode(&bytes[..]).map_err(Error::damaged)?;
            if copy.format > FORMAT {
                return Err(Error::Unusable("a later release has saved copies here".to_owned()));
            }
            headers.insert(id_of(&copy), copy);
        }
        Ok(CopyStore { db, headers: Mutex::new(headers) })
    }

    /// All headers, oldest first.
    pub fn list(&self) -> Vec<SavedCopy> {
        self.headers.lock().values().cloned().collect()
    }

    /// The size of all pages.
    pub fn bytes(&self) -> u64 {
        self.headers.lock().values().map(|copy| copy.bytes).sum()
    }

    /// The last time at which any copy entered `state`, or 0.
    pub fn last_ending(&self, state: State) -> Ts {
        let headers = self.headers.lock();
        let ended = headers.values().filter(|copy| copy.state() == state);
        Ts::new(ended.map(|copy| copy.ended_ts).max().unwrap_or(0))
    }

    pub(crate) fn get(&self, id: CopyId) -> Option<SavedCopy> {
        self.headers.lock().get(&id).cloned()
    }

    /// Reads a page of a complete copy.
    pub fn page(&self, id: CopyId, number: u64) -> Result<Page, Error> {
        let copy = self.get(id).ok_or_else(|| Error::Unusable("it has expired".to_owned()))?;
        if copy.state() != State::Complete {
            return Err(Error::Unusable(format!("it {}", describe_state(&copy))));
        }
        let bytes = self.db.page(id, number)?;
        let bytes =
            bytes.ok_or_else(|| Error::damaged(format_args!("it is missing page {number}")))?;
        Page::decode(bytes::Bytes::from(bytes)).map_err(Error::damaged)
    }

    /// Writes a header, atomically with `page` if one is given. Does nothing if the copy is already
    /// in a final state.
    pub(crate) fn put(&self, copy: &SavedCopy, page: Option<&Page>) -> Result<(), Error> {
        let id = id_of(copy);
        let mut headers = self.headers.lock();
        if headers.get(&id).is_some_and(|stored| stored.state() != State::Copying) {
            return Ok(());
        }
        let header = copy.encode_to_vec();
        match page {
            Some(page) => self.db.put_page(id, &header, page.number, &page.encode_to_vec())?,
            None => self.db.put_header(id, &header)?,
        }
        headers.insert(id, copy.clone());
        Ok(())
    }

    /// Deletes the rows of a copy from disk. Its header records the reason, and is kept until it
    /// expires.
    pub fn discard(&self, id: CopyId, state: State, problem: &str, now: Ts) -> Result<(), Error> {
        let mut headers = self.headers.lock();
        let Some(stored) = headers.get_mut(&id) else { return Ok(()) };
        let copy = SavedCopy {
            state: state.into(),
            problem: problem.to_owned(),
            ended_ts: now.raw(),
            bytes: 0,
            next: None,
            ..stored.clone()
        };
        self.db.delete_pages(id, &copy.encode_to_vec())?;
        *stored = copy;
        drop(headers);
        self.erase_discarded()
    }

    /// Physically erases the pages of discarded copies. A copy keeps its page count until the pages
    /// are gone from the files, so an interrupted erase resumes after a restart.
    pub(crate) fn erase_discarded(&self) -> Result<(), Error> {
        let is_discarded =
            |copy: &SavedCopy| !matches!(copy.state(), State::Copying | State::Complete);
        for id in self.list().iter().filter(|copy| is_discarded(copy) && copy.pages > 0).map(id_of)
        {
            self.db.erase(id)?;
            if let Some(copy) = self.headers.lock().get_mut(&id) {
                copy.pages = 0;
                self.db.put_header(id, &copy.encode_to_vec())?;
            }
        }
        Ok(())
    }

    /// Deletes the copies whose DDLs have been purged from the store.
    pub(crate) fn expire(&self, safe_point: CommitTs) -> Result<(), Error> {
        let mut headers = self.headers.lock();
        if headers.first_key_value().is_none_or(|(id, _)| id.commit_ts > safe_point) {
            return Ok(());
        }
        headers.retain(|id, _| id.commit_ts > safe_point);
        drop(headers);
        Ok(self.db.expire(safe_point)?)
    }
}
