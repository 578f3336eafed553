//! A scan with lookups finds all that they ask for, and skips most of the rest.

use binlog_catalog::{RowChange, Transaction};
use binlog_index::{Lookup, RowKey, Selection};
use binlog_types::{CommitTs, Range};
use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom as _;

use crate::random_log::{RandomLog, seed};
use crate::reader::{key_of, read};

fn row_of(change: &RowChange) -> Option<Lookup> {
    let (columns, values) = key_of(change)?;
    Some(Lookup::Row(change.table.table.id, RowKey { columns, values }))
}

fn is_wanted(txn: &Transaction, lookup: &Lookup) -> bool {
    let mut changes = txn.changes.iter();
    match lookup {
        Lookup::Committed(range) => range.contains(txn.commit_ts),
        Lookup::Started(start_ts) => txn.start_ts == *start_ts,
        Lookup::Table(id) => changes.any(|change| change.table.table.id == *id),
        Lookup::Row(..) => changes.any(|change| row_of(change).as_ref() == Some(lookup)),
    }
}

#[test]
fn lookups_find_their_transactions_and_few_others() {
    let seed = seed();
    let mut log = RandomLog::new(seed);
    log.write(600);
    let mut rng = SmallRng::seed_from_u64(seed);
    let all = Range { after: CommitTs::ZERO, through: CommitTs::MAX };
    let everything = read(&log, all, None).transactions;
    for round in 0..40 {
        if round == 20 {
            log.summarize();
        }
        let mut any = || everything.choose(&mut rng).unwrap();
        let through = any().commit_ts;
        let commit = Range { after: through.ts().prev().into(), through };
        let mut lookups = vec![Lookup::Committed(commit), Lookup::Started(any().start_ts)];
        let has_rows = round % 2 == 0;
        if has_rows {
            lookups.push(Lookup::Table(any().changes[0].table.table.id));
            lookups.extend((0..3).filter_map(|_| row_of(&any().changes[0])));
        }
        let keys = lookups.iter().cloned().map(RowKey::from).collect();
        let found = read(&log, all, Some(&Selection { keys, ..Selection::default() })).transactions;
        for lookup in &lookups {
            for txn in everything.iter().filter(|txn| is_wanted(txn, lookup)) {
                let is_found = found.iter().any(|other| other.start_ts == txn.start_ts);
                assert!(is_found, "round {round}: {lookup:?} misses {}", txn.commit_ts);
            }
        }
        assert!(has_rows || found.len() < everything.len() / 4, "round {round}: {}", found.len());
    }
}
