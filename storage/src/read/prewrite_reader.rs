//! Reads prewrites and the extra bytes of commits back from the store.

use std::collections::VecDeque;

use binlog_types::StartTs;
use bytes::Bytes;

use crate::Error;
use crate::format::bundle::{self, UnpackedBody};
use crate::format::keys::{BundleId, PendingKey, bundle_key, commit_key};
use crate::format::location::{MarkerLocation, PrewriteLocation};
use crate::format::{FormatError, marker, packed};
use crate::rocks::{Cf, Db};

/// How many decompressed bundles to cache. A bundle has the small prewrites of a batch.
/// Transactions that arrive together often commit together, so the next prewrite is often in the
/// same bundle.
const MAX_CACHED_BUNDLES: usize = 8;

/// Reads prewrites, and caches the most recently read bundles.
#[derive(Debug, Default)]
pub(crate) struct PrewriteReader {
    cached_bundles: VecDeque<(BundleId, Bundle)>,
}

/// A decompressed bundle.
#[derive(Debug)]
struct Bundle {
    /// The prewrites, encoded as records, sorted by start_ts.
    prewrites: Vec<(StartTs, Bytes)>,
    /// The extra bytes of the commits.
    extras: Vec<(StartTs, Bytes)>,
}

impl PrewriteReader {
    /// Reads a fragment of a prewrite, encoded as a [`record`](crate::format::record).
    pub(crate) fn read_fragment(
        &mut self,
        db: &Db,
        start_ts: StartTs,
        location: PrewriteLocation,
        fragment: u32,
    ) -> Result<Bytes, Error> {
        let found = match location {
            PrewriteLocation::Bundle(id) => self.read_from_bundle(db, start_ts, id)?,
            PrewriteLocation::Fragments(_) => {
                let value = db.get(Cf::Pending, &PendingKey { start_ts, fragment }.encode())?;
                let decode = |value| {
                    packed::unpack_pending(value).map(|record| Bytes::from(record.into_owned()))
                };
                let record = value.as_ref().map(|value| decode(value.as_ref())).transpose();
                record.map_err(|error| {
                    error.with_position(|| position(start_ts, location, fragment))
                })?
            }
        };
        found.ok_or_else(|| Error::Corrupt {
            position: position(start_ts, location, fragment),
            problem: "the fragment is missing".to_owned(),
        })
    }

    /// Reads the extra bytes of a commit. `marker_location` is where its marker was originally
    /// stored. Since then, the store may have moved it to the column family `commit`.
    pub(crate) fn read_extra(
        &mut self,
        db: &Db,
        start_ts: StartTs,
        marker_location: MarkerLocation,
    ) -> Result<Bytes, Error> {
        let position = || format!("commit start_ts {start_ts}");
        if let Some(value) = db.get(Cf::Commit, &commit_key(start_ts))? {
            return marker::decode(value.as_ref())
                .map(|marker| marker.extra)
                .map_err(|error| error.with_position(position));
        }
        let bundle = match marker_location {
            MarkerLocation::Bundle(id) => self.open_bundle(db, start_ts, id)?,
            MarkerLocation::OwnKey => None,
        };
        let found =
            bundle.and_then(|bundle| bundle.extras.iter().find(|(known, _)| *known == start_ts));
        found.map(|(_, extra)| extra.clone()).ok_or_else(|| Error::Corrupt {
            position: position(),
            problem: "the marker is missing".to_owned(),
        })
    }

    fn read_from_bundle(
        &mut self,
        db: &Db,
        start_ts: StartTs,
        id: BundleId,
    ) -> Result<Option<Bytes>, Error> {
        let Some(Bundle { prewrites, .. }) = self.open_bundle(db, start_ts, id)? else {
            return Ok(None);
        };
        let index = prewrites.binary_search_by_key(&start_ts, |(start_ts, _)| *start_ts).ok();
        Ok(index.map(|index| prewrites[index].1.clone()))
    }

    fn open_bundle(
        &mut self,
        db: &Db,
        start_ts: StartTs,
        id: BundleId,
    ) -> Result<Option<&Bundle>, Error> {
        let cached_index = self.cached_bundles.iter().position(|(cached, _)| *cached == id);
        let index = match cached_index {
            Some(index) => index,
            None => {
                let Some(value) = db.get(Cf::Bundle, &bundle_key(id))? else { return Ok(None) };
                let decode = || {
                    let contents = bundle::decode_directory(value.as_ref())?;
                    let UnpackedBody { prewrites, extras } = contents.unpack()?;
                    let starts = contents.commits.iter().map(|commit| commit.start_ts);
                    Ok(Bundle { prewrites, extras: starts.zip(extras).collect() })
                };
                let bundle = decode().map_err(|error: FormatError| {
                    error.with_position(|| position(start_ts, PrewriteLocation::Bundle(id), 0))
                })?;
                self.cached_bundles.truncate(MAX_CACHED_BUNDLES - 1);
                self.cached_bundles.push_front((id, bundle));
                0
            }
        };
        Ok(self.cached_bundles.get(index).map(|(_, bundle)| bundle))
    }
}

/// The position of a prewrite, for error messages.
pub(crate) fn position(start_ts: StartTs, location: PrewriteLocation, fragment: u32) -> String {
    match location {
        PrewriteLocation::Fragments(_) => {
            format!("pending start_ts {start_ts} fragment {fragment}")
        }
        PrewriteLocation::Bundle(id) => format!("bundle {} start_ts {start_ts}", id.0),
    }
}
