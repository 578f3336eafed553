//! Reads all bundles (small prewrites and commits), and the standalone markers in the column family
//! `commit`.

use std::collections::BTreeMap;

use binlog_types::StartTs;
use bytes::Bytes;

use super::prewrites::FoundPrewrite;
use crate::Error;
use crate::format::bundle::{self, CommitEntry, UnpackedBody};
use crate::format::keys::{BundleId, BundleKey, decode_commit_key};
use crate::format::location::{MarkerLocation, PrewriteLocation};
use crate::format::marker::{self, Marker, MarkerKind};
use crate::format::{FormatError, record};
use crate::pairing::record::short_extra;
use crate::read::prewrite_reader;
use crate::recovery::salvage::{OnUnreadable, Unreadable, UnreadableKind};
use crate::rocks::{Batch, Cf, Db, ReadPattern};
use crate::write::bundles::{self, Bundles};

pub(super) struct FoundMarker {
    /// The marker. Long extra bytes are omitted, in which case `extra_is_long` is set.
    pub(super) marker: Marker,
    pub(super) extra_is_long: bool,
    pub(super) marker_location: MarkerLocation,
}

pub(super) type Markers = BTreeMap<StartTs, FoundMarker>;

/// Reads all bundles and markers. Adds the prewrites in bundles to `prewrites`, and adds deletes
/// for obsolete entries to `batch`. Returns the bundles that are still needed, and all markers.
pub(super) fn read(
    db: &Db,
    prewrites: &mut BTreeMap<StartTs, FoundPrewrite>,
    batch: &mut Batch<'_>,
    on_unreadable: OnUnreadable<'_>,
) -> Result<(Bundles, Markers), Error> {
    let bundles = Bundles::default();
    let mut reader =
        MarkerReader { bundles, markers: Markers::new(), prewrites, batch, on_unreadable };
    if db.has_family(Cf::Bundle) {
        reader.read_bundles(db)?;
    }
    reader.read_own_markers(db)?;
    Ok((reader.bundles, reader.markers))
}

struct MarkerReader<'a, 'b, 'db> {
    bundles: Bundles,
    markers: Markers,
    prewrites: &'a mut BTreeMap<StartTs, FoundPrewrite>,
    batch: &'a mut Batch<'db>,
    on_unreadable: OnUnreadable<'b>,
}

/// A bundle whose tombstones are being read. Each tombstone marks one prewrite as deleted.
struct OpenBundle {
    id: BundleId,
    prewrites: Vec<StartTs>,
    commits: Vec<CommitEntry>,
    unpacked: Result<UnpackedBody, FormatError>,
    tombstones: Vec<StartTs>,
}

impl MarkerReader<'_, '_, '_> {
    fn read_bundles(&mut self, db: &Db) -> Result<(), Error> {
        let mut open_bundle: Option<OpenBundle> = None;
        let mut cursor = db.cursor(Cf::Bundle, &[], None, ReadPattern::Everything);
        loop {
            let (key, value) = match cursor.entry() {
                Ok(Some(entry)) => entry,
                Ok(None) => break,
                Err(error) => {
                    (self.on_unreadable)(Unreadable::of_unknown(UnreadableKind::Bundle, error)?)?;
                    break;
                }
            };
            match BundleKey::decode(key) {
                Err(error) => {
                    let error = error.with_position(|| format!("bundle key {key:02x?}"));
                    (self.on_unreadable)(Unreadable::of_unknown(UnreadableKind::Bundle, error)?)?;
                }
                Ok(BundleKey::Bundle(id)) => {
                    self.finish_bundle(open_bundle.take())?;
                    open_bundle = self.open_bundle(id, value)?;
                }
                Ok(BundleKey::Tombstone(id, start_ts)) => match &mut open_bundle {
                    Some(open_bundle) if open_bundle.id == id => {
                        open_bundle.tombstones.push(start_ts)
                    }
                    // The bundle of this tombstone is already deleted, so the tombstone can be
                    // deleted, too.
                    _ => {
                        self.bundles.reserve_ids_through(id);
                        self.batch.delete(Cf::Bundle, key);
                    }
                },
            }
            cursor.advance();
        }
        self.finish_bundle(open_bundle)
    }

    fn open_bundle(&mut self, id: BundleId, value: &[u8]) -> Result<Option<OpenBundle>, Error> {
        match bundle::decode_directory(value) {
            Ok(contents) => {
                let unpacked = contents.unpack();
                let bundle::BundleContents { prewrites, commits, .. } = contents;
                Ok(Some(OpenBundle { id, prewrites, commits, unpacked, tombstones: Vec::new() }))
            }
            Err(error) => {
                let error = error.with_position(|| format!("bundle {}", id.0));
                self.bundles.reserve_ids_through(id);
                (self.on_unreadable)(Unreadable::of_unknown(UnreadableKind::Bundle, error)?)?;
                Ok(None)
            }
        }
    }

    /// Adds the entries of a bundle. All its tombstones must have been read.
    fn finish_bundle(&mut self, open_bundle: Option<OpenBundle>) -> Result<(), Error> {
        let Some(OpenBundle { id, mut prewrites, commits, unpacked, tombstones }) = open_bundle
        else {
            return Ok(());
        };
        prewrites.retain(|start_ts| !tombstones.contains(start_ts));
        self.bundles.recover(id, prewrites.len() + commits.len(), tombstones, self.batch);
        for start_ts in prewrites {
            self.add_prewrite(id, start_ts, &unpacked)?;
        }
        for (index, commit) in commits.into_iter().enumerate() {
            self.add_commit(id, index, commit, &unpacked)?;
        }
        Ok(())
    }

    fn add_prewrite(
        &mut self,
        id: BundleId,
        start_ts: StartTs,
        unpacked: &Result<UnpackedBody, FormatError>,
    ) -> Result<(), Error> {
        let location = PrewriteLocation::Bundle(id);
        let records = unpacked.as_ref().map(|unpacked| &unpacked.prewrites).map_err(Clone::clone);
        let record = records.and_then(|records| {
            let index = records.binary_search_by_key(&start_ts, |(start_ts, _)| *start_ts);
            index.map(|index| &records[index].1).map_err(|_| FormatError::Corrupt("it is missing"))
        });
        let found = match record.and_then(|record| record::verify(record)) {
            Ok((header, key, payload)) => FoundPrewrite::new(location, &header, key, payload),
            Err(error) => {
                let error =
                    error.with_position(|| prewrite_reader::position(start_ts, location, 0));
                (self.on_unreadable)(Unreadable::of(start_ts, UnreadableKind::Prewrite, error)?)?;
                FoundPrewrite::unreadable(location)
            }
        };
        if let Some(earlier) = self.prewrites.insert(start_ts, found) {
            bundles::delete_prewrite(
                &mut self.bundles,
                start_ts,
                earlier.info.location,
                self.batch,
            );
        }
        Ok(())
    }

    /// Adds the commit with this index in the bundle.
    fn add_commit(
        &mut self,
        id: BundleId,
        index: usize,
        commit: CommitEntry,
        unpacked: &Result<UnpackedBody, FormatError>,
    ) -> Result<(), Error> {
        let CommitEntry { start_ts, commit_ts, extra_len } = commit;
        let extra = if extra_len == 0 {
            Bytes::new()
        } else {
            match unpacked {
                Ok(unpacked) => unpacked.extras.get(index).cloned().unwrap_or_default(),
                Err(error) => {
                    let position =
                        || prewrite_reader::position(start_ts, PrewriteLocation::Bundle(id), 0);
                    let error = error.clone().with_position(position);
                    return (self.on_unreadable)(Unreadable::of(
                        start_ts,
                        UnreadableKind::Marker,
                        error,
                    )?);
                }
            }
        };
        let marker = Marker { commit_ts, kind: MarkerKind::Commit, extra };
        self.add_marker(start_ts, marker, MarkerLocation::Bundle(id));
        Ok(())
    }

    fn add_marker(&mut self, start_ts: StartTs, marker: Marker, marker_location: MarkerLocation) {
        let short = short_extra(&marker.extra);
        let extra_is_long = short.is_none();
        // Copy the bytes, because a slice would keep the whole bundle in memory.
        let extra = short.map_or_else(Bytes::new, |extra| Bytes::copy_from_slice(&extra));
        let found =
            FoundMarker { marker: Marker { extra, ..marker }, extra_is_long, marker_location };
        if let Some(earlier) = self.markers.insert(start_ts, found) {
            bundles::delete_marker(
                &mut self.bundles,
                start_ts,
                earlier.marker_location,
                self.batch,
            );
        }
    }

    fn read_own_markers(&mut self, db: &Db) -> Result<(), Error> {
        let mut cursor = db.cursor(Cf::Commit, &[], None, ReadPattern::Everything);
        loop {
            let (key, value) = match cursor.entry() {
                Ok(Some(entry)) => entry,
                Ok(None) => return Ok(()),
                Err(error) => {
                    return (self.on_unreadable)(Unreadable::of_unknown(
                        UnreadableKind::Marker,
                        error,
                    )?);
                }
            };
            match decode_commit_key(key) {
                Err(error) => {
                    let error = error.with_position(|| format!("commit key {key:02x?}"));
                    (self.on_unreadable)(Unreadable::of_unknown(UnreadableKind::Marker, error)?)?;
                }
                Ok(start_ts) => match marker::decode(value) {
                    Ok(marker) => self.add_marker(start_ts, marker, MarkerLocation::OwnKey),
                    Err(error) => {
                        let error = error.with_position(|| format!("commit start_ts {start_ts}"));
                        (self.on_unreadable)(Unreadable::of(
                            start_ts,
                            UnreadableKind::Marker,
                            error,
                        )?)?;
                    }
                },
            }
            cursor.advance();
        }
    }
}
