//! Opens a database read-only, even if some of its files are damaged.

use std::path::Path;
use std::sync::atomic::AtomicBool;

use rocksdb::{DB, Options};

use super::column_family::Cf;
use super::error::db_error;
use super::flaw::{self, FlawKind};
use super::held_files::HeldFiles;
use super::{Db, DbSettings, ReadPattern, find_flaws};
use crate::Error;

/// What [`Db::open_read_only`] has found.
#[derive(Debug, Default)]
pub(crate) struct DamageReport {
    /// Descriptions of the damage that caused no data loss.
    pub(crate) harmless: Vec<String>,
    /// The first lost WAL entry. All writes from there on are missing, except those that were
    /// flushed.
    pub(crate) lost_writes: Option<String>,
    /// Whether a flush has begun after the lost entry. Some column families then have later writes
    /// than others.
    pub(crate) was_flushed_later: bool,
}

impl Db {
    /// Opens the database in `dir` without modifying it. If an SST file cannot be opened, only the
    /// reads that need it fail.
    pub(crate) fn open_read_only(
        dir: &Path,
        settings: &DbSettings,
    ) -> Result<(Self, DamageReport), Error> {
        if !dir.join("CURRENT").is_file() {
            return Err(Error::NotAStore { dir: dir.to_owned() });
        }
        let flaws = find_flaws(dir)?;
        let repaired_copy =
            if flaws.is_empty() { None } else { Some(flaw::repair_in_copy(dir, &flaws)?) };
        let read_dir = repaired_copy.as_ref().map_or(dir, |copy| copy.path());
        let mut options = settings.db_options();
        options.create_if_missing(false);
        options.create_missing_column_families(false);
        let open = |options: &Options| {
            open(read_dir, settings, options).map_err(db_error("open its files for reading", dir))
        };
        let db = match open(&options) {
            // If RocksDB cannot parse an SST file, it may report only that the MANIFEST "may be
            // corrupted".
            Err(error)
                if [".sst", "may be corrupted"]
                    .iter()
                    .any(|text| error.to_string().contains(text)) =>
            {
                options.set_paranoid_checks(false);
                open(&options)
            }
            opened => opened,
        }?;
        let mut db = Db {
            db,
            options,
            dir: dir.to_owned(),
            reads_meta_copy: false,
            postpones_compactions: AtomicBool::new(false),
            held_files: HeldFiles::default(),
            _repaired_copy: repaired_copy,
            _lock: None,
        };
        let mut report = DamageReport::default();
        for flaw in flaws {
            match &flaw.kind {
                FlawKind::TornWrite => {}
                // The reads that need the file report it.
                FlawKind::DamagedTrailer => {}
                FlawKind::FlippedBit(_) => report.harmless.push(flaw.to_string()),
                FlawKind::LostEntry { later_files } => {
                    report.lost_writes = Some(flaw.to_string());
                    // Each flush begins a new write-ahead log.
                    report.was_flushed_later = !later_files.is_empty();
                }
            }
        }
        if let Some(damage) = db.choose_meta() {
            report.harmless.push(damage);
        }
        Ok((db, report))
    }

    /// Switches reads of `meta` to its copy if only the copy is intact. If just one of the two is
    /// damaged, returns a description of the damage.
    fn choose_meta(&mut self) -> Option<String> {
        let error = match (self.count_entries(Cf::Meta), self.count_entries(Cf::MetaCopy)) {
            (Ok(_), Err(error)) => error,
            // Earlier versions made no copy.
            (Err(error), Ok(1..)) => {
                self.reads_meta_copy = true;
                error
            }
            _ => return None,
        };
        Some(format!("one of the two copies of meta cannot be read: {error}"))
    }

    fn count_entries(&self, cf: Cf) -> Result<usize, Error> {
        let mut cursor = self.cursor(cf, &[], None, ReadPattern::FewEntries);
        let mut count = 0;
        while cursor.entry()?.is_some() {
            count += 1;
            cursor.advance();
        }
        Ok(count)
    }
}

fn open(dir: &Path, settings: &DbSettings, options: &Options) -> Result<DB, rocksdb::Error> {
    let existing = DB::list_cf(options, dir)?;
    let families = Cf::ALL
        .into_iter()
        // Old stores have no column family `bundle`, and a read-only database cannot create it.
        .filter(|cf| *cf != Cf::Bundle || existing.iter().any(|name| name == cf.name()))
        .map(|cf| (cf.name(), settings.family_options(cf)));
    DB::open_cf_with_opts_for_read_only(options, dir, families, false)
}
