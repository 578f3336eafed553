//! A scan for tables or rows finds all changes that a scan of everything finds.

use binlog_catalog::{RowChange, TableFilter, Transaction};
use binlog_index::{RowKey, Selection};
use binlog_types::{CommitTs, Range, RecordId};
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::random_log::{RandomLog, seed};
use crate::reader::{is_of_row, key_of, read};

type Found = Vec<(RecordId, RowChange)>;

fn changes(transactions: &[Transaction], is_wanted: impl Fn(&RowChange) -> bool) -> Found {
    let of_transaction = |txn: &Transaction| {
        let id = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
        txn.changes
            .iter()
            .filter(|change| is_wanted(change))
            .map(|change| (id, change.clone()))
            .collect::<Vec<_>>()
    };
    transactions.iter().flat_map(of_transaction).collect()
}

/// Changes the case of letters, which some collations ignore.
fn in_another_case(value: &[u8]) -> Vec<u8> {
    String::from_utf8_lossy(value).to_uppercase().into_bytes()
}

#[test]
fn scans_with_the_index_find_every_change() {
    let seed = seed();
    let mut log = RandomLog::new(seed);
    log.write(1200);
    let mut rng = SmallRng::seed_from_u64(seed);
    let all = Range { after: CommitTs::ZERO, through: CommitTs::MAX };
    let everything = read(&log, all, None);
    let mut read_bytes = 0;
    let mut skipped_bytes = 0;
    for round in 0..150 {
        let wanted =
            everything.transactions.choose(&mut rng).unwrap().changes.choose(&mut rng).unwrap();
        // Start anywhere: also between the moment when a schema is used and the binlog of its DDL.
        let after = match rng.random_bool(0.3) {
            true => CommitTs::ZERO,
            false => everything.transactions.choose(&mut rng).unwrap().commit_ts,
        };
        let range = Range { after, ..all };
        let name = (wanted.table.schema.to_string(), wanted.table.table.name.clone());
        let tables = match rng.random_bool(0.8) {
            true => TableFilter::new(&[], &[name], &[], &[]).unwrap(),
            false => TableFilter::default(),
        };
        let key = key_of(wanted).filter(|_| rng.random_bool(0.8)).map(|(names, values)| {
            let values = values.iter().map(|value| match rng.random_bool(0.3) {
                true => in_another_case(value),
                false => value.clone(),
            });
            let values = values.collect();
            RowKey { columns: if rng.random_bool(0.5) { names } else { Vec::new() }, values }
        });
        let is_wanted = |change: &RowChange| {
            tables.allows(&change.table.schema, &change.table.table.name)
                && key.as_ref().is_none_or(|key| is_of_row(change, key))
        };
        let complete = read(&log, range, None).transactions;
        let expected = changes(&complete, is_wanted);
        let selection = Selection {
            tables: tables.clone(),
            keys: key.clone().into_iter().collect(),
            counting: None,
        };
        let selected = read(&log, range, Some(&selection));
        let found = changes(&selected.among(&complete), is_wanted);
        assert_eq!(found, expected, "round {round}: {range}, {:?}, {key:?}", tables.lists());
        if key.is_some() && !tables.lists().do_tables.is_empty() {
            read_bytes += selected.read_bytes;
            skipped_bytes += selected.skipped_bytes;
        }
    }
    // With some seeds, no table has a key.
    let percent = 100 * read_bytes / std::cmp::max(read_bytes + skipped_bytes, 1);
    println!("read {percent} % for single rows");
    assert!(percent < 60, "the index excludes too little: {percent} % read");
}
