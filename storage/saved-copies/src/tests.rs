//! The stored copies. The live tests `saved_…` make them from a real TiKV.

use std::path::Path;

use binlog_anomaly::damage::{Damage, DamagedTable};
use binlog_catalog::meta::job_type;
use binlog_catalog::row::StoredRows;
use binlog_catalog::{ColumnType, TableBuilder, TableRef, Value};
use binlog_proto::saved::StoredRow;
use binlog_types::{CommitTs, SchemaVersion, TableId, Ts};
use prost::Message as _;
use rand::rngs::SmallRng;
use rand::{Rng as _, SeedableRng as _};

use super::*;

fn header(job: i64, subject: &str, bytes: u64, state: State) -> SavedCopy {
    let subject = subject.to_owned();
    SavedCopy {
        format: 1,
        commit_ts: job as u64,
        job_id: job,
        subject,
        pages: 1,
        rows: 1,
        bytes,
        state: state.into(),
        ..SavedCopy::default()
    }
}

/// Random bytes stay as they are in a compressed page.
fn page_of(job: i64) -> Page {
    let mut value = vec![0; 300];
    SmallRng::seed_from_u64(job as u64).fill_bytes(&mut value);
    let row = StoredRow { handle: "h".into(), value: value.into() };
    page::with_rows(
        Page { table_id: 7, ends_table: true, next_id: 9, ..Page::default() },
        vec![row],
    )
    .unwrap()
}

fn save(copies: &CopyStore, job: i64, state: State) -> CopyId {
    let copy = header(job, "d.t", 1, State::Copying);
    copies.put(&copy, Some(&page_of(job))).unwrap();
    copies.put(&header(job, "d.t", 1, state), None).unwrap();
    id_of(&copy)
}

fn is_on_disk(dir: &Path, job: i64) -> bool {
    let rows = page_of(job).rows;
    let mut files = dir.read_dir().unwrap().flat_map(|file| std::fs::read(file.unwrap().path()));
    files.any(|bytes| bytes.windows(rows.len()).any(|part| part == rows))
}

#[test]
fn only_a_complete_copy_gives_out_pages() {
    let dir = tempfile::tempdir().unwrap();
    let copies = CopyStore::open(dir.path()).unwrap();
    let complete = save(&copies, 1, State::Complete);
    let partial = save(&copies, 2, State::Copying);
    let removed = save(&copies, 3, State::Copying);
    copies.discard(removed, State::Removed, "", Ts::ZERO).unwrap();
    save(&copies, 3, State::Complete);
    drop(copies);

    let copies = CopyStore::open_read_only(dir.path()).unwrap();
    assert_eq!(copies.page(complete, 0).unwrap(), page_of(1));
    for (id, page, why) in [
        (complete, 1, "is missing page 1"),
        (partial, 0, "not complete"),
        (removed, 0, "was removed"),
    ] {
        assert!(copies.page(id, page).unwrap_err().to_string().contains(why));
    }
}

#[test]
fn removed_and_expired_rows_leave_all_files() {
    let dir = tempfile::tempdir().unwrap();
    let copies = CopyStore::open(dir.path()).unwrap();
    let jobs = [1, 2, 3, 4];
    let ids = jobs.map(|job| save(&copies, job, State::Complete));
    copies.db.set_position(CommitTs::new(9)).unwrap();
    for (removed, expected) in [(2, [true, true, false, true]), (3, [true, true, false, false])] {
        copies.discard(ids[removed], State::Removed, "", Ts::ZERO).unwrap();
        assert_eq!(jobs.map(|job| is_on_disk(dir.path(), job)), expected);
    }
    copies.expire(CommitTs::new(1)).unwrap();
    assert_eq!(jobs.map(|job| is_on_disk(dir.path(), job)), [false, true, false, false]);
    drop(copies);

    let copies = CopyStore::open(dir.path()).unwrap();
    assert_eq!(Vec::from_iter(copies.list().iter().map(id_of)), ids[1..]);
    assert_eq!(copies.db.position().unwrap(), CommitTs::new(9));
    assert_eq!(copies.bytes(), 1);
}

/// A pump has written these in the live test `saved_copies_have_late_commits`.
pub(crate) fn frozen_copies() -> tempfile::TempDir {
    let frozen = concat!(env!("CARGO_MANIFEST_DIR"), "/../../testdata/formats/saved-copies-1");
    let dir = tempfile::tempdir().unwrap();
    for file in Path::new(frozen).read_dir().unwrap().flatten() {
        std::fs::copy(file.path(), dir.path().join(file.file_name())).unwrap();
    }
    dir
}

#[test]
fn copies_of_format_1_have_their_rows() {
    let dir = frozen_copies();
    let copies = CopyStore::open(dir.path()).unwrap();
    let all = copies.list();
    assert_eq!(Vec::from_iter(all.iter().map(|copy| copy.rows)), [3, 3, 2, 2, 2, 2]);
    assert_eq!(all[0].subject, "shop.t (c)");

    let table =
        TableBuilder::new(TableId(1), "t", SchemaVersion(1)).column("id", ColumnType::int());
    let table = table.column("c", ColumnType::int()).primary_key(&["id"]).build();
    let mut decoder = StoredRows::new(&table.into(), &all[0].columns).unwrap();
    let page = copies.page(id_of(&all[0]), 0).unwrap();
    check_page(&page, 0).unwrap();
    let rows = rows_of(&page).unwrap();
    let values = rows.iter().flat_map(|row| decoder.decode(&row.handle, &row.value).unwrap());
    let expected = [1, 11, 3, 30, 4].map(Value::Int).into_iter().chain([Value::Null]);
    assert_eq!(Vec::from_iter(values.flatten()), Vec::from_iter(expected));
}

#[test]
fn no_flipped_bit_changes_a_page_unnoticed() {
    let page = page_of(1);
    assert!(check_page(&page, 0).is_ok() && check_page(&page, 1).is_err());
    for bit in 0..8 * page.encoded_len() {
        let mut bytes = page.encode_to_vec();
        bytes[bit / 8] ^= 1 << (bit % 8);
        if let Ok(changed) = Page::decode(&bytes[..]) {
            assert!(changed == page || check_page(&changed, 0).is_err(), "bit {bit}");
        }
    }
}

#[test]
fn a_nightly_truncate_goes_first_and_each_table_keeps_its_largest_copy() {
    let sizes =
        [("orders", 5), ("orders", 9), ("log", 1), ("log", 8), ("log", 2), ("log", 1), ("one", 99)];
    let complete =
        (1..).zip(sizes).map(|(job, (name, bytes))| header(job, name, bytes, State::Complete));
    let mut copies = Vec::from_iter(complete.chain([header(8, "one", 100, State::Copying)]));
    let mut evicted = Vec::new();
    while let Some(job) = eviction::repeated_copy(&copies).map(|copy| copy.job_id) {
        evicted.push(job);
        copies.retain(|copy| copy.job_id != job);
    }
    assert_eq!(evicted, [3, 5, 1, 6]);

    for (job, subject, given_up) in [(9, "small", 8), (10, "log", 10)] {
        copies.push(header(job, subject, 1, State::Copying));
        assert_eq!(eviction::unfinished_copy(&copies).unwrap().job_id, given_up);
    }
}

#[test]
fn only_the_same_partition_is_a_repeat() {
    let copies = [(1, "p0"), (2, "p1"), (3, "p1")].map(|(job, name)| {
        let table = TableBuilder::new(TableId(1), "t", SchemaVersion(1)).build().into();
        let lost = DamagedTable {
            before: TableRef { schema: "d".into(), table },
            damage: Damage::DroppedPartitions(vec![name.into()]),
        };
        let subject = ddls::subject_of(job_type::DROP_TABLE_PARTITION, &lost);
        header(job, &subject, job as u64, State::Complete)
    });
    assert_eq!(eviction::repeated_copy(&copies[..2]), None);
    assert_eq!(eviction::repeated_copy(&copies), Some(&copies[1]));
}
