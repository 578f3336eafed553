//! Compares the merge of pumps that have different tables with one pump that has all.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use binlog_catalog::encode::{Mutation, prewrite_value};
use binlog_catalog::meta::Notice;
use binlog_catalog::{CapturedTables, TableList};
use binlog_proto::PrewriteBody;
use binlog_proto::binlog::PrewriteValue;
use binlog_types::{Gap, GapReason, Range, SchemaVersion, TableId};
use bytes::Bytes;
use proptest::prelude::*;
use prost::Message as _;

use super::tests::{id, node, record_with_payload, ts};
use super::*;
use crate::Member;
use crate::pump::inbox::Inbox;
use crate::status::TableWait;

/// Sets of the tables `d.t0` to `d.t3` are bits. Tables of other names go with `d.t3`.
const ALL: u8 = 0b1111;
const VERSION: SchemaVersion = SchemaVersion(300);

fn numbers(tables: u8) -> impl Iterator<Item = u8> {
    (0..4).filter(move |table| tables & (1 << table) != 0)
}

fn list(tables: u8) -> TableList {
    let names = |tables| numbers(tables).map(|table| format!("d.t{table}")).collect::<Vec<_>>();
    if tables & 0b1000 == 0 {
        TableList::parse(&[], &names(tables)).unwrap()
    } else {
        TableList::default().except(&names(!tables)).unwrap()
    }
}

fn rows_with(tables: u8, byte: u8) -> Bytes {
    let mutation = |table: u8| {
        let row = vec![byte; 50 * usize::from(table)];
        (TableId(126 + i64::from(table)), vec![Mutation::Insert(row.into())])
    };
    let value = prewrite_value(VERSION, numbers(tables).map(mutation).collect());
    PrewriteBody { prewrite_value: Some(value), ..PrewriteBody::default() }.encode_to_vec().into()
}

fn rows(tables: u8) -> Bytes {
    rows_with(tables, 1)
}

fn ddl() -> Bytes {
    let ddl_query = Some("DROP TABLE t".into());
    PrewriteBody { ddl_query, ddl_job_id: 5, ..PrewriteBody::default() }.encode_to_vec().into()
}

fn notice(imported_tables: &[i64]) -> Bytes {
    let mut notice = Notice::default();
    notice.imported_tables.extend(imported_tables);
    notice.sequences.insert(3, 1000);
    notice.into_payload(VERSION).into()
}

fn tables_in(payload: &Bytes) -> u8 {
    let value = PrewriteBody::decode(payload.clone()).unwrap().prewrite_value;
    let value = PrewriteValue::decode(value.unwrap_or_default()).unwrap();
    value.mutations.iter().map(|mutation| 1u8 << (mutation.table_id - 126)).sum()
}

fn range(after: u64, through: u64) -> Range {
    Range { after: ts(after), through: ts(through) }
}

/// A merge after commit_ts 10, and the inboxes of its pumps.
struct Reader {
    merge: Merge,
    pumps: Vec<Inbox>,
    records: BTreeMap<RecordId, Bytes>,
    gaps: Vec<Range>,
}

impl Reader {
    fn new(wanted: Option<u8>, selections: &[u8]) -> Self {
        let merge = Merge::new(ts(10), None).needing(wanted.map(|wanted| list(wanted).lists()));
        let mut reader =
            Reader { merge, pumps: Vec::new(), records: BTreeMap::new(), gaps: Vec::new() };
        for tables in selections {
            reader.add_pump().set_captured(CapturedTables::always(&list(*tables)));
        }
        reader
    }

    fn add_pump(&mut self) -> &Inbox {
        let id = node(self.pumps.len());
        let after = self.merge.add_replica(&id);
        let member = Member { id, host: String::new(), is_replica: true };
        self.pumps.push(Inbox::new(member, after, None, Arc::default()));
        self.pumps.last().unwrap()
    }

    fn send(&self, pump: usize, id: RecordId, payload: Bytes) {
        let mut sent = record_with_payload(id.start_ts.raw(), id.commit_ts.raw(), b"");
        sent.record.payload = payload;
        self.pumps[pump].add_record(sent);
    }

    fn advance_all(&self, to: u64) {
        self.pumps.iter().for_each(|pump| pump.advance(ts(to)));
    }

    /// Reads as far as it can, accepts all gaps, and returns the position.
    fn read(&mut self) -> Result<u64, Error> {
        for pump in &self.pumps {
            self.merge.add_received(&pump.member.id, pump.take_records(self.merge.position())?)?;
        }
        loop {
            while let Some((pump, gap)) = self.merge.next_gap()? {
                self.gaps.push(gap.range);
                self.merge.accept_gap(&pump, gap.range.through);
            }
            let Some(batch) = self.merge.next_batch(500)? else { break };
            for record in batch.records {
                assert!(self.records.keys().last() < Some(&record.id()), "out of order");
                self.records.insert(record.id(), record.payload);
            }
        }
        Ok(self.merge.position().raw())
    }
}

fn switching(before: u8, at: u64, after: u8) -> CapturedTables {
    let mut captured = CapturedTables::always(&list(before));
    captured.switch_at(&list(after), ts(at));
    captured
}

/// A pump of the model. It restarts once with other tables, and has one gap, which may be empty.
#[derive(Clone, Debug)]
struct Pump {
    before: u8,
    switch: u64,
    after: u8,
    gap: Range,
}

impl Pump {
    fn tables_at(&self, commit_ts: CommitTs) -> u8 {
        if self.gap.after < commit_ts && commit_ts <= self.gap.through {
            0
        } else if commit_ts <= ts(self.switch) {
            self.before
        } else {
            self.after
        }
    }

    /// Sends its part of a transaction. One without tables stands for a DDL.
    fn deliver(&self, reader: &Reader, index: usize, record: RecordId, tables: u8) {
        let inbox = &reader.pumps[index];
        let previous = record.commit_ts.raw() - 1;
        if record.start_ts.raw() == 1 {
            if previous == self.switch {
                inbox.set_captured(switching(self.before, self.switch, self.after));
            } else if previous == 10 {
                inbox.set_captured(CapturedTables::always(&list(self.before)));
            }
            if ts(previous) == self.gap.after {
                inbox.add_gap(Gap::new(self.gap, "test"));
            }
        }
        if let Some(payload) = part_of(tables, self.tables_at(record.commit_ts)) {
            reader.send(index, record, payload);
        }
        if record.start_ts.raw() == 2 {
            inbox.advance(record.commit_ts);
        }
    }
}

fn part_of(transaction: u8, selected: u8) -> Option<Bytes> {
    match transaction {
        0 => (selected != 0).then(ddl),
        _ => (transaction & selected != 0).then(|| rows(transaction & selected)),
    }
}

fn pump() -> impl Strategy<Value = Pump> {
    (1..=ALL, 10..30u64, 1..=ALL, 10..30u64, 0..6u64).prop_map(
        |(before, switch, after, start, len)| Pump {
            before,
            switch,
            after,
            gap: range(start, start + len),
        },
    )
}

proptest! {
    /// Two transactions commit at each commit_ts from 11 to 30. Pumps deliver them in any order.
    #[test]
    fn pumps_together_give_what_one_pump_would(
        pumps in prop::collection::vec(pump(), 1..6),
        wanted in prop_oneof![Just(ALL), 1..=ALL],
        transactions in prop::collection::vec(0..=ALL, 40),
        turns in prop::collection::vec((0..5usize, 1..12usize), 0..30),
    ) {
        let id_of = |step: usize| id(11 + step as u64 / 2, 1 + step as u64 % 2);
        let captured_at = |at| pumps.iter().fold(0, |all, pump| all | pump.tables_at(at));
        let mut reader = Reader::new(Some(wanted), &[]);
        for _ in &pumps {
            reader.add_pump();
        }
        let mut steps = vec![0; pumps.len()];
        let mut result = Ok(10);
        for (turn, count) in turns.into_iter().chain((0..5).map(|pump| (pump, 40))) {
            let index = turn % pumps.len();
            for (step, tables) in transactions.iter().enumerate().skip(steps[index]).take(count) {
                pumps[index].deliver(&reader, index, id_of(step), *tables);
                steps[index] += 1;
            }
            result = reader.read();
            // Outside of gaps, the reader waits only while it lacks a table.
            let next = ts(reader.merge.position().raw() + 1);
            let done = pumps.iter().zip(&reader.pumps).filter(|(_, at)| at.position() >= next);
            let delivered = done.fold(0, |all, (pump, _)| all | pump.tables_at(next));
            let is_in_gap = reader.gaps.iter().any(|gap| next <= gap.through);
            prop_assert!(is_in_gap || wanted & !delivered != 0, "waits before {next}");
            if let Err(error) = &result {
                prop_assert!(matches!(error, Error::NotCaptured { .. }), "{error}");
                prop_assert!(wanted & !captured_at(next) != 0, "a false error: {error}");
            }
        }
        let end = reader.merge.position();
        prop_assert!(result.is_err() || end == ts(30));
        for gap in &reader.gaps {
            prop_assert!(wanted & !captured_at(ts(gap.after.raw() + 1)) != 0, "a false gap {gap}");
        }
        let in_gaps: BTreeSet<u64> =
            reader.gaps.iter().flat_map(|gap| gap.after.raw() + 1..=gap.through.raw()).collect();
        for (step, tables) in transactions.into_iter().enumerate() {
            let at = id_of(step).commit_ts;
            let found = reader.records.get(&id_of(step)).cloned();
            let is_in_gap = in_gaps.contains(&at.raw());
            if at > end {
                prop_assert_eq!(found, None);
                continue;
            }
            prop_assert!(is_in_gap || wanted & !captured_at(at) == 0, "a silent loss at {at}");
            let others = found.as_ref().map_or(0, tables_in);
            let taken = if tables == 0 { ALL } else { wanted | others };
            prop_assert_eq!(found, part_of(tables, captured_at(at) & taken));
        }
        prop_assert_eq!(reader.merge.fingerprints.differences, 0);
    }
}

#[test]
fn notices_are_united_and_give_way_to_rows_and_ddls() {
    let joined = |first, second| {
        let mut reader = Reader::new(Some(ALL), &[0b0011, 0b1100]);
        reader.send(0, id(11, 1), first);
        reader.send(1, id(11, 1), second);
        reader.read().map(|_| reader.records[&id(11, 1)].clone())
    };
    assert_eq!(joined(notice(&[7, 9]), notice(&[8, 9])).unwrap(), notice(&[7, 8, 9]));
    assert_eq!(joined(notice(&[7]), rows(0b0100)).unwrap(), rows(0b0100));
    assert_eq!(joined(notice(&[7]), ddl()).unwrap(), ddl());
    for len in 0..rows(0b1100).len() {
        let cut = joined(rows(0b0001), rows(0b1100).slice(..len));
        assert!(matches!(cut, Err(Error::PayloadConflict { .. })), "{len}: {cut:?}");
    }
}

#[test]
fn only_different_rows_of_one_table_count_as_a_difference() {
    let mut reader = Reader::new(Some(ALL), &[ALL, 0b0110]);
    reader.send(0, id(11, 1), rows(ALL));
    reader.send(0, id(12, 1), rows(ALL));
    reader.read().unwrap();
    reader.send(1, id(11, 1), rows(0b0110));
    reader.send(1, id(12, 1), rows_with(0b0110, 2));
    reader.read().unwrap();
    assert_eq!(reader.merge.fingerprints.differences, 1);
}

#[test]
fn a_table_that_moves_to_an_unknown_pump_can_be_read_once_that_is_a_member() {
    let mut reader = Reader::new(Some(ALL), &[]);
    reader.add_pump().set_captured(switching(ALL, 20, 0b1110));
    reader.advance_all(30);
    let error = reader.read().unwrap_err().to_string();
    assert!(error.contains("asks for d.t0") && error.contains("(TSO 20)"), "{error}");
    reader.add_pump();
    assert_eq!(reader.read().unwrap(), 20);
    assert_eq!(reader.merge.waits(), [TableWait { tables: "d.t0".into(), pumps: vec![node(1)] }]);
    reader.pumps[1].set_captured(CapturedTables::always(&list(0b0001)));
    reader.advance_all(30);
    assert_eq!((reader.read().unwrap(), reader.gaps), (30, Vec::new()));
}

#[test]
fn the_error_names_the_pump_that_has_dropped_a_table_and_how_to_get_the_rows() {
    let mut reader = Reader::new(Some(ALL), &[0b1100]);
    reader.add_pump().set_captured(switching(0b0011, 20, 0b0010));
    reader.advance_all(30);
    let error = reader.read().unwrap_err().to_string();
    assert!(error.starts_with(&format!("pump {} has captured only d.t1 ", node(1))), "{error}");
    assert!(error.contains("-capture-after 20."), "{error}");
    let late = reader.add_pump();
    late.set_captured(switching(0b0010, 25, 0b0001));
    late.advance(ts(30));
    let received = late.take_records(ts(20)).unwrap();
    reader.merge.add_received(&node(2), received).unwrap();
    let (_, gap) = reader.merge.next_gap().unwrap().unwrap();
    assert!(gap.reason.to_string().contains("-capture-after 20 "), "{gap}");
}

#[test]
fn the_tables_of_a_new_store_do_not_count_for_the_records_of_the_old_one() {
    let mut reader = Reader::new(Some(ALL), &[0b0001, 0b1110]);
    reader.pumps[0].advance(ts(20));
    reader.pumps[0].set_captured(CapturedTables::default());
    reader.pumps[0].advance(ts(30));
    assert_eq!(reader.read().unwrap(), 10);
    reader.pumps[1].advance(ts(20));
    assert_eq!(reader.read().unwrap(), 30);
}

#[test]
fn a_failed_pump_ends_only_the_streams_that_need_it() {
    for (wanted, end) in [(Some(0b0010), 30), (Some(ALL), 20), (None, 20)] {
        let mut reader = Reader::new(wanted, &[0b0011, 0b1110]);
        reader.pumps[0].advance(ts(20));
        reader.pumps[1].advance(ts(30));
        reader.merge.fail_replica(&node(0), Error::TaskPanicked { pump: node(0) });
        assert_eq!(matches!(reader.read(), Err(Error::TaskPanicked { .. })), end == 20);
        assert_eq!(reader.merge.position(), ts(end));
    }
}

#[test]
fn the_time_between_an_offline_pump_and_its_successor_is_a_gap() {
    for is_new_pump in [false, true] {
        let mut reader = Reader::new(Some(ALL), &[0b0001, 0b1110]);
        reader.pumps[0].advance(ts(15));
        reader.merge.remove_member(&node(0));
        if is_new_pump {
            let successor = reader.add_pump();
            successor.set_captured(switching(ALL, 25, 0b0001));
            successor.add_gap(Gap { range: range(0, 25), reason: GapReason::NotCaptured });
        } else {
            reader.pumps[1].set_captured(switching(0b1110, 25, ALL));
        }
        reader.send(1, id(20, 1), rows(0b0010));
        reader.pumps[1..].iter().for_each(|pump| pump.advance(ts(30)));
        assert_eq!(reader.read().unwrap(), 30);
        assert_eq!((reader.gaps, reader.records.len()), (vec![range(15, 25)], 1));
    }
}

#[test]
fn a_reader_without_needed_tables_waits_for_whatever_a_pump_may_have() {
    let mut reader = Reader::new(None, &[0b0001, 0b0001]);
    reader.add_pump();
    reader.pumps[0].advance(ts(30));
    assert_eq!(reader.read().unwrap(), 10);
    reader.pumps[2].set_captured(CapturedTables::always(&list(0b0010)));
    reader.pumps[2].advance(ts(20));
    assert_eq!(reader.read().unwrap(), 20);
}
