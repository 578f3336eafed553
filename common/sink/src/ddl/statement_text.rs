//! Replays a DDL in a TiDB downstream from its original text, which may use partitions and other
//! TiDB features.
//!
//! The sink changes the text in these cases:
//!
//! - It escapes the strings whose backslashes the upstream parsed as ordinary characters.
//! - It removes DROP INDEX clauses for indexes that the sink dropped early (see
//!   `dropped_indexes.rs`). Otherwise, the whole statement would fail.
//! - It turns TTL off, because the binlogs contain the rows that TTL deletes upstream.
//! - It recovers a table by its name, not by job ID, because job IDs differ downstream.
//! - It turns [zoned columns](super::zoned_columns) into ordinary columns.

use binlog_catalog::cursor::Cursor;
use binlog_catalog::sql::{Token, TokenKind, tokens};
use binlog_catalog::{Column, Ddl, SchemaChange, TableKind, TableRef, tp};
use binlog_sql_client::names::mysql_table;
use binlog_types::Zone;

use super::create::{create_table, describe_table};
use super::doubts::is_rename;
use super::dropped_indexes::without_missing_index_drops;
use super::planner::Planner;
use super::sql_modes;
use super::statement::DdlStatement;
use super::zoned_columns::{as_plain_columns, plain_warning};
use crate::sql::generated::is_zoned;
use crate::warn_once::WarnOnce;

/// TiDB's job type for `SET TIFLASH REPLICA`. The sink skips it if the destination has too few
/// TiFlash nodes.
const SET_TIFLASH_REPLICA: u8 = 30;

impl Planner<'_> {
    /// Plans the original text of the DDL, changed as listed at the top of this file.
    pub(super) fn plan_original_text(&mut self) {
        let ddl = self.ddl;
        // FLASHBACK DATABASE creates the database. It does not exist yet, so the session cannot
        // select it first.
        let creates_database =
            ddl.changes.iter().any(|c| matches!(c, SchemaChange::CreateDatabase(_)));
        let has_schema = !ddl.schema.is_empty() && !creates_database;
        let Some(mut text) = adapted_text(ddl) else { return };
        if let [SchemaChange::CreateTable(table)] = ddl.changes.as_slice() {
            text = self.with_plain_zoned_columns(&text, table);
        }
        let view = ddl
            .changes
            .iter()
            .flat_map(SchemaChange::tables)
            .rfind(|t| t.table.kind == TableKind::View);
        let statement = match view {
            Some(view) => self.new_statement(&view.schema, &view.table.name, text),
            None => self.new_statement(&ddl.schema.as_str().into(), "", text),
        };
        self.statements.push(DdlStatement {
            default_schema: has_schema.then(|| ddl.schema.clone()),
            time_zone: self.time_zone(),
            sql_modes: sql_modes::of(ddl),
            skip_if_refused: ddl.job_type == SET_TIFLASH_REPLICA,
            creates_view: view.is_some(),
            fallback: self.creations_from_definitions(),
            ..statement
        });
    }

    /// Plans the fallback statements, which create the new tables from their definitions.
    ///
    /// The text of `CREATE TABLE … LIKE`, or of a rename into the filter, names a second table. If
    /// the filter excludes that table, the destination lacks it unless a backup had it.
    fn creations_from_definitions(&self) -> Vec<DdlStatement> {
        // LIKE is at most the twelfth token: `CREATE GLOBAL TEMPORARY TABLE IF NOT EXISTS d.t
        // (LIKE`.
        let has_like = tokens(&self.ddl.query).take(12).any(|word| word.is_word("like"));
        if !has_like && !is_rename(self.ddl) {
            return Vec::new();
        }
        let creation = |change: &SchemaChange| match change {
            SchemaChange::CreateTable(table) if table.table.kind == TableKind::Table => {
                let sql = create_table(self.dialect, table, &mut WarnOnce::silent());
                Some(self.new_statement(&table.schema, &table.table.name, sql))
            }
            _ => None,
        };
        self.ddl.changes.iter().filter_map(creation).collect()
    }

    fn with_plain_zoned_columns(&mut self, text: &str, table: &TableRef) -> String {
        if !self.dialect.has_plain_zoned_columns {
            return text.to_owned();
        }
        for column in table.table.columns.iter().filter(|column| is_zoned(&table.table, column)) {
            self.warnings.report_omission(plain_warning(&describe_table(table), column));
        }
        as_plain_columns(text, &table.table)
    }

    /// Returns the time zone of the source's session, in which TiDB interpreted the DDL's time
    /// literals. Takes the zone from the DDL job, or infers it from the literals. Falls back to the
    /// configured time zone.
    fn time_zone(&self) -> Option<Zone> {
        let known = self.ddl.zone.clone().filter(Zone::is_known);
        known.or_else(|| match time_zone_offset(self.ddl) {
            Some(offset) => Zone::of_location("", offset),
            None => self.dialect.source_zone.clone(),
        })
    }
}

/// Returns the text of the DDL for the destination. `None`: nothing is left to do.
fn adapted_text(ddl: &Ddl) -> Option<String> {
    let head: Vec<Token<'_>> = tokens(&ddl.query).take(4).collect();
    match (head.as_slice(), ddl.changes.as_slice()) {
        ([recover, _, by, job], [SchemaChange::RecoverTable(table)])
            if recover.is_word("recover") && by.is_word("by") && job.is_word("job") =>
        {
            Some(format!("RECOVER TABLE {}", mysql_table(&table.schema, &table.table.name)))
        }
        (_, [SchemaChange::AlterTable { before, .. }]) => {
            without_missing_index_drops(&ddl.query, &before.table).map(|text| with_ttl_off(&text))
        }
        _ => Some(with_ttl_off(&ddl.query)),
    }
}

/// Returns the text with `TTL_ENABLE = 'OFF'`, if it sets a TTL.
pub fn with_ttl_off(text: &str) -> String {
    let tokens: Vec<Token<'_>> = tokens(text).collect();
    let mut edits: Vec<(usize, usize, &str)> = Vec::new();
    let mut cursor = Cursor::new(&tokens);
    while cursor.skip_past("ttl_enable") {
        cursor.take("=");
        if let Some(value) = cursor.peek().filter(|token| token.kind == TokenKind::Text) {
            edits.push((value.start, value.end(), "'OFF'"));
        }
    }
    let mut cursor = Cursor::new(&tokens);
    if edits.is_empty()
        && cursor.skip_past("ttl =")
        && let [.., ttl, _equals] = cursor.before()
    {
        edits.push((ttl.start, ttl.start, "TTL_ENABLE = 'OFF' "));
    }
    let mut out = String::with_capacity(text.len());
    let mut copied = 0;
    for (start, end, replacement) in edits {
        out.push_str(text.get(copied..start).unwrap_or_default());
        out.push_str(replacement);
        copied = end;
    }
    out + text.get(copied..).unwrap_or_default()
}

/// Infers the time zone of the source's session, as a UTC offset in seconds.
///
/// TiDB converts the default of a TIMESTAMP column to UTC, but the text still has the original
/// time. The difference is the offset. The text can contain several time literals, so the result is
/// `None` unless exactly one valid offset fits all defaults.
fn time_zone_offset(ddl: &Ddl) -> Option<i32> {
    let literals: Vec<i64> = tokens(&ddl.query)
        .filter(|t| t.kind == TokenKind::Text)
        .filter_map(|t| parse_seconds(t.text.trim_matches(['\'', '"'])))
        .collect();
    let mut offsets: Option<Vec<i64>> = None;
    for default in ddl.changes.iter().flat_map(changed_timestamp_defaults) {
        let mut possible: Vec<i64> = literals
            .iter()
            .map(|time| time - default)
            .filter(|o| is_time_zone_offset(*o))
            .collect();
        possible.retain(|offset| offsets.as_ref().is_none_or(|known| known.contains(offset)));
        possible.sort_unstable();
        possible.dedup();
        offsets = Some(possible);
    }
    match offsets.as_deref() {
        Some([offset]) => i32::try_from(*offset).ok(),
        _ => None,
    }
}

/// Returns the defaults of TIMESTAMP columns that are new or have a new default, as parsed by
/// [`parse_seconds`].
fn changed_timestamp_defaults(change: &SchemaChange) -> Vec<i64> {
    let (before, after) = match change {
        SchemaChange::CreateTable(table) => (None, table),
        SchemaChange::AlterTable { before, after } => (Some(before), after),
        _ => return Vec::new(),
    };
    let has_new_default = |column: &&Column| {
        let old = before.and_then(|table| table.table.columns.iter().find(|c| c.id == column.id));
        column.ty.tp == tp::TIMESTAMP && old.is_none_or(|old| old.default != column.default)
    };
    let default =
        |column: &Column| parse_seconds(std::str::from_utf8(column.default.as_ref()?).ok()?);
    after.table.columns.iter().filter(has_new_default).filter_map(default).collect()
}

/// Whether a time zone with this offset is possible. All offsets are multiples of 15 minutes.
fn is_time_zone_offset(seconds: i64) -> bool {
    seconds % 900 == 0 && (-12 * 3600 - 59 * 60..=14 * 3600).contains(&seconds)
}

/// Converts `2020-01-31 08:30:00` to seconds since a fixed day. Ignores fractions of a second.
fn parse_seconds(text: &str) -> Option<i64> {
    let (date, time) = text.trim().split_once([' ', 'T']).unwrap_or((text.trim(), "0:0:0"));
    let number = |text: Option<&str>| text.and_then(|t| t.parse::<u16>().ok()).map(i64::from);
    let mut date = date.splitn(3, '-');
    let year = number(date.next())?;
    let month = number(date.next())?;
    let day = number(date.next())?;
    let mut time = time.split('.').next()?.splitn(3, ':');
    let hour = number(time.next())?;
    let minute = number(time.next())?;
    let second = number(time.next())?;
    if !(1..=12).contains(&month) || !(1..=31).contains(&day) {
        return None;
    }
    // Let years start in March, so that the leap day is the last day of a year.
    let (year, month) = if month < 3 { (year - 1, month + 9) } else { (year, month - 3) };
    let days = 365 * year + year / 4 - year / 100 + year / 400 + (153 * month + 2) / 5 + day;
    Some(((days * 24 + hour) * 60 + minute) * 60 + second)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use binlog_catalog::meta::job_type::CREATE_TABLES;
    use binlog_catalog::{ColumnType, TableBuilder};
    use binlog_types::{CommitTs, JobId, SchemaVersion, StartTs, TableId};

    use super::*;
    use crate::ddl::dialect::Dialect;
    use crate::ddl::plan;
    use crate::ddl::recycle_bin::BinContents;
    use binlog_sql_client::DbKind;

    fn planned(job_type: u8, query: &str, changes: Vec<SchemaChange>) -> Vec<DdlStatement> {
        let ddl = Ddl {
            start_ts: StartTs::new(1),
            commit_ts: CommitTs::new(2),
            job_id: JobId(1),
            job_type,
            schema: "d".into(),
            schema_version: SchemaVersion(2),
            query: query.into(),
            user_query: query.into(),
            zone: None,
            changes,
            early_index_drop: false,
        };
        let mut dialect = Dialect::new(DbKind::TiDb, Default::default());
        dialect.source_zone = Zone::of_location("", 3600);
        plan(&dialect, &ddl, &BinContents::default(), false, &mut WarnOnce::default()).unwrap()
    }

    fn table(name: &str, default: &str) -> TableRef {
        let mut table = TableBuilder::new(TableId(1), name, SchemaVersion(1))
            .column("id", ColumnType::int())
            .column("at", ColumnType::datetime(0))
            .default_value(default)
            .primary_key(&["id"])
            .build();
        table.columns[1].ty.tp = tp::TIMESTAMP;
        TableRef { schema: "d".into(), table: Arc::new(table) }
    }

    #[test]
    fn ttl_is_disabled_in_the_destination() {
        for (text, expected) in [
            (
                "CREATE TABLE `t` (`ttl` DATETIME) /*T![ttl] TTL = `ttl` + INTERVAL 1 DAY */ \
                 /*T![ttl] TTL_ENABLE = 'ON' */;",
                "CREATE TABLE `t` (`ttl` DATETIME) /*T![ttl] TTL = `ttl` + INTERVAL 1 DAY */ \
                 /*T![ttl] TTL_ENABLE = 'OFF' */;",
            ),
            (
                "ALTER TABLE `t` /*T![ttl] TTL = `c` + INTERVAL 1 DAY */",
                "ALTER TABLE `t` /*T![ttl] TTL_ENABLE = 'OFF' TTL = `c` + INTERVAL 1 DAY */",
            ),
            ("ALTER TABLE `t` TTL_ENABLE='ON'", "ALTER TABLE `t` TTL_ENABLE='OFF'"),
            ("ALTER TABLE `t` /*T![ttl] REMOVE TTL */", "ALTER TABLE `t` /*T![ttl] REMOVE TTL */"),
            (
                "ALTER TABLE `t` COMMENT 'TTL = 1 TTL_ENABLE = ''ON''' /* TTL = x */",
                "ALTER TABLE `t` COMMENT 'TTL = 1 TTL_ENABLE = ''ON''' /* TTL = x */",
            ),
        ] {
            assert_eq!(with_ttl_off(text), expected);
        }
    }

    #[test]
    fn the_time_zone_is_derived_from_a_timestamp_default() {
        let zone = |query: &str, default: &str| {
            let statement =
                planned(3, query, vec![SchemaChange::CreateTable(table("t", default))]).remove(0);
            statement.time_zone.map(|zone| zone.name().to_owned())
        };
        let set = Some("+01:00".to_owned());
        let text = "CREATE TABLE t (at TIMESTAMP DEFAULT '2020-01-01 00:00:00')";
        assert_eq!(zone(text, "2019-12-31 16:00:00"), Some("+08:00".to_owned()));
        assert_eq!(zone(text, "2020-01-01 03:30:00"), Some("-03:30".to_owned()));
        assert_eq!(zone(text, "2020-01-01 00:00:00"), None);
        assert_eq!(zone(text, "CURRENT_TIMESTAMP"), set);
        let two = "CREATE TABLE t (a DATETIME DEFAULT '2020-01-01 01:00:00', at TIMESTAMP DEFAULT \
                   '2020-01-01 00:00:00')";
        assert_eq!(zone(two, "2019-12-31 16:00:00"), set, "either of them");
    }

    #[test]
    fn a_ddl_that_creates_several_tables_is_split() {
        let query = "CREATE TABLE `a` (`x;` INT COMMENT ';') PARTITION BY HASH (`x;`);CREATE TABLE \
                     IF NOT EXISTS `d`.`B` (`id` INT);";
        let changes =
            ["b", "a", "c"].map(|name| SchemaChange::CreateTable(table(name, "CURRENT_TIMESTAMP")));
        let statements = planned(CREATE_TABLES, query, changes.to_vec());
        let texts: Vec<&str> = statements.iter().map(|s| s.sql.as_str()).collect();
        assert_eq!(texts[0], "CREATE TABLE IF NOT EXISTS `d`.`B` (`id` INT)");
        assert_eq!(texts[1], "CREATE TABLE `a` (`x;` INT COMMENT ';') PARTITION BY HASH (`x;`)");
        assert!(texts[2].starts_with("CREATE TABLE IF NOT EXISTS `d`.`c` (`id` INT"), "{texts:?}");
        assert_eq!(statements[2].time_zone, None, "its literals are ours");
        assert_eq!(planned(CREATE_TABLES, "", changes[..1].to_vec()).len(), 1);
    }

    #[test]
    fn a_text_that_needs_another_table_falls_back_to_the_definition() {
        use binlog_catalog::meta::job_type::{CREATE_TABLE, RENAME_TABLE};
        let fallback = |kind, text| {
            let change = SchemaChange::CreateTable(table("t", "CURRENT_TIMESTAMP"));
            planned(kind, text, vec![change]).remove(0).fallback
        };
        for (kind, text) in
            [(CREATE_TABLE, "CREATE TABLE t LIKE x"), (RENAME_TABLE, "RENAME TABLE x TO t")]
        {
            let create = fallback(kind, text).remove(0);
            assert!(
                create.sql.starts_with("CREATE TABLE IF NOT EXISTS `d`.`t` (`id` INT"),
                "{create:?}"
            );
            assert!(
                create.sql.contains("PRIMARY KEY (`id`) /*T![clustered_index] CLUSTERED */"),
                "{create:?}"
            );
            assert_eq!(create.time_zone, None, "the definition has its times in UTC");
        }
        assert_eq!(fallback(CREATE_TABLE, "CREATE TABLE t (id INT)"), []);
    }

    #[test]
    fn old_rows_get_the_value_that_an_expression_had_in_the_source() {
        let before = table("t", "2020-01-01 00:00:00");
        let mut after = binlog_catalog::Table::clone(&before.table);
        after.columns.push(Column {
            id: 9,
            name: "c".into(),
            offset: 2,
            ty: ColumnType::varchar(20),
            public: true,
            default: Some(b"date_format(now(), '%Y')".to_vec()),
            default_is_expr: true,
            origin_default: Some(b"2024".to_vec()),
            ..Column::default()
        });
        let after = TableRef { table: Arc::new(after), ..before.clone() };
        let text = "ALTER TABLE t ADD c VARCHAR(20) DEFAULT (DATE_FORMAT(NOW(), '%Y'))";
        let statements = planned(5, text, vec![SchemaChange::AlterTable { before, after }]);
        assert!(statements[0].sql.ends_with("DEFAULT '2024'"), "{statements:?}");
    }

    #[test]
    fn a_plain_backslash_is_escaped_and_an_escaped_one_stays() {
        let statement = |text: &str| {
            planned(3, text, vec![SchemaChange::CreateTable(table("t", r"C:\new"))]).remove(0)
        };
        for text in [
            r"CREATE TABLE t (at TEXT DEFAULT 'C:\new')",
            r"CREATE TABLE t (at TEXT DEFAULT 'C:\\new')",
        ] {
            assert_eq!(statement(text).sql, r"CREATE TABLE t (at TEXT DEFAULT 'C:\\new')");
            assert!(statement(text).sql_modes.is_empty());
        }
    }
}
