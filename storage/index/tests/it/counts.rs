//! Counts from the index are those of a scan of everything.

use std::collections::BTreeMap;

use binlog_catalog::{ChangeKind, TableFilter, Transaction};
use binlog_index::{Counting, Selection, possible_duplicates};
use binlog_types::{CommitTs, Range};
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::random_log::{RandomLog, seed};
use crate::reader::{Received, read};

const TOP: usize = 3;

/// What `reparo activity` shows.
#[derive(Debug, Default, PartialEq)]
struct Activity {
    transactions: u64,
    /// Inserted, updated and deleted rows by interval and table.
    rows: BTreeMap<(u64, String, String), [u64; 3]>,
    /// The commit_ts of the largest transactions, of those that took longest, and of the one that
    /// deleted most.
    largest: Vec<CommitTs>,
    longest: Vec<CommitTs>,
    most_deleted: Vec<CommitTs>,
}

fn top(
    transactions: &[Transaction],
    count: usize,
    measure: impl Fn(&Transaction) -> u64,
) -> Vec<CommitTs> {
    let mut sorted: Vec<&Transaction> =
        transactions.iter().filter(|txn| measure(txn) > 0).collect();
    // The sort is stable, so the first of equal ones wins.
    sorted.sort_by_key(|txn| std::cmp::Reverse(measure(txn)));
    sorted.iter().take(count).map(|txn| txn.commit_ts).collect()
}

fn activity(received: Received, tables: &TableFilter, interval_millis: u64) -> Activity {
    let mut activity = Activity::default();
    for counts in received.counts {
        activity.transactions += counts.transactions;
        for table in counts.tables {
            let rows = activity
                .rows
                .entry((counts.start_millis, table.database, table.table))
                .or_default();
            rows.iter_mut()
                .zip([table.inserted, table.updated, table.deleted])
                .for_each(|(sum, n)| *sum += n);
        }
    }
    let mut transactions = received.transactions;
    for txn in &mut transactions {
        txn.changes.retain(|change| tables.allows(&change.table.schema, &change.table.table.name));
    }
    transactions.retain(|txn| !txn.changes.is_empty());
    activity.transactions += transactions.len() as u64;
    for txn in &transactions {
        let start = txn.commit_ts.ts().physical() / interval_millis * interval_millis;
        for change in &txn.changes {
            let table = (start, change.table.schema.to_string(), change.table.table.name.clone());
            let kind = match change.kind {
                ChangeKind::Insert(_) => 0,
                ChangeKind::Update { .. } => 1,
                ChangeKind::Delete(_) => 2,
            };
            activity.rows.entry(table).or_default()[kind] += 1;
        }
    }
    let deleted = |txn: &Transaction| {
        txn.changes.iter().filter(|change| matches!(change.kind, ChangeKind::Delete(_))).count()
            as u64
    };
    activity.largest = top(&transactions, TOP, |txn| txn.changes.len() as u64);
    activity.longest =
        top(&transactions, TOP, |txn| txn.commit_ts.ts().physical() - txn.start_ts.ts().physical());
    activity.most_deleted = top(&transactions, 1, deleted);
    activity
}

#[test]
fn counts_equal_those_of_a_full_scan() {
    let seed = seed();
    let mut log = RandomLog::new(seed);
    log.write(1000);
    compare_counts(&log, seed);
}

#[test]
fn summaries_give_the_same_counts() {
    let seed = seed();
    let mut log = RandomLog::new(seed);
    log.write_small_files(500);
    assert!(log.index_path(0).join("hours").read_dir().unwrap().count() >= 2);
    compare_counts(&log, seed);
    log.summarize();
    assert!(log.index_path(0).join("days").exists());
    compare_counts(&log, seed);
    log.has_remote_index = true;
    compare_counts(&log, seed);
}

fn compare_counts(log: &RandomLog, seed: u64) {
    let mut rng = SmallRng::seed_from_u64(seed);
    let all = Range { after: CommitTs::ZERO, through: CommitTs::MAX };
    let everything = read(log, all, None).transactions;
    let mut skipped = 0;
    for round in 0..60 {
        let mut ends = [0; 2].map(|_| everything.choose(&mut rng).unwrap().commit_ts);
        ends.sort();
        let range =
            if rng.random_bool(0.3) { all } else { Range { after: ends[0], through: ends[1] } };
        let names = (0..rng.random_range(0..4)).map(|_| {
            let change = &everything.choose(&mut rng).unwrap().changes[0];
            (change.table.schema.to_string(), change.table.table.name.clone())
        });
        let names: Vec<_> = names.collect();
        let tables = TableFilter::user_tables(&[], &names, &[], &[]).unwrap();
        let interval_millis = [10_000, 60_000, 3_600_000][rng.random_range(0..3)];
        let complete = read(log, range, None);
        let duplicates = log
            .directories
            .iter()
            .flat_map(|directory| possible_duplicates(directory, range, &|| false));
        let mut uncounted = duplicates.collect();
        Range::join(&mut uncounted);
        let counting = Some(Counting { interval_millis, top: TOP, uncounted });
        let mut counted = read(
            log,
            range,
            Some(&Selection { tables: tables.clone(), keys: Vec::new(), counting }),
        );
        skipped += counted.skipped_bytes;
        counted.transactions = counted.among(&complete.transactions);
        let expected = activity(complete, &tables, interval_millis);
        let found = activity(counted, &tables, interval_millis);
        assert_eq!(found, expected, "round {round}: {range}, {names:?}, {interval_millis}");
    }
    assert!(skipped > 0);
}
