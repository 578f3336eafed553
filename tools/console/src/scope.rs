//! The changes that a page selects: the query parameters of its URL, named after reparo's flags.

use anyhow::{anyhow, ensure};
use binlog_range::BoundsSettings;
use binlog_selection::changed_columns::ChangedColumns;
use binlog_selection::request::tables::TableRequest;
use binlog_selection::request::{
    Request, parse_app_zone, parse_condition, parse_seen_tso, parse_transactions,
};
use binlog_types::{
    CommitTs, Range, RecordId, StartTs, TransactionId, Ts, absolute_time, local_time, output_zone,
    parse_ts,
};
use serde::Deserialize;
use url::form_urlencoded::Serializer;

/// The maximum number of transactions in a link. The HTTP server refuses an address of 64 KiB.
pub(crate) const MAX_LINKED_TRANSACTIONS: usize = 1400;
const MAX_NAMED_TABLES: usize = 4;

/// The query parameters of a page. An empty string means that the parameter is not set.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(crate) struct Scope {
    pub(crate) table: String,
    pub(crate) key: String,
    #[serde(rename = "where")]
    pub(crate) condition: String,
    pub(crate) changed: String,
    pub(crate) txn: String,
    pub(crate) start: String,
    pub(crate) stop: String,
    pub(crate) before: String,
    pub(crate) seen_tso: String,
    pub(crate) app_zone: String,
    pub(crate) overwrite: bool,
    pub(crate) allow_gaps: bool,
    /// Whether an undo restores only the changed columns. The default is true for the page Take it
    /// back, and false for a download.
    pub(crate) by_column: Option<bool>,
    pub(crate) with_dependents: bool,
    pub(crate) leave_conflicts: bool,
    /// The position in a paginated list. Reparo has no such flag.
    pub(crate) offset: usize,
}

impl Scope {
    /// Selects one transaction.
    pub(crate) fn of_transaction(commit_ts: CommitTs, start_ts: StartTs) -> Self {
        Scope::of_transactions(&[RecordId { commit_ts, start_ts }])
    }

    /// Selects transactions. A commit_ts is not enough, because several transactions can share it.
    pub(crate) fn of_transactions(ids: &[RecordId]) -> Self {
        let name = |id: &RecordId| {
            if id.start_ts == StartTs::ZERO {
                // The binlog files of the Go implementation have no start_ts.
                id.commit_ts.to_string()
            } else if ids.len() == 1 {
                id.start_ts.to_string()
            } else {
                // A single number could also match the commit_ts of another transaction in the
                // range, so give both timestamps.
                TransactionId::Both(*id).to_string()
            }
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

    /// Pins the range, so that it selects the same changes later: makes the start absolute, and
    /// ends the range at `through`.
    pub(crate) fn pinned(&self, through: CommitTs, now: Ts) -> anyhow::Result<Self> {
        let start = parse_time(&self.start, now)?.map(exact_time).unwrap_or_default();
        Ok(Scope { start, stop: through.to_string(), before: String::new(), ..self.clone() })
    }

    /// Whether the scope reaches back to the oldest binlog.
    pub(crate) fn is_whole_history(&self) -> bool {
        let has_all_transactions = parse_transactions(&self.txn).is_ok_and(|ids| ids.is_empty());
        has_all_transactions && self.start.trim().is_empty()
    }

    /// Whether the scope may select only some of a transaction's changes in a table.
    pub(crate) fn filters_rows(&self) -> bool {
        [&self.condition, &self.changed, &self.key].iter().any(|text| !text.trim().is_empty())
    }

    /// All changes of the same tables in the same range.
    pub(crate) fn with_all_changes(&self) -> Self {
        let Scope { table, start, stop, before, allow_gaps, offset, .. } = self.clone();
        Scope { table, start, stop, before, allow_gaps, offset, ..Scope::default() }
    }

    /// The same range, with only the table of this name (`db.table`).
    pub(crate) fn with_table(&self, name: &str) -> Self {
        Scope { table: table_pattern(name), offset: 0, ..self.clone() }
    }

    /// Restricts the scope to the tables `names`, so that the index can skip all others. With more
    /// than `MAX_NAMED_TABLES` names, the table filter stays as it is.
    pub(crate) fn with_tables<'a>(&self, names: impl IntoIterator<Item = &'a String>) -> Self {
        let patterns: Vec<String> = names.into_iter().map(|name| table_pattern(name)).collect();
        let table = if patterns.len() <= MAX_NAMED_TABLES {
            patterns.join(",")
        } else {
            self.table.clone()
        };
        Scope { table, offset: 0, ..self.clone() }
    }

    /// The range that `start`, `stop` and `before` select. A missing bound leaves that side open.
    pub(crate) fn range(&self, now: Ts) -> anyhow::Result<Range> {
        let after = parse_time(&self.start, now)?.unwrap_or_default().prev();
        let ends = [parse_time(&self.stop, now)?, parse_time(&self.before, now)?.map(Ts::prev)];
        Ok(Range {
            after: after.into(),
            through: ends.into_iter().flatten().min().unwrap_or(Ts::MAX).into(),
        })
    }

    fn text_parameters(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let texts = [
            ("table", &self.table),
            ("key", &self.key),
            ("where", &self.condition),
            ("changed", &self.changed),
            ("txn", &self.txn),
            ("start", &self.start),
            ("stop", &self.stop),
            ("before", &self.before),
            ("seen-tso", &self.seen_tso),
            ("app-zone", &self.app_zone),
        ];
        texts
            .into_iter()
            .map(|(name, text)| (name, text.trim()))
            .filter(|(_, text)| !text.is_empty())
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
        query
            .extend_pairs(self.text_parameters())
            .extend_pairs(self.switches().map(|name| (name, "true")));
        if self.by_column == Some(false) {
            query.append_pair("by-column", "false");
        }
        if self.offset > 0 {
            query.append_pair("offset", &self.offset.to_string());
        }
        let query = query.finish();
        if query.is_empty() { path.to_owned() } else { format!("{path}?{query}") }
    }

    /// Returns the tables and the range, which every command accepts.
    pub(crate) fn range_request(&self, now: Ts) -> Request {
        Request {
            tables: TableRequest {
                tables: binlog_cli::split_list(self.table.trim()),
                ..TableRequest::default()
            },
            bounds: BoundsSettings {
                start_datetime: exact_bound(&self.start, now),
                stop_datetime: exact_bound(&self.stop, now),
                before: exact_bound(&self.before, now),
                ..BoundsSettings::default()
            },
            allow_gaps: self.allow_gaps,
            ..Request::default()
        }
    }

    /// Parses the parameters that `reparo look` accepts.
    pub(crate) fn look_request(&self, now: Ts) -> anyhow::Result<Request> {
        let key = self.key.trim();
        Ok(Request {
            transactions: parse_transactions(&self.txn)?,
            condition: parse_condition(self.condition.trim())?,
            changed: ChangedColumns::parse(self.changed.trim())?,
            key: (!key.is_empty()).then(|| key.to_owned()),
            ..self.range_request(now)
        })
    }

    /// Parses the parameters of `reparo undo`, and refuses what it would refuse.
    pub(crate) fn undo_request(&self, now: Ts) -> anyhow::Result<Request> {
        let seen_tso = match self.seen_tso.trim() {
            "" => 0,
            tso => tso
                .parse::<i64>()
                .map_err(|_| anyhow!("invalid value {tso:?} for flag -seen-tso: not an integer"))?,
        };
        let mut request = self.look_request(now)?;
        ensure!(request.key.is_none(), "an undo has no -key: select the row with a condition");
        let undo = &mut request.undo;
        undo.options.by_column = self.by_column == Some(true);
        undo.options.with_dependents = self.with_dependents;
        undo.options.app_zone = parse_app_zone(self.app_zone.trim())?;
        undo.overwrite_conflicts = self.overwrite;
        undo.skip_conflicts = self.leave_conflicts;
        undo.conflicts_through = parse_seen_tso(seen_tso)?;
        request.check_undo()?;
        Ok(request)
    }
}

/// Adds the date and the zone to a time, so that it means the same on another day or machine.
/// Returns other texts, such as `latest`, unchanged.
fn exact_bound(text: &str, now: Ts) -> String {
    match parse_time(text, now) {
        Ok(Some(ts)) => exact_time(ts),
        _ => text.trim().to_owned(),
    }
}

/// Parses a time as reparo does. Returns `None` for an empty text.
pub(crate) fn parse_time(text: &str, now: Ts) -> anyhow::Result<Option<Ts>> {
    let zone = output_zone();
    let text = text.trim();
    Ok(if text.is_empty() {
        None
    } else {
        Some(parse_ts(&absolute_time(text, &zone, now), &zone)?)
    })
}

/// A text that reparo reads as exactly this TSO: a time if possible.
fn exact_time(ts: Ts) -> String {
    if ts.logical() == 0 { local_time(ts) } else { ts.to_string() }
}

/// The value of `-table` that selects only the table with this name (`db.table`).
///
/// A name with characters that are special in `-table` becomes a regular expression. In a name with
/// several dots, any dot may end the database's name, so the result lists every split.
fn table_pattern(name: &str) -> String {
    let pattern = |name: &str| {
        if !name.contains(['*', '?', ',', '.', '~']) && name.trim() == name {
            return name.to_owned();
        }
        let escape = |c: char| {
            if c.is_alphanumeric() { c.to_string() } else { format!("\\x{{{:x}}}", u32::from(c)) }
        };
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

    use binlog_hints::shell::{Subcommand, Target, shell_command};
    use binlog_reparo::{Command, Task};

    use super::*;
    use crate::settings::Settings;

    const NOW: Ts = Ts::compose(1_795_000_000_000, 0);

    fn console_settings() -> Settings {
        let flags = ["-from=pd://a:1", "-time-zone=+05:45"].map(OsString::from);
        Settings::load(flags.into(), |_| None, NOW).unwrap()
    }

    /// What reparo would run if the user pasted the shown command into a shell.
    fn pasted(subcommand: &Subcommand, scope: &Scope) -> Task {
        let request = match subcommand {
            Subcommand::Undo(_) => scope.undo_request(NOW).unwrap(),
            Subcommand::Look => scope.look_request(NOW).unwrap(),
            _ => scope.range_request(NOW),
        };
        let shown = shell_command(subcommand, &request, &console_settings().common_flags);
        let script = format!(r"printf '%s\n' {shown}");
        let output = std::process::Command::new("sh").arg("-c").arg(script).output().unwrap();
        let words = String::from_utf8(output.stdout).unwrap();
        let (command, arguments) = Command::split(words.lines().skip(1).map(OsString::from));
        Task::load(command, arguments, |_| None, NOW).unwrap().0
    }

    fn range_settings(scope: &Scope) -> binlog_range::RangeSettings {
        match pasted(&Subcommand::Look, scope) {
            Task::Look(settings) => settings.range,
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
            // Only the program accepts `-changed`. The test in the browser pastes it there.
            changed: String::new(),
            txn: "405367742791680001".into(),
            start: "2018-01-01 12:00".into(),
            stop: String::new(),
            before: "12:30".into(),
            seen_tso: "7".into(),
            app_zone: "utc".into(),
            overwrite: true,
            allow_gaps: true,
            offset: 0,
        };
        let Settings { source, memory, .. } = console_settings();
        let request = scope.undo_request(NOW).unwrap();
        let range = request.range_settings(&source).unwrap();
        let run = Task::Undo(Box::new(binlog_undo::undo_settings(&request, range, memory)));
        let shown = pasted(&Subcommand::Undo(Target::Stdout), &scope);
        assert_eq!(format!("{run:?}"), format!("{shown:?}"));

        let row = Scope {
            key: "5".into(),
            stop: "12:30".into(),
            ..Scope::default().with_table("shop.orders")
        };
        let request = row.look_request(NOW).unwrap();
        let range = request.range_settings(&source).unwrap();
        let run = Task::Look(binlog_inspect::look_settings(&request, range).unwrap());
        let shown = pasted(&Subcommand::Look, &row);
        assert_eq!(format!("{run:?}"), format!("{shown:?}"));
    }

    #[test]
    fn no_address_gives_a_command_that_reparo_refuses() {
        let scope = Scope {
            key: "5".into(),
            condition: "id = 5".into(),
            changed: "price".into(),
            txn: NOW.to_string(),
            seen_tso: "7".into(),
            overwrite: true,
            allow_gaps: true,
            with_dependents: true,
            ..Scope::default().with_table("shop.orders")
        };
        pasted(&Subcommand::Activity(None), &scope);
        pasted(&Subcommand::Look, &Scope { changed: String::new(), ..scope.clone() });
        let refusal = |scope: &Scope| scope.undo_request(NOW).unwrap_err().to_string();
        assert!(refusal(&scope).contains("-key"));
        assert!(refusal(&Scope { key: String::new(), ..scope }).contains("give one of them"));
        assert!(Scope { txn: "0".into(), ..Scope::default() }.is_whole_history());
    }

    #[test]
    fn notes_on_bounds_have_the_zone_of_the_console() {
        let request = Scope::at(NOW.into()).range_request(NOW);
        let notes = request.range_settings(&console_settings().source).unwrap().bounds.notes;
        assert!(notes[0].contains("16:51:40"), "{notes:?}");
    }

    #[test]
    fn the_name_of_a_table_selects_no_other_table() {
        for (database, table) in
            [("shop", "orders"), ("shop", "*"), ("s?op", "a,b"), ("a.b", "~."), ("shop", " x")]
        {
            let filter =
                range_settings(&Scope::default().with_table(&format!("{database}.{table}"))).tables;
            assert!(filter.allows(database, table), "{database}.{table}");
            for (database, table) in
                [("shop", "users"), ("shop", "a"), ("stop", "a,b"), ("a", "b"), ("shop", "x")]
            {
                assert!(
                    !filter.allows(database, table),
                    "{:?} selects {database}.{table}",
                    filter.lists()
                );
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
