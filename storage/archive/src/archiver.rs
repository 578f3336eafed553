//! Uploads the records of a store to its archive.
//!
//! Each upload writes a segment, then the schema history if it has changed and any new index files,
//! and finally a manifest, which is the commit point. A crash before the manifest leaves a segment
//! that no manifest covers. The retry may end at a different position, so segments can overlap,
//! which is harmless because records below the watermark are immutable.

use std::sync::Arc;

use binlog_fs::ScratchDir;
use binlog_index::{IndexSource as _, Level};
use binlog_object_store::{Bucket, WriterLock};
use binlog_storage::internals::Feature;
use binlog_types::{CommitTs, Gap, GapReason, KnownPumps, Range};

use crate::catalog::{self, Catalog};
use crate::history::SharedArchive;
use crate::manifest::{
    FORMAT, FORMAT_OF_SHARED_CLUSTER, FORMAT_WITH_CAPTURED_TABLES, Manifest, SchemaFile,
};
use crate::names::{Kind, Name};
use crate::objects::{Listed, Objects};
use crate::schema::SchemaHistory;
use crate::snapshot::NOT_ARCHIVED;
use crate::{Error, History, cleanup};

/// The maximum number of objects that one cleanup deletes, to keep the call short.
const MAX_DELETIONS: usize = 5000;
/// The maximum number of index files per level in one upload, to keep the call short.
const MAX_INDEX_UPLOADS: usize = 20;

/// The parameters of one [`Archiver::upload`].
#[derive(Clone, Copy, Debug)]
pub struct Upload {
    /// The segments that end at or below this commit_ts expire, unless the store still has their
    /// records.
    pub expires_through: CommitTs,
    /// The upper limit for the end of the segment. It is capped at the watermark.
    pub through: CommitTs,
    /// The approximate size limit of the segment, before compression.
    pub max_bytes: usize,
    /// Whether the pump goes offline at `through`.
    pub is_final: bool,
}

/// The only writer of an archive. After an error, connect a new one.
#[derive(Debug)]
pub struct Archiver {
    history: History,
    archive: Arc<SharedArchive>,
    lock: WriterLock,
    manifest: Manifest,
    objects: Objects,
    /// Index files up to this commit_ts need no upload. Each cleanup resets it, to pick up rebuilt
    /// files.
    index_checked_through: CommitTs,
    /// The name after which the next cleanup lists the bucket.
    listed_through: String,
    /// The schema history at the last upload.
    schema: Option<SchemaHistory>,
}

impl Archiver {
    /// Locks the archive of a history, and loads its catalog. From then on, the history can read
    /// archived records. See [`Bucket::lock`] for `owner`. `started_at` is a timestamp from the
    /// start of the pump.
    ///
    /// # Errors
    /// When the history has no archive, or the bucket cannot be read or written.
    pub fn connect(history: &History, owner: &str, started_at: CommitTs) -> Result<Self, Error> {
        let archive = history.archive.clone().ok_or(Error::NotConnected)?;
        let lock = archive.cache.bucket.lock(owner)?;
        let store = history.store();
        let (manifest, objects) = match Catalog::read(&archive.cache.bucket, CommitTs::ZERO)? {
            Some(catalog) => (catalog.manifest, catalog.objects),
            None => {
                let manifest = Manifest {
                    format: FORMAT,
                    number: 0,
                    cluster_id: store.cluster_id(),
                    node_id: store.node_id(),
                    captured_after: store.captured_after(),
                    captured_tables: Default::default(),
                    range: Range { after: store.safe_point(), through: store.safe_point() },
                    begins_after: CommitTs::ZERO,
                    is_final: false,
                    gaps: Vec::new(),
                    peers: Default::default(),
                    peers_polled_at: CommitTs::ZERO,
                    schema: SchemaFile::default(),
                };
                (manifest, Objects::default())
            }
        };
        // A store saves each manifest's range before the upload. So an archive that is ahead proves
        // that the store is an old copy. That makes a gap, unless the pump captures from TiKV and
        // so fetches the missing records again.
        let known =
            history.last_archived_range().map_or_else(|| store.watermark(), |range| range.through);
        if manifest.number > 0 && manifest.range.through > known && store.captured_after().is_none()
        {
            let lost = Range { after: known, through: started_at.max(manifest.range.through) };
            tracing::error!(%lost, "the archive has later binlogs than the store, so the data \
                directory is an old copy; its missing time is a gap");
            store.record_gap_of_other_pump(lost)?;
        }
        let archiver = Archiver {
            history: history.clone(),
            archive,
            lock,
            manifest,
            objects,
            index_checked_through: CommitTs::ZERO,
            listed_through: String::new(),
            schema: None,
        };
        archiver.publish_catalog();
        Ok(archiver)
    }

    fn bucket(&self) -> &Bucket {
        &self.archive.cache.bucket
    }

    /// Uploads one segment, if there is something new, and a manifest. Returns the new end of the
    /// archive.
    ///
    /// # Errors
    /// When the store or the bucket fails. The archive is then either unchanged, or has the whole
    /// new segment.
    pub fn upload(&mut self, upload: Upload) -> Result<CommitTs, Error> {
        self.lock.check()?;
        let store = self.history.store().clone();
        let old_end = self.manifest.range.through;
        let safe_point = store.safe_point();
        let mut range = Range {
            after: old_end.max(safe_point),
            through: upload.through.min(store.watermark()),
        };
        // Read the gaps before the records. If GC makes the store forget a gap in between, the
        // export fails.
        let mut gaps = store.gaps();
        range.through = if range.is_empty() {
            range.after
        } else {
            self.upload_segment(range, upload.max_bytes)?
        };
        // Keep only the gaps in the new range. A store that was restored from a copy has older gaps
        // whose records the archive does have. Only a late commit can add a gap to a range that is
        // already archived.
        gaps.retain_mut(|gap| {
            if gap.reason == GapReason::OtherPump {
                gap.range.after = gap.range.after.max(old_end);
            }
            let is_late = gap.reason == GapReason::LateCommit && gap.range.after < range.through;
            is_late || !gap.range.is_empty() && gap.range.overlaps(range)
        });
        if old_end < safe_point {
            let lost = Range { after: old_end, through: safe_point };
            tracing::error!(%lost, "GC has deleted binlogs that were not archived; the archive \
                records a gap");
            gaps.push(Gap::new(lost, NOT_ARCHIVED));
        }
        // Read the poll time before the list of peers, so that the list is at least as new as that
        // time.
        let peers_polled_at = self.history.peers_polled_at();
        let peers = store.get_meta(KnownPumps::STORE_KEY)?;
        let peers = peers.as_deref().and_then(KnownPumps::from_bytes).unwrap_or_default();
        let captured_tables = self.history.captured_tables()?;
        for lost in self.manifest.ranges_lacking_tables_of(&captured_tables) {
            tracing::error!(%lost, "the archive has other tables than the store, so the data \
                directory is an old copy; the archive records a gap");
            gaps.push(Gap::new(lost, "archived with other tables"));
        }
        let format =
            if store.has_feature(Feature::SharedCluster) || captured_tables.has_exclusions() {
                FORMAT_OF_SHARED_CLUSTER
            } else if captured_tables.is_everything() {
                FORMAT
            } else {
                FORMAT_WITH_CAPTURED_TABLES
            };
        let mut manifest = Manifest {
            format: format.max(self.manifest.format),
            captured_tables,
            number: self.manifest.number + 1,
            node_id: store.node_id(),
            range: Range {
                after: self.start_after_expiry(upload.expires_through.min(safe_point)),
                through: range.through,
            },
            begins_after: self.history.begins_after()?,
            is_final: upload.is_final && range.through >= upload.through,
            peers: peers.iter().map(|(pump, seen)| (pump.clone(), seen)).collect(),
            peers_polled_at,
            ..self.manifest.clone()
        };
        manifest.add_gaps(gaps);
        self.upload_schema(&mut manifest)?;
        self.upload_index(manifest.range)?;
        // The store must not forget the schema of a range that may be in the archive.
        self.history.remember_range(manifest.range)?;
        self.lock.check()?;
        let name = Name { first: manifest.number, through: range.through, kind: Kind::Manifest };
        self.bucket().create(&name.to_string(), &manifest.to_bytes())?;
        self.objects.insert(Listed { name, size: 0 });
        self.manifest = manifest;
        self.publish_catalog();
        Ok(range.through)
    }

    /// Deletes obsolete objects. Also reconciles the catalog with the next page of the bucket
    /// listing, so that readers notice objects that were removed or restored externally.
    ///
    /// # Errors
    /// When the bucket fails. The archiver can still be used.
    pub fn clean_up(&mut self) -> Result<(), Error> {
        self.index_checked_through = CommitTs::ZERO;
        let after = self.listed_through.clone();
        self.listed_through = self.refresh_after(&after, catalog::PAGE_OBJECTS)?;
        if !after.is_empty() || !self.listed_through.is_empty() {
            // Every new manifest refers to the schema history object, so detect its loss now rather
            // than when the listing reaches its page.
            let schema = self.manifest.schema.name.trim_end_matches(".gz").to_owned();
            self.refresh_after(&schema, catalog::REQUEST_OBJECTS)?;
        }
        let mut obsolete = cleanup::obsolete_objects(&self.publish_catalog());
        obsolete.truncate(MAX_DELETIONS);

        // If a deletion fails, a later listing rediscovers the object.
        obsolete.iter().for_each(|name| self.objects.remove(*name));
        for name in obsolete {
            self.lock.check()?;
            self.bucket().delete(&name.to_string())?;
        }
        Ok(())
    }

    /// Lists up to `limit` objects after the name `after` again. Returns the last name, or an empty
    /// string at the end of the listing.
    fn refresh_after(&mut self, after: &str, limit: usize) -> Result<String, Error> {
        let page = self.bucket().list_page(after, limit)?;
        let last = page.last.clone().unwrap_or_default();
        self.objects.refresh(after, page);

        Ok(last)
    }

    /// Returns the start of the archive after the segments up to `limit` have expired. Only whole
    /// segments expire, so a complete archive keeps starting at 0.
    fn start_after_expiry(&self, limit: CommitTs) -> CommitTs {
        self.objects
            .beginning_in(Kind::Records, 0..=limit.raw())
            .map(|segment| segment.name.through)
            .filter(|end| *end <= limit)
            .fold(self.manifest.range.after, CommitTs::max)
    }

    fn publish_catalog(&self) -> Arc<Catalog> {
        let catalog =
            Arc::new(Catalog::new(self.manifest.clone(), self.objects.clone(), CommitTs::ZERO));
        *self.archive.catalog.lock() = Some(Arc::clone(&catalog));
        catalog
    }

    /// Exports and uploads the records of `range`. Returns the end of the segment, which is earlier
    /// than `range.through` if `max_bytes` is reached.
    fn upload_segment(&mut self, range: Range, max_bytes: usize) -> Result<CommitTs, Error> {
        let dir = ScratchDir::from(self.archive.cache.temporary_dir()?);
        let file = dir.path().join("upload");
        let Some(range) = self.history.store().export(range, max_bytes, &file)? else {
            let name = Name::of_range(Kind::NoRecords, range);
            self.bucket().create(&name.to_string(), &[])?;
            self.objects.insert(Listed { name, size: 0 });
            return Ok(range.through);
        };
        self.upload_file(Name::of_range(Kind::Records, range), &file)?;
        Ok(range.through)
    }

    /// Uploads the schema history if it has changed. Uploads it at least once a day, because a
    /// lifecycle rule of the bucket may delete old objects.
    fn upload_schema(&mut self, manifest: &mut Manifest) -> Result<(), Error> {
        let history = SchemaHistory::of(self.history.store(), self.schema.take())?;
        self.schema = Some(history.clone());
        let is_current = |object: Listed| {
            cleanup::day(object.name.through) == cleanup::day(manifest.range.through)
                && object.name.to_string() == manifest.schema.name
        };
        if history.sha256 != manifest.schema.sha256
            || !self.objects.of_kind(Kind::Schema).any(is_current)
        {
            let name = Name {
                first: manifest.number,
                through: manifest.range.through,
                kind: Kind::Schema,
            };
            // An earlier attempt may have left other content under this name. No manifest refers to
            // that object, so it can be replaced.
            if let Err(error) =
                history.upload(self.history.store(), self.bucket(), &name.to_string())
            {
                if !matches!(error, Error::Bucket(binlog_object_store::Error::Exists { .. })) {
                    return Err(error);
                }
                self.bucket().delete(&name.to_string())?;
                history.upload(self.history.store(), self.bucket(), &name.to_string())?;
            }
            self.objects.insert(Listed { name, size: 0 });
            manifest.schema.name = name.to_string();
        }
        manifest.schema.version = history.version;
        manifest.schema.sha256 = history.sha256;
        Ok(())
    }

    /// Uploads the new files of the index that end in `archived`.
    fn upload_index(&mut self, archived: Range) -> Result<(), Error> {
        for level in Level::ALL {
            let kind = Kind::of_index(level);
            let index = self.history.index.at(level);
            let after =
                if level == Level::Blocks { self.index_checked_through } else { CommitTs::ZERO };
            let mut ranges = index.ranges_in(level, Range { after, ..archived });
            ranges.retain(|range| {
                archived.contains(range.through)
                    && !self.objects.has(Name::of_range(kind, *range))
                    && self.has_all_records(level, *range)
            });
            for range in ranges.into_iter().take(MAX_INDEX_UPLOADS) {
                match self.upload_file(Name::of_range(kind, range), &index.path_of(range)) {
                    // The indexer has deleted the file in the meantime.
                    Err(
                        Error::File { .. } | Error::Bucket(binlog_object_store::Error::Local(_)),
                    ) => {}
                    result => result?,
                }
                if level == Level::Blocks {
                    self.index_checked_through = range.through;
                }
            }
        }
        Ok(())
    }

    /// Whether the store's index covers all archived records in `range`. It does not if the store
    /// was restored from an old copy.
    fn has_all_records(&self, level: Level, range: Range) -> bool {
        let store = self.history.store();
        let is_harmless =
            |gap: &Gap| gap.reason != GapReason::OtherPump || gap.range.after == CommitTs::ZERO;
        let has_gap = store.first_gap(range, is_harmless).is_some();
        // A summary may extend back to gaps that GC has already removed from the store.
        let is_later = |gap: &Gap| !is_harmless(gap) && gap.range.through > range.after;
        let may_have_had_gap = level != Level::Blocks
            && range.after < store.safe_point()
            && self.manifest.gaps.iter().any(is_later);
        !has_gap && !may_have_had_gap
    }

    fn upload_file(&mut self, name: Name, path: &std::path::Path) -> Result<(), Error> {
        let size = path.metadata().map_err(Error::file(path))?.len();
        match self.bucket().upload(&name.to_string(), path) {
            // `Exists` means that an earlier attempt has uploaded the same records. The bytes
            // differ only because RocksDB's files contain their creation time.
            Ok(()) | Err(binlog_object_store::Error::Exists { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        self.objects.insert(Listed { name, size });
        Ok(())
    }
}
