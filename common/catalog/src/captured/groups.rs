//! Partitions the tables that a consumer requests into *groups*: equivalence classes of tables that
//! are selected by the same lists.
//!
//! This operates on patterns, so it covers tables that do not exist yet. It is exact for names and
//! wildcards. A regular expression that wildcards cannot express is approximated conservatively: in
//! a `do` list it is widened, and in an `ignore` list it is disregarded. A list is therefore never
//! reported to cover a requested table that it does not select.

use super::automaton::{Automaton, Example, Label, Labels};
use super::glob::Token::{self, AnyChar, AnyText, Separator};
use super::glob::{self, Glob, GlobParser};
use super::list::TableList;
use crate::filter::FilterLists;
use crate::undo_marks::{MARK_TABLE, REPARO_SCHEMA};

/// The result of `wildcard_pattern` for `*`.
const ANY_NAME: &str = "~^.*$";

pub(super) struct Group {
    /// Names some of the group's tables, for messages.
    pub(super) tables: String,
    /// For each list, whether it selects the whole group.
    pub(super) is_in_list: Vec<bool>,
}

/// The patterns of one reader and of several lists.
pub(super) struct Patterns<'a> {
    lists: &'a [&'a TableList],
    wanted: Vec<Wanted>,
    automaton: Automaton,
}

/// An entry of the reader's `do` lists.
struct Wanted {
    glob: Glob,
    description: String,
}

impl<'a> Patterns<'a> {
    pub(super) fn new(reader: &FilterLists, lists: &'a [&'a TableList]) -> Self {
        let mut parser = GlobParser::default();
        let mut automaton = Automaton::new();
        automaton.add(&parser.table(REPARO_SCHEMA, MARK_TABLE).tokens, Label::UndoMark);
        for (index, list) in lists.iter().enumerate() {
            let FilterLists { do_tables, ignore_tables, .. } = list.lists();
            for (database, table) in &do_tables {
                automaton.add(&parser.table(database, table).tokens, Label::Entry(index));
            }
            for (database, table) in &ignore_tables {
                automaton.add(&parser.table(database, table).tokens, Label::Exclusion(index));
            }
        }
        for (database, table) in qualified(&reader.ignore_dbs, &reader.ignore_tables) {
            let glob = parser.table(database, table);
            if glob.is_exact {
                automaton.add(&glob.tokens, Label::Ignored);
            }
        }
        let mut names = qualified(&reader.do_dbs, &reader.do_tables);
        if names.is_empty() {
            names.push((ANY_NAME, ANY_NAME));
        }
        let mut wanted = Vec::new();
        for (database, table) in names {
            let glob = parser.table(database, table);
            automaton.add(&glob.tokens, Label::Wanted);
            let description = match table {
                _ if glob.is_exact => {
                    whole_databases(&glob.tokens).unwrap_or_else(|| glob::text(&glob.tokens))
                }
                ANY_NAME => format!("all tables of {database}"),
                _ => format!("{database}.{table}"),
            };
            wanted.push(Wanted { glob, description });
        }
        Patterns { lists, wanted, automaton }
    }

    /// The groups. Returns `None` if the wildcards can combine in too many ways.
    pub(super) fn groups(&self) -> Option<Vec<Group>> {
        let mut groups: Vec<Group> = Vec::new();
        for example in self.automaton.wanted_examples()? {
            let is_in_list = self.lists_with(&example.labels, true);
            if groups.iter().all(|group| group.is_in_list != is_in_list) {
                groups.push(Group { tables: self.describe(&example), is_in_list });
            }
        }
        Some(groups)
    }

    /// One group for each entry of the consumer's `do` lists. This is always cheap, but does not
    /// detect when several list entries jointly cover a requested one.
    pub(super) fn coarse_groups(&self) -> Vec<Group> {
        let group = |wanted: &Wanted| {
            let labels = self.automaton.containing(&wanted.glob.tokens);
            let is_in_list = self.lists_with(&labels, labels.contains(&Label::Named));
            Group { tables: wanted.description.clone(), is_in_list }
        };
        self.wanted.iter().map(group).collect()
    }

    /// `are_complete`: no other label matches any of the tables.
    fn lists_with(&self, labels: &Labels, are_complete: bool) -> Vec<bool> {
        let selects = |(index, list): (usize, &&TableList)| {
            let is_listed = list.entries.is_empty() || labels.contains(&Label::Entry(index));
            if !list.has_exclusions() {
                // The list may come from a release whose pumps did not add the undo marker table.
                return is_listed;
            }
            labels.contains(&Label::UndoMark)
                || is_listed && are_complete && !labels.contains(&Label::Exclusion(index))
        };
        self.lists.iter().enumerate().map(selects).collect()
    }

    fn describe(&self, Example { name, labels }: &Example) -> String {
        let matches = |wanted: &&Wanted| {
            let mut automaton = Automaton::new();
            automaton.add(&wanted.glob.tokens, Label::Wanted);
            automaton.containing(name).contains(&Label::Wanted)
        };
        // The regular expression itself may not match the example.
        let mut widened = self.wanted.iter().filter(|wanted| !wanted.glob.is_exact);
        if let Some(Wanted { glob, description }) = widened.find(matches) {
            return format!("{description} (which counts as {})", glob::text(&glob.tokens));
        }
        if labels.contains(&Label::Named) {
            return glob::text(name);
        }
        let widen = |token: &Token| if *token == AnyChar { AnyText } else { *token };
        whole_databases(&name.iter().map(widen).collect::<Vec<_>>())
            .unwrap_or_else(|| format!("tables such as {}", glob::text(name)))
    }
}

/// The entries of two lists of a filter as (database, table).
fn qualified<'a>(
    databases: &'a [String],
    tables: &'a [(String, String)],
) -> Vec<(&'a str, &'a str)> {
    let databases = databases.iter().map(|database| (database.as_str(), ANY_NAME));
    databases.chain(tables.iter().map(|(database, table)| (&**database, &**table))).collect()
}

/// Describes a glob that matches all tables of its databases.
fn whole_databases(glob: &[Token]) -> Option<String> {
    Some(match glob.strip_suffix(&[Separator, AnyText])? {
        [AnyText] => "all tables".to_owned(),
        database => format!("all tables of {}", glob::text(database)),
    })
}
