//! The fuzz targets for the files of a store, and for exported files.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use binlog_types::{ClusterId, CommitTs, NodeId, Range, SchemaVersion, StartTs, SystemClock};

use crate::format::fuzz::drive;
use crate::{Commit, ImportedRecords, Options, Origin, Prewrite, Store, Write};

/// The names and the bytes of the files of a running store: some records are flushed, and some are
/// not.
fn files() -> &'static [(PathBuf, Vec<u8>)] {
    static FILES: OnceLock<Vec<(PathBuf, Vec<u8>)>> = OnceLock::new();
    FILES.get_or_init(|| {
        let dir = tempfile::tempdir().unwrap();
        let options =
            Options::new(ClusterId(1), NodeId::new("pump").unwrap(), SystemClock::handle());
        let store =
            Store::open(dir.path(), Options { oracle_ts: CommitTs::MAX, ..options }).unwrap();
        for start in (10..30).step_by(2) {
            let start_ts = StartTs::new(start);
            let commit_ts = CommitTs::new(start + 1);
            let key = "key".into();
            let payload = "rows ".repeat(20).into();
            let extra = "".into();
            let prewrite =
                Prewrite { start_ts, schema_version: SchemaVersion(1), ddl: false, key, payload };
            store.write(Write::Prewrite(prewrite)).unwrap();
            store.write(Write::Commit(Commit { start_ts, commit_ts, extra })).unwrap();
            if start == 20 {
                store.flush().unwrap();
            }
        }
        let paths = dir.path().read_dir().unwrap().map(|entry| entry.unwrap().path());
        let mut files: Vec<_> = paths
            .filter_map(|path| Some((PathBuf::from(path.file_name()?), fs::read(&path).ok()?)))
            .collect();
        files.retain(|(name, _)| {
            name.extension().is_some()
                || ["CURRENT", "MANIFEST"]
                    .iter()
                    .any(|start| name.to_string_lossy().starts_with(start))
        });
        files.sort();
        files
    })
}

/// Opens a store with one file replaced. The first byte of `data` selects the file, and the
/// remaining bytes are its content.
fn store_files(data: &[u8]) {
    let Some((number, bytes)) = data.split_first() else { return };
    let (replaced, _) = &files()[usize::from(*number) % files().len()];
    drive::with_file(&replaced.to_string_lossy(), bytes, |dir: &Path| {
        for (name, bytes) in files().iter().filter(|(name, _)| name != replaced) {
            fs::write(dir.join(name), bytes).unwrap();
        }
        let _ = Store::open_read_only(dir).and_then(|store| store.verify());
    });
}

#[test]
fn no_file_makes_a_reader_of_the_store_panic() {
    let seeds: Vec<_> =
        (0..).zip(files()).map(|(number, (_, bytes))| [&[number][..], bytes].concat()).collect();
    drive::drive(&[("store_files", store_files)], &seeds);
}

struct Export {
    origin: Origin,
    range: Range,
    bytes: Vec<u8>,
}

fn export() -> &'static Export {
    static EXPORT: OnceLock<Export> = OnceLock::new();
    EXPORT.get_or_init(|| {
        let dir = tempfile::tempdir().unwrap();
        for (name, bytes) in files() {
            fs::write(dir.path().join(name), bytes).unwrap();
        }
        let store = Store::open_read_only(dir.path()).unwrap();
        let path = dir.path().join("segment");
        let all = Range { after: CommitTs::ZERO, through: store.watermark() };
        let range = store.export(all, usize::MAX, &path).unwrap().unwrap();
        Export { origin: store.origin(), range, bytes: fs::read(path).unwrap() }
    })
}

fn exported_file(data: &[u8]) {
    let Export { origin, range, .. } = export();
    drive::with_file("segment", data, |parent| {
        let dir = tempfile::tempdir_in(parent).unwrap();
        let records = ImportedRecords::open(dir, &parent.join("segment"), origin.clone(), *range);
        let _ = records.and_then(|records| records.scan(*range)?.next_batch(1 << 20));
    });
}

#[test]
fn no_exported_file_makes_a_reader_panic() {
    drive::drive(&[("exported_file", exported_file)], std::slice::from_ref(&export().bytes));
}
