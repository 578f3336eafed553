//! What a page is about. Its address has these values, under the names of reparo's flags.

use anyhow::anyhow;
use binlog_reparo::{Flags, TransactionId};
use binlog_types::{CommitTs, Range, RecordId, StartTs, Ts, local_time, output_zone, parse_ts, with_date};
use serde::Deserialize;
use url::form_urlencoded::Serializer;

const MAX_NAMED_TABLES: usize = 4;

/// The values of an address. Empty: not set.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct Scope {
    pub(crate) table: String,
    pub(crate) key: String,
    #[serde(rename = "where")]
    pub(crate) condition: String,
    pub(crate) txn: String,
    pub(crate) start: String,
    pub(crate) stop: String,
    pub(crate) before: String,
    pub(crate) seen_tso: String,
    pub(crate) overwrite: bool,
    pub(crate) allow_gaps: bool,
    /// `None`: the page Take it back goes by column, and a download does not.
    pub(crate) by_column: Option<bool>,
    pub(crate) with_dependents: bool,
    pub(crate) leave_conflicts: bool,
    /// Which part of a long list to show. This is no flag.
    pub(crate) offset: usize,
}

impl Scope {
    /// Selects one transaction.
    pub(crate) fn of_transaction(commit_ts: CommitTs, start_ts: StartTs) -> Self {
        Scope::of_transactions(&[RecordId { commit_ts, start_ts }])
    }

    /// Selects transactions. A commit_ts is not enough, because several transactions can share it.
    pub(crate) fn of_transactions(ids: &[RecordId]) -> Self {
        let name = |id: &RecordId| match ids {
            // The binlog files of the original have no start_ts.
            _ if id.start_ts == StartTs::ZERO => id.commit_ts.to_string(),
            [_] => id.start_ts.to_string(),
            // A transaction between them may have the start_ts of one of them as its commit_ts.
            _ => TransactionId::Both(*id).to_string(),
        };
        let txn = ids.iter().map(name).collect::<Vec<_>>().join(",");
        let [start, stop] = [ids.iter().min(), ids.iter().max()]
            .map(|id| id.map(|id| id.commit_ts.to_string()).unwrap_or_default());
        Scope { txn, start, stop, ..Scope::default() }
    }

    /// Selects everything with this commit_ts.
    pub(crate) fn at(commit_ts: CommitTs) -> Self {
        Scope { start: commit_ts.to_string(), stop: commit_ts.to_string(), ..Scope::default() }
    }

    /// The same tables and rows in another range.
    pub(crate) fn within(&self, range: Range) -> Self {
        let [start, before] = [range.after, range.through].map(|ts| exact_time(ts.ts().next()));
        Scope { start, before, stop: String::new(), offset: 0, ..self.clone() }
    }

    /// The same selection, which ends at `through` and means the same at a later time.
    pub(crate) fn fixed(&self, through: CommitTs, now: Ts) -> anyhow::Result<Self> {
        let start = moment(&self.start, now)?.map(exact_time).unwrap_or_default();
        Ok(Scope { start, stop: through.to_string(), before: String::new(), ..self.clone() })
    }

    /// Whether it reaches back to the oldest binlog.
    pub(crate) fn is_whole_history(&self) -> bool {
        self.txn.trim().is_empty() && self.start.trim().is_empty()
    }

    /// The same range, with only the table of this name (`db.table`).
    pub(crate) fn of_table(&self, name: &str) -> Self {
        Scope { table: table_pattern(name), offset: 0, ..self.clone() }
    }

    /// Names all tables of the selected changes, so that the index can skip the others. Names none if they are many.
    pub(crate) fn of_tables<'a>(&self, names: impl IntoIterator<Item = &'a String>) -> Self {
        let patterns: Vec<String> = names.into_iter().map(|name| table_pattern(name)).collect();
        let table = if patterns.len() <= MAX_NAMED_TABLES { patterns.join(",") } else { self.table.clone() };
        Scope { table, offset: 0, ..self.clone() }
    }

    /// The range that the times select. Without a start it begins at 0, without an end it has none.
    pub(crate) fn range(&self, now: Ts) -> anyhow::Result<Range> {
        let after = moment(&self.start, now)?.unwrap_or_default().prev();
        let ends = [moment(&self.stop, now)?, moment(&self.before, now)?.map(Ts::prev)];
        Ok(Range { after: after.into(), through: ends.into_iter().flatten().min().unwrap_or(Ts::MAX).into() })
    }

    fn texts(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let texts = [
            ("table", &self.table),
            ("key", &self.key),
            ("where", &self.condition),
            ("txn", &self.txn),
            ("start", &self.start),
            ("stop", &self.stop),
            ("before", &self.before),
            ("seen-tso", &self.seen_tso),
        ];
        texts.into_iter().map(|(name, text)| (name, text.trim())).filter(|(_, text)| !text.is_empty())
    }

    fn switches(&self) -> impl Iterator<Item = &'static str> {
        let switches = [
            ("overwrite", self.overwrite),
            ("allow-gaps", self.allow_gaps),
            ("by-column", self.by_column == Some(true)),
            ("with-dependents", self.with_dependents),
            ("leave-conflicts", self.leave_conflicts),
        ];
        switches.into_iter().filter_map(|(name, is_on)| is_on.then_some(name))
    }

    /// The address of the page at `path` with these values.
    pub(crate) fn href(&self, path: &str) -> String {
        let mut query = Serializer::new(String::new());
        query.extend_pairs(self.texts()).extend_pairs(self.switches().map(|name| (name, "true")));
        if self.by_column == Some(false) {
            query.append_pair("by-column", "false");
        }
        if self.offset > 0 {
            query.append_pair("offset", &self.offset.to_string());
        }
        let query = query.finish();
        if query.is_empty() { path.to_owned() } else { format!("{path}?{query}") }
    }

    /// The same with times that have their date and zone, so that they mean the same later and elsewhere.
    pub(crate) fn with_exact_times(&self, now: Ts) -> Self {
        let [start, stop, before] = [&self.start, &self.stop, &self.before]
            .map(|text| moment(text, now).ok().flatten().map_or_else(|| text.clone(), exact_time));
        Scope { start, stop, before, ..self.clone() }
    }

    /// The values as arguments of reparo.
    pub(crate) fn arguments(&self) -> Vec<String> {
        let with_value = self.texts().flat_map(|(name, text)| [format!("-{name}"), text.to_owned()]);
        with_value.chain(self.switches().map(|name| format!("-{name}"))).collect()
    }

    /// Adds the values to `flags`.
    pub(crate) fn flags(&self, flags: Flags) -> anyhow::Result<Flags> {
        let text = |text: &str| text.trim().to_owned();
        let seen_tso = match self.seen_tso.trim() {
            "" => 0,
            tso => tso
                .parse()
                .map_err(|_| anyhow!("invalid value {tso:?} for flag -seen-tso: not an integer"))?,
        };
        Ok(Flags {
            table: binlog_cli::split_list(self.table.trim()),
            key: text(&self.key),
            condition: text(&self.condition),
            txn: text(&self.txn),
            start: text(&self.start),
            stop: text(&self.stop),
            before: text(&self.before),
            seen_tso,
            overwrite: self.overwrite,
            leave_conflicts: self.leave_conflicts,
            allow_gaps: self.allow_gaps || flags.allow_gaps,
            ..flags
        })
    }
}

/// Reads a time as reparo does. None: the text is empty.
pub(crate) fn moment(text: &str, now: Ts) -> anyhow::Result<Option<Ts>> {
    let (zone, text) = (output_zone(), text.trim());
    Ok(if text.is_empty() { None } else { Some(parse_ts(&with_date(text, &zone, now), &zone)?) })
}

/// A text that reparo reads as exactly this TSO: a time if possible.
fn exact_time(ts: Ts) -> String {
    if ts.logical() == 0 { local_time(ts) } else { ts.to_string() }
}

/// The value of `-table` that selects only the table with this name (`db.table`).
///
/// The flag gives a meaning to some characters. A name with one of them becomes a regular expression. If it has several
/// dots, each can be the end of the database's name.
fn table_pattern(name: &str) -> String {
    let pattern = |name: &str| {
        if !name.contains(['*', '?', ',', '.', '~']) && name.trim() == name {
            return name.to_owned();
        }
        let escape =
            |c: char| if c.is_alphanumeric() { c.to_string() } else { format!("\\x{{{:x}}}", u32::from(c)) };
        format!("~^{}$", name.chars().map(escape).collect::<String>())
    };
    let splits = name.match_indices('.').map(|(dot, _)| (&name[..dot], &name[dot + 1..]));
    let splits = splits.filter(|(database, table)| !database.is_empty() && !table.is_empty());
    splits
        .map(|(database, table)| format!("{}.{}", pattern(database), pattern(table)))
        .collect::<Vec<_>>()
        .join(",")
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use binlog_reparo::{Command, Task};

    use super::*;

    const NOW: Ts = Ts::compose(1_795_000_000_000, 0);

    fn range_settings(scope: &Scope) -> binlog_range::RangeSettings {
        let arguments = ["-from-store=a".to_owned()]
            .into_iter()
            .chain(scope.with_exact_times(NOW).arguments())
            .map(OsString::from);
        match Task::load(Command::Look, arguments, |_| None, NOW) {
            Ok((Task::Look(settings), _)) => settings.range,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_page_runs_the_command_that_it_shows() {
        let scope = Scope {
            by_column: Some(true),
            with_dependents: false,
            leave_conflicts: true,
            table: " shop.orders,`a,b`.c".into(),
            key: String::new(),
            condition: "id = 5".into(),
            txn: "405367742791680001".into(),
            start: "2018-01-01 12:00".into(),
            stop: String::new(),
            before: "12:30".into(),
            seen_tso: "7".into(),
            overwrite: true,
            allow_gaps: true,
            offset: 0,
        };
        let row = Scope { key: "5".into(), stop: "12:30".into(), ..Scope::default().of_table("shop.orders") };
        for (command, scope) in [(Command::Undo, scope), (Command::Look, row)] {
            let scope = scope.with_exact_times(NOW);
            let words = ["-from-store=a".to_owned()].into_iter().chain(scope.arguments()).map(OsString::from);
            let (shown, _) = Task::load(command, words, |_| None, NOW).unwrap();
            let flags = scope.flags(Flags { from_store: vec!["a".into()], ..Flags::default() }).unwrap();
            let run = Task::from_flags(command, flags, &|_| None, NOW).unwrap();
            assert_eq!(format!("{run:?}"), format!("{shown:?}"));
        }
    }

    #[test]
    fn the_name_of_a_table_selects_no_other_table() {
        for (database, table) in
            [("shop", "orders"), ("shop", "*"), ("s?op", "a,b"), ("a.b", "~."), ("shop", " x")]
        {
            let filter = range_settings(&Scope::default().of_table(&format!("{database}.{table}"))).tables;
            assert!(filter.allows(database, table), "{database}.{table}");
            for (database, table) in
                [("shop", "users"), ("shop", "a"), ("stop", "a,b"), ("a", "b"), ("shop", "x")]
            {
                assert!(!filter.allows(database, table), "{:?} selects {database}.{table}", filter.lists());
            }
        }
    }

    #[test]
    fn reparo_reads_exactly_the_range_of_a_link() {
        for (after, through) in
            [(NOW.prev(), Ts::compose(NOW.physical() + 1000, 0).prev()), (NOW, NOW.next())]
        {
            let range = Range { after: after.into(), through: through.into() };
            let scope = Scope::default().within(range);
            let bounds = range_settings(&scope).bounds;
            assert_eq!((bounds.after, bounds.through), (range.after, Some(range.through)));
            assert_eq!(scope.range(NOW).unwrap(), range);
        }
    }
}
