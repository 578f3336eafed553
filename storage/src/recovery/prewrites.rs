//! Reads the large prewrites in the column family `pending`.

use std::collections::BTreeMap;

use binlog_types::{SchemaVersion, StartTs};

use crate::Error;
use crate::format::keys::PendingKey;
use crate::format::location::PrewriteLocation;
use crate::format::packed;
use crate::format::record::{self, Header, StoredPayload};
use crate::pairing::record::PrewriteInfo;
use crate::read::prewrite_reader;
use crate::recovery::salvage::{OnUnreadable, Unreadable, UnreadableKind};
use crate::rocks::{Cf, Db, ReadPattern};

pub(super) struct FoundPrewrite {
    pub(super) info: PrewriteInfo,
    pub(super) is_complete: bool,
    /// Whether a fragment is corrupt. If so, the error has already been reported.
    is_corrupt: bool,
}

impl FoundPrewrite {
    /// Makes a prewrite from its first fragment.
    pub(super) fn new(
        location: PrewriteLocation,
        header: &Header,
        key: &[u8],
        payload: StoredPayload<'_>,
    ) -> Self {
        let info = PrewriteInfo {
            schema_version: header.schema_version,
            ddl: header.ddl,
            has_key: !key.is_empty(),
            location,
            payload_len: payload.len() as u64,
            checksum: header.payload_checksum,
            cached_payload: None,
        };
        FoundPrewrite { info, is_complete: header.last, is_corrupt: false }
    }

    /// Creates a placeholder for a prewrite with no readable fragment.
    pub(super) fn unreadable(location: PrewriteLocation) -> Self {
        let info = PrewriteInfo {
            schema_version: SchemaVersion(0),
            ddl: false,
            has_key: true,
            location,
            payload_len: 0,
            checksum: 0,
            cached_payload: None,
        };
        FoundPrewrite { info, is_complete: true, is_corrupt: true }
    }

    /// Records that a fragment is corrupt. Also marks the prewrite as complete, because recovery
    /// would delete an incomplete prewrite.
    fn mark_corrupt(&mut self, fragment: u32) {
        if let PrewriteLocation::Fragments(fragments) = &mut self.info.location {
            *fragments = (*fragments).max(fragment.saturating_add(1));
        }
        self.is_complete = true;
        self.is_corrupt = true;
    }

    pub(super) fn count_fragment(&mut self) {
        if let PrewriteLocation::Fragments(fragments) = &mut self.info.location {
            *fragments += 1;
        }
    }
}

pub(super) fn read(
    db: &Db,
    on_unreadable: OnUnreadable<'_>,
) -> Result<BTreeMap<StartTs, FoundPrewrite>, Error> {
    let mut prewrites: BTreeMap<StartTs, FoundPrewrite> = BTreeMap::new();
    let mut cursor = db.cursor(Cf::Pending, &[], None, ReadPattern::Everything);
    loop {
        let (key, value) = match cursor.entry() {
            Ok(Some(entry)) => entry,
            Ok(None) => return Ok(prewrites),
            Err(error) => {
                on_unreadable(Unreadable::of_unknown(UnreadableKind::UnknownPrewrites, error)?)?;
                return Ok(prewrites);
            }
        };
        match PendingKey::decode(key) {
            Err(error) => {
                let error = error.with_position(|| format!("pending key {key:02x?}"));
                on_unreadable(Unreadable::of_unknown(UnreadableKind::UnknownPrewrites, error)?)?;
            }
            Ok(key) => {
                if let Err(error) = add_fragment(&mut prewrites, key, value) {
                    on_unreadable(Unreadable::of(key.start_ts, UnreadableKind::Prewrite, error)?)?;
                    prewrites
                        .entry(key.start_ts)
                        .or_insert_with(|| FoundPrewrite::unreadable(PrewriteLocation::NONE))
                        .mark_corrupt(key.fragment);
                }
            }
        }
        cursor.advance();
    }
}

fn add_fragment(
    prewrites: &mut BTreeMap<StartTs, FoundPrewrite>,
    key: PendingKey,
    value: &[u8],
) -> Result<(), Error> {
    let PendingKey { start_ts, fragment } = key;
    let position = || prewrite_reader::position(start_ts, PrewriteLocation::NONE, fragment);
    let value = packed::unpack_pending(value).map_err(|error| error.with_position(position))?;
    let (header, key, payload) =
        record::split(&value).map_err(|error| error.with_position(position))?;
    match prewrites.get_mut(&start_ts) {
        None if fragment == 0 => {
            prewrites.insert(
                start_ts,
                FoundPrewrite::new(PrewriteLocation::Fragments(1), &header, key, payload),
            );
            Ok(())
        }
        Some(found) if found.is_corrupt => {
            found.mark_corrupt(fragment);
            Ok(())
        }
        Some(found)
            if !found.is_complete
                && found.info.location == PrewriteLocation::Fragments(fragment) =>
        {
            found.count_fragment();
            found.info.payload_len += payload.len() as u64;
            found.is_complete = header.last;
            Ok(())
        }
        _ => {
            let problem = "the fragment does not follow the one before it".to_owned();
            Err(Error::Corrupt { position: position(), problem })
        }
    }
}
