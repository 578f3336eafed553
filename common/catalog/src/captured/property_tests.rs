//! Compares [`Coverage`] with what the filters say about every short name.

use std::collections::BTreeSet;

use binlog_types::{CommitTs, Range};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use super::groups::Patterns;
use super::tests::range;
use super::{CapturedTables, Coverage, Held, TableList};
use crate::{FilterLists, TableFilter, wildcard_pattern};

/// Whatever combination of these a name can match, a name of [`names`] matches too.
const DATABASES: &[&str] = &["a", "B", "*", "*", "a*", "?"];
const TABLES: &[&str] =
    &["a", "b", "Ab", "*", "*", "a*", "*b", "?", "??", "?*", "a?", "*a*", "a*b", "b**"];
const REGEX_PARTS: &[&str] = &[
    "a", "a", "B", ".", ".*", ".+", "^", "$", "*", "+", "?", "{0}", "|", "(a|b)", "[ab]", r"\w",
    r"\.", r"\b", "(?-i)",
];
const END: u64 = 6;

fn words(max_length: usize) -> Vec<String> {
    let mut words = vec![String::new()];
    for _ in 0..max_length {
        let longer = words.iter().flat_map(|word| ['a', 'B', 'c'].map(|c| format!("{word}{c}")));
        words = longer.chain([String::new()]).collect();
    }
    words.pop();
    words
}

fn names() -> Vec<(String, String)> {
    let tables_of = |db: String| words(3).into_iter().map(move |table| (db.clone(), table));
    words(2).into_iter().flat_map(tables_of).collect()
}

/// For each of the [`names`], whether the filter allows it.
fn allowed(lists: &FilterLists) -> Vec<bool> {
    let FilterLists { do_dbs, do_tables, ignore_dbs, ignore_tables } = lists;
    let filter = TableFilter::new(do_dbs, do_tables, ignore_dbs, ignore_tables).unwrap();
    names().iter().map(|(database, table)| filter.allows(database, table)).collect()
}

fn lists() -> impl Strategy<Value = TableList> {
    let name = || (select(DATABASES), select(TABLES)).prop_map(|(d, t)| format!("{d}.{t}"));
    (vec(name(), 0..3), vec(name(), 0..3))
        .prop_map(|(only, except)| TableList::parse(&[], &only).unwrap().except(&except).unwrap())
}

fn readers(table: BoxedStrategy<String>) -> impl Strategy<Value = FilterLists> {
    let database = || select(DATABASES).prop_map(wildcard_pattern);
    let tables = || vec((database(), table.clone()), 0..3);
    (vec(database(), 0..2), tables(), vec(Just("b".to_owned()), 0..2), tables()).prop_map(
        |(do_dbs, do_tables, ignore_dbs, ignore_tables)| FilterLists {
            do_dbs,
            do_tables,
            ignore_dbs,
            ignore_tables,
        },
    )
}

fn wildcards() -> BoxedStrategy<String> {
    select(TABLES).prop_map(wildcard_pattern).boxed()
}

fn regexes() -> BoxedStrategy<String> {
    (select(&["", "^", "^"][..]), vec(select(REGEX_PARTS), 0..4))
        .prop_map(|(start, parts)| format!("~{start}{}", parts.concat()))
        .prop_filter("invalid", |regex| crate::filter::pattern(regex).is_ok())
        .boxed()
}

/// Up to two lists, whose periods may overlap.
fn pumps() -> impl Strategy<Value = CapturedTables> {
    (lists(), lists(), 0..END, 0..2u64).prop_map(|(first, second, after, overlap)| {
        let mut captured = CapturedTables::always(&first);
        captured.switch_to(&second, CommitTs::new(after), CommitTs::new(after + overlap));
        captured
    })
}

fn held() -> impl Strategy<Value = Held> {
    (0..3usize, 0..3u64, 0..=END)
        .prop_map(|(pump, after, through)| Held { pump, range: range(after, through) })
}

/// The distinct answers to "which lists have this wanted name?".
fn true_groups(reader: &FilterLists, lists: &[&TableList]) -> BTreeSet<Vec<bool>> {
    let lists: Vec<_> = lists.iter().map(|list| allowed(&list.lists())).collect();
    let wanted = allowed(reader).into_iter().enumerate().filter(|(_, is_wanted)| *is_wanted);
    wanted.map(|(name, _)| lists.iter().map(|list| list[name]).collect()).collect()
}

proptest! {
    #[test]
    fn the_groups_of_wildcards_are_exact(
        reader in readers(wildcards()),
        lists in vec(lists(), 1..4),
    ) {
        let lists: Vec<_> = lists.iter().collect();
        let groups = groups_without_marks(&reader, &lists);
        prop_assert_eq!(groups, true_groups(&reader, &lists));
    }

    #[test]
    fn neither_regexes_nor_coarse_groups_hide_a_table(
        reader in readers(prop_oneof![3 => regexes(), 1 => wildcards()].boxed()),
        lists in vec(lists(), 1..4),
    ) {
        let lists: Vec<_> = lists.iter().collect();
        let groups = groups_without_marks(&reader, &lists);
        let coarse = Patterns::new(&reader, &lists).coarse_groups();
        for truth in true_groups(&reader, &lists) {
            prop_assert!(groups.contains(&truth));
            let claims_no_more = |claim: &[bool]| claim.iter().zip(&truth).all(|(c, t)| c <= t);
            prop_assert!(coarse.iter().any(|group| claims_no_more(&group.is_in_list)));
        }
    }

    #[test]
    fn the_holes_are_where_a_wanted_table_is_not_at_hand(
        reader in readers(wildcards()),
        pumps in vec(pumps(), 3),
        held in vec(held(), 0..8),
    ) {
        let periods: Vec<Vec<(Range, Vec<bool>)>> = pumps
            .iter()
            .map(|pump| pump.0.iter().map(|p| (p.range, allowed(&p.tables.lists()))).collect())
            .collect();
        let wanted = allowed(&reader);
        let is_covered = |ts: CommitTs| {
            let at_hand: Vec<_> = held.iter().filter(|held| held.range.contains(ts)).collect();
            let has = |pump: usize, name: usize| {
                periods[pump].iter().all(|(range, has)| !range.contains(ts) || has[name])
            };
            let mut names = (0..wanted.len()).filter(|name| wanted[*name]);
            !at_hand.is_empty() && names.all(|name| at_hand.iter().any(|h| has(h.pump, name)))
        };
        let coverage = Coverage::new(&reader, &pumps.iter().collect::<Vec<_>>());
        let holes = coverage.holes(range(0, END), &held);
        for after in 0..END {
            let ts = CommitTs::new(after + 1);
            prop_assert_eq!(holes.iter().all(|hole| !hole.range.contains(ts)), is_covered(ts));
            let reach = (after..=END).find(|ts| !is_covered(CommitTs::new(ts + 1))).unwrap();
            prop_assert_eq!(coverage.reach(CommitTs::new(after), &held), CommitTs::new(reach));
        }
    }
}

/// The marks of undos are not among the [`names`].
fn groups_without_marks(reader: &FilterLists, lists: &[&TableList]) -> BTreeSet<Vec<bool>> {
    let mut reader = reader.clone();
    reader.ignore_dbs.push(crate::undo_marks::REPARO_SCHEMA.to_owned());
    let groups = Patterns::new(&reader, lists).groups().unwrap();
    groups.into_iter().map(|group| group.is_in_list).collect()
}
