//! Compares the oracle with TiKV, and the readers with the oracle, at the end of a schedule.

use std::collections::BTreeSet;

use binlog_proto::PrewriteBody;
use binlog_proto::binlog::{PrewriteValue, TableMutation};
use binlog_types::{CommitTs, Range, RecordId};
use bytes::Bytes;
use prost::Message as _;

use super::pump::Pump;
use super::reader::Reader;
use super::shares::{Share, Shares};
use super::site::Site;
use super::tidb::tables_of;
use crate::scheduler::Scheduler;

/// The oracle must have a record of each transaction, with the tables that it has written.
pub(super) fn check_oracle(site: &Site, scheduler: &mut Scheduler) {
    let committed = &site.cluster.tikv.transactions.committed;
    let records = &site.oracle.log.records;
    assert!(committed.keys().eq(records.keys()), "the oracle has other transactions than TiKV");
    for (id, changes) in committed {
        let found: BTreeSet<i64> = tables(&records[id]).iter().map(|rows| rows.table_id).collect();
        assert_eq!(found, tables_of(changes.keys().map(|key| &**key)), "the oracle at {id}");
    }
    site.tidb.for_each_rename(|at, old, new| {
        if !site.pumps.iter().any(|pump| pump.selects(old, at) && pump.selects(new, at)) {
            scheduler.reach("a DDL gives a table to another pump");
        }
    });
}

pub(super) fn check_reader(site: &Site, reader: &Reader, scheduler: &mut Scheduler) {
    scheduler.note(|| format!("checking the reader of {:?} in {}", reader.wanted, reader.read));
    check_errors(site, reader, scheduler);
    let records = &site.oracle.log.records;
    let invented = reader.records.keys().find(|id| !records.contains_key(id));
    assert_eq!(invented, None, "the oracle has no such record");
    for id in records.keys() {
        if reader.read.contains(id.commit_ts) || reader.records.contains_key(id) {
            check_record(site, reader, *id, scheduler);
        }
    }
}

/// A reader gets a gap or an error only where no pump has one of its shares. It never passes in
/// silence where no pump has selected one, even if no such table exists.
fn check_errors(site: &Site, reader: &Reader, scheduler: &mut Scheduler) {
    let is_covered = |has: fn(&Pump, Share, CommitTs) -> bool, at| {
        reader.wanted.iter().all(|share| site.pumps.iter().any(|pump| has(pump, share, at)))
    };
    for gap in &reader.stream.gaps {
        // The reader may not know yet of a pump that takes the share in the middle of the gap.
        let first = moments(site, *gap).min().expect("a gap is not empty");
        let is_lost = |share| {
            let mut holders = site.pumps.iter().filter(|pump| pump.selects(share, first));
            holders.all(|pump| !moments(site, *gap).any(|at| pump.has(share, at)))
        };
        assert!(reader.wanted.iter().any(is_lost), "the pumps have the tables in the gap {gap}");
    }
    if reader.has_failed {
        scheduler.reach("a reader fails at tables that no pump has");
        let through = reader.through.unwrap_or(CommitTs::MAX);
        let rest = Range { after: reader.read.through, through };
        let has_reason = moments(site, rest).any(|at| !is_covered(Pump::has, at));
        assert!(has_reason, "the reader has failed, but the pumps have its tables in {rest}");
    }
    for at in moments(site, reader.read).filter(|at| !is_in_gap(reader, *at)) {
        assert!(is_covered(Pump::selects, at), "no pump has selected a wanted table at {at}");
        let is_lost = |share| site.pumps.iter().any(|p| p.selects(share, at) && !p.has(share, at));
        if reader.wanted.iter().any(is_lost) && is_covered(Pump::has, at) {
            scheduler.reach("other pumps fill a gap");
        }
    }
}

/// The ends of a range, and both sides of each point in it at which a pump gains or loses tables.
fn moments(site: &Site, range: Range) -> impl Iterator<Item = CommitTs> {
    let gaps = site.pumps.iter().flat_map(|pump| &pump.log.gaps).map(|gap| gap.range);
    let starts = site.pumps.iter().flat_map(|pump| pump.selections.keys().copied());
    let points = gaps.chain([range]).flat_map(|range| [range.after, range.through]).chain(starts);
    let sides = points.flat_map(|at| [at, CommitTs::new(at.raw().saturating_add(1))]);
    sides.filter(move |at| range.contains(*at))
}

fn is_in_gap(reader: &Reader, at: CommitTs) -> bool {
    reader.stream.gaps.iter().any(|gap| gap.contains(at))
}

/// A reader of all tables must have the oracle's bytes. Any other record may lack only whole
/// tables: those that are not wanted, and in a gap those that no pump has.
fn check_record(site: &Site, reader: &Reader, id: RecordId, scheduler: &mut Scheduler) {
    let at = id.commit_ts;
    let whole = &site.oracle.log.records[&id];
    let record = reader.records.get(&id);
    if let Some(record) = record {
        assert_eq!(record.schema_version, site.oracle.log.schema_versions[&id], "at {id}");
        if record.payload == whole {
            return note_join(site, id, scheduler);
        }
    }
    let is_in_gap = is_in_gap(reader, at);
    assert!(
        is_in_gap || reader.wanted != Shares::all(),
        "at {id}, the stream has {record:?}, and the oracle {whole:?}"
    );
    let is_due = |share| {
        reader.wanted.contains(share)
            && (!is_in_gap || site.pumps.iter().any(|pump| pump.has(share, at)))
    };
    let mut expected = tables(whole);
    let is_ddl = expected.is_empty();
    assert!(!is_ddl || !reader.wanted.iter().any(is_due), "the stream lacks the DDL at {id}");
    let found = record.map(|record| tables(&record.payload)).unwrap_or_default();
    expected.retain(|rows| found.contains(rows) || is_due(site.tidb.share(rows.table_id, id)));
    assert_eq!(found, expected, "the record at {id} has the wrong tables");
    if record.is_some() && reader.wanted == Shares::all() {
        scheduler.reach("a gap leaves a part of a transaction");
    }
}

/// Notes how a reader must have come by a whole record.
fn note_join(site: &Site, id: RecordId, scheduler: &mut Scheduler) {
    let records = &site.oracle.log.records;
    let whole = &records[&id];
    let parts: Vec<_> = site.pumps.iter().filter_map(|pump| pump.log.records.get(&id)).collect();
    if parts.len() < 2 || parts.contains(&whole) {
        return;
    }
    scheduler.reach("a transaction is joined");
    if parts.iter().map(|part| tables(part).len()).sum::<usize>() > tables(whole).len() {
        scheduler.reach("the parts of a transaction overlap");
    }
    if records.range(..id).next_back().is_some_and(|(other, _)| other.commit_ts == id.commit_ts) {
        scheduler.reach("joined transactions share a commit_ts");
    }
}

/// The rows of each table in a record. A DDL has none.
fn tables(payload: &Bytes) -> Vec<TableMutation> {
    let rows = PrewriteBody::decode(payload.clone()).unwrap().prewrite_value;
    PrewriteValue::decode(rows.unwrap_or_default()).unwrap().mutations
}
