//! Dependents by equal keys and net effects, beside those that released versions find.

use binlog_catalog::ColumnType;

use super::*;
use crate::planning::tables::tests::{Stream, collated, columns, keyed};

type NewSearch = fn(Selector, bool, usize) -> DependentSearch;

const NONE: [u64; 0] = [];

/// Searches by column. Returns the commit_ts of the dependents.
fn search(new: NewSearch, stream: &Stream, max_bytes: usize) -> Result<Vec<u64>, Error> {
    let mut search = new(Selector::new(Stream::scope(), &[]), true, max_bytes);
    stream.events.iter().try_for_each(|event| search.add_event(event))?;
    Ok(search.finish().iter().map(|record| record.commit_ts.raw()).collect())
}

fn found(stream: &Stream) -> Vec<u64> {
    search(DependentSearch::for_units, stream, 1 << 20).unwrap()
}

fn released(stream: &Stream) -> Vec<u64> {
    search(DependentSearch::new, stream, 1 << 20).unwrap()
}

fn stream() -> Stream {
    Stream::new(keyed([collated("utf8mb4_general_ci"), ColumnType::int(), ColumnType::int()]))
}

#[test]
fn an_equal_key_is_the_same_row() {
    let stream = stream().commit(&["e|1|1>"]).commit(&[">É|2|2"]);
    assert_eq!(found(&stream), [2]);
    assert_eq!(released(&stream), NONE);
}

#[test]
fn a_transaction_counts_by_its_net_effect() {
    for harmless in [
        ["k|0|1>", ">k|0|2"],
        [">k|0|2", "k|0|1>"],
        ["k|0|1>k|7|1", "k|7|1>k|0|2"],
        ["k|0|1>m|0|1", "m|0|1>k|0|2"],
    ] {
        let stream =
            stream().commit(&["k|1|1>k|0|1"]).commit(&harmless).commit(&["k|0|2>", ">k|5|2"]);
        assert_eq!(found(&stream), [3], "{harmless:?}");
        assert_eq!(released(&stream), [2, 3], "{harmless:?}");
    }
    assert_eq!(found(&stream().commit(&[">k|1|1", "k|1|1>"]).commit(&[">k|2|2"])), NONE);
}

#[test]
fn an_earlier_run_that_put_a_row_back_unchanged_leaves_it_tainted() {
    for (reinserted, is_tainted) in [(">k|0|1", true), (">k|1|1", false)] {
        let stream = stream();
        let selector = Selector::new(Stream::scope(), &[]);
        let mut search = DependentSearch::for_units(selector, false, 1 << 20);
        for (changes, role) in
            [(["k|1|1>", ">k|0|1"], Role::Selected), (["k|0|1>", reinserted], Role::EarlierRun)]
        {
            changes.iter().for_each(|text| search.add_pending(&stream.change(text), role));
            search.add_net_effects();
            search.end_transaction();
        }
        assert_eq!(!search.tainted.is_empty(), is_tainted);
    }
}

#[test]
fn keyless_rows_are_followed_through_ddl() {
    let stream = Stream::new(columns([ColumnType::int()]).build())
        .commit(&[">1"])
        .modify(0, ColumnType::bigint().unsigned())
        .add_column(ColumnType::int(), Some("5"))
        .commit(&["1|5>", ">1|5", "1|6>"])
        .commit(&["1|5>"]);
    assert_eq!(found(&stream), [5]);
}

#[test]
fn only_a_dependent_must_fit_into_the_memory() {
    let inserts: Vec<String> = (0..50).map(|key| format!(">{key}|0|0")).collect();
    for (last, fits) in [("k|0|1>k|0|2", true), ("k|0|1>k|2|1", false)] {
        let large: Vec<&str> = inserts.iter().map(String::as_str).chain([last]).collect();
        let stream = stream().commit(&["k|1|1>k|0|1"]).commit(&large).commit(&["49|0|0>"]);
        assert_eq!(search(DependentSearch::for_units, &stream, 2000).ok(), fits.then(Vec::new));
    }
}
