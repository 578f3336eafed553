//! Stores records that the pump captures from TiKV.

use binlog_types::CommitTs;

use super::Store;
use crate::Error;
use crate::capture::{self, CaptureWriter};
use crate::format::checked;
use crate::format::meta::{self, Feature};
use crate::rocks::Cf;

impl Store {
    /// The commit_ts after which the capture began; `None` in binlog mode.
    pub fn captured_after(&self) -> Option<CommitTs> {
        self.shared().identity.captured_after
    }

    /// The commit_ts up to which captured records survive a crash; at most the watermark. The pump
    /// recaptures later records, so TiKV must retain all versions above it. Meaningless in binlog
    /// mode.
    pub fn stored_watermark(&self) -> CommitTs {
        self.shared().stored_watermark()
    }

    /// Switches an empty store from binlogs to captured records, which begin above `after`. Then
    /// closes the store. This cannot be undone.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the store has received binlogs or timestamps. [`Error::Captured`] if
    /// it was already switched. [`Error::Poisoned`], [`Error::ReadOnly`], [`Error::Closed`].
    pub fn switch_to_capture(&self, after: CommitTs) -> Result<(), Error> {
        let db = self.shared().writable_db()?;
        capture::check_switch(self.shared())?;
        self.inner.stop_writer();
        self.shared().health.check()?;
        let switched = capture::switch(self.shared(), &db, after);
        drop(db);
        self.shared().close_db();
        switched
    }

    /// Returns the description that [`Store::set_captured_tables`] has stored, or `None` if all
    /// tables are captured.
    ///
    /// # Errors
    /// [`Error::Corrupt`], [`Error::Internal`], [`Error::Closed`].
    pub fn captured_tables(&self) -> Result<Option<Vec<u8>>, Error> {
        crate::identity::read_meta(&*self.shared().db()?, meta::CAPTURED_TABLES, |body| {
            Ok(body.to_vec())
        })
    }

    /// Stores the caller's description of which tables are captured. From then on, versions without
    /// this method refuse the store.
    ///
    /// # Errors
    /// [`Error::Poisoned`], [`Error::ReadOnly`], [`Error::Closed`].
    pub fn set_captured_tables(&self, description: &[u8]) -> Result<(), Error> {
        let shared = self.shared();
        let db = self.shared().writable_db()?;
        let mut batch = db.batch(1 << 10);
        batch.put(Cf::Meta, meta::CAPTURED_TABLES, &checked::encode(description));
        let written =
            shared.identity.write_with_features(&db, batch, |bits| bits | meta::SOME_TABLES);
        written.map_err(|error| shared.health.poison(&error))
    }

    /// Whether [`Store::set_feature`] has set this feature.
    #[doc(hidden)]
    pub fn has_feature(&self, feature: Feature) -> bool {
        self.shared().identity.has_feature(feature as u64)
    }

    /// Sets or clears a feature. While it is set, versions that do not know it refuse the store.
    ///
    /// # Errors
    /// [`Error::Poisoned`], [`Error::ReadOnly`], [`Error::Closed`].
    #[doc(hidden)]
    pub fn set_feature(&self, feature: Feature, is_set: bool) -> Result<(), Error> {
        let shared = self.shared();
        let db = shared.writable_db()?;
        let bit = feature as u64;
        let change = |bits: u64| if is_set { bits | bit } else { bits & !bit };
        let written = shared.identity.write_with_features(&db, db.batch(0), change);
        written.map_err(|error| shared.health.poison(&error))
    }

    /// Starts storing captured records above `after`.
    ///
    /// Usually, `after` is the [watermark](Store::watermark). If it is higher, the range in between
    /// becomes a gap. Anything that an earlier capture wrote above the watermark is deleted,
    /// because it may be incomplete. There must be only one writer at a time.
    ///
    /// # Errors
    /// [`Error::Invalid`] if `after` is below the watermark, or if the store is in binlog mode.
    /// [`Error::Poisoned`], [`Error::ReadOnly`], [`Error::Closed`].
    pub fn capture_after(&self, after: CommitTs) -> Result<CaptureWriter, Error> {
        CaptureWriter::begin(self.clone(), after)
    }

    /// Writes captured records, and moves the watermark. [`CaptureWriter`] has checked their order.
    pub(crate) fn write_captured(
        &self,
        fragments: Vec<binlog_types::Fragment>,
        complete_through: CommitTs,
    ) -> Result<(), Error> {
        let (sender, receiver) = std::sync::mpsc::sync_channel(1);
        let command = crate::write::queue::WriterCommand::Captured {
            fragments,
            complete_through,
            reply: sender,
        };
        self.shared().queue.push(command).map_err(|_| Error::Closed)?;
        // If there is no reply, the writer thread has exited.
        receiver.recv().unwrap_or_else(|_| self.shared().health.check().and(Err(Error::Closed)))
    }
}
