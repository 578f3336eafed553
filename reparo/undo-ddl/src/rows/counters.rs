//! Advances AUTO_INCREMENT, AUTO_RANDOM and sequences past the IDs of the old rows.

use std::fmt;

use binlog_anomaly::damage::json_of;
use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_catalog::sql::{backtick, tokens};
use binlog_catalog::{Column, Table, TableKind, flag, tp};
use binlog_error::Error;

use crate::definition::Definition;
use crate::run::{Run, TableUndo};
use crate::server::quoted;

/// A table option that sets the next id.
pub(super) struct IdCounter {
    option: &'static str,
    next: u64,
    /// The highest value that the column can store.
    max: u64,
}

impl fmt::Display for IdCounter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.option, self.next)
    }
}

/// Returns a counter above the rows of the side table, and at least as high as the old counter.
pub(super) async fn above_old_rows(
    run: &mut Run<'_>,
    table: &TableUndo,
) -> Result<Option<IdCounter>, Error> {
    let Some((column, mut counter)) = id_counter_of(table) else { return Ok(None) };
    if !table.entry.side.exists(&mut run.server).await? {
        return Ok(None);
    }
    let name = backtick(&column.name);
    let side = table.entry.side.quoted();
    let sql = format!("SELECT MAX({name} & {}) FROM {side} WHERE {name} > 0", counter.max);
    counter.next = run.server.number(&sql).await?.saturating_add(1);
    let old = Definition::parse(&table.entry.definition)?.option(counter.option);
    let name = QualifiedName::of(&table.lineage.table).folded();
    let of_other_ddls = run.rescue.and_then(|step| step.next_ids.get(&name)).copied();
    let higher = of_other_ddls.into_iter().chain([old]).filter(|next| *next <= counter.max);
    counter.next = higher.fold(counter.next, u64::max);
    Ok(Some(counter))
}

/// The AUTO_INCREMENT or AUTO_RANDOM column of `table`.
pub fn generated_id_column(table: &Table) -> Option<&Column> {
    counter_in(table).map(|(column, _)| column)
}

pub(super) fn id_counter_of(table: &TableUndo) -> Option<(&Column, IdCounter)> {
    counter_in(&table.before.table)
}

fn counter_in(old: &Table) -> Option<(&Column, IdCounter)> {
    let json = json_of(old);
    let (column, option, bits) = match json["auto_random_bits"].as_u64() {
        // https://docs.pingcap.com/tidb/stable/auto-random/#basic-concepts
        Some(shard_bits @ 1..) => {
            let column = old.columns.get(old.primary_key()?.columns.first()?.offset)?;
            let range_bits = json["auto_random_range_bits"].as_u64().filter(|bits| *bits > 0);
            (column, "AUTO_RANDOM_BASE", range_bits.unwrap_or(64).saturating_sub(shard_bits))
        }
        _ => {
            let column = old.columns.iter().find(|c| c.ty.flag & flag::AUTO_INCREMENT != 0)?;
            (column, "AUTO_INCREMENT", bits_of(column))
        }
    };
    let unused_bits = 64 - bits.clamp(2, 64) + u64::from(!column.ty.is_unsigned());
    Some((column, IdCounter { option, next: 1, max: u64::MAX >> unused_bits }))
}

fn bits_of(column: &Column) -> u64 {
    match column.ty.tp {
        tp::TINY => 8,
        tp::SHORT => 16,
        tp::INT24 => 24,
        tp::LONG => 32,
        _ => 64,
    }
}

/// Tells a rescue which IDs the undo of a later DDL must not allocate.
pub(crate) async fn report_next_ids(run: &mut Run<'_>, tables: &[TableUndo]) -> Result<(), Error> {
    for table in tables.iter().filter(|table| table.damage.columns().is_empty()) {
        if let Some(counter) = above_old_rows(run, table).await? {
            run.report
                .next_ids
                .push((QualifiedName::of(&table.lineage.table).folded(), counter.next));
        }
    }
    Ok(())
}

/// Raises the counter of a truncated table before its rows are restored.
///
/// The ALTER is needed even if the reported counter is higher, because each TiDB server allocates
/// IDs from its own cache: <https://docs.pingcap.com/tidb/stable/auto-increment/>.
pub(super) async fn raise(run: &mut Run<'_>, table: &mut TableUndo) -> Result<(), Error> {
    if table.entry.returned_rows > 0 || run.rescue.is_some_and(|step| step.has_counters) {
        return Ok(());
    }
    let Some(mut counter) = above_old_rows(run, table).await? else { return Ok(()) };
    let live = run.server.show_create(&table.lineage.table).await?;
    counter.next = counter.next.max(Definition::parse(&live)?.option(counter.option));
    // A narrow column may have no IDs left beyond the cached range. In that case, the inserts
    // advance the cache instead.
    if counter.next <= counter.max
        && let Some(refusal) = run.alter(table, &counter.to_string()).await?
    {
        table.problems.push(format!("its counter may be too low: {refusal}"));
    }
    Ok(())
}

/// Moves each created sequence past the values of the columns that have it as their default.
pub(crate) async fn advance_sequences(run: &mut Run<'_>, all: &[TableUndo]) -> Result<(), Error> {
    for sequence in all {
        if sequence.before.table.kind != TableKind::Sequence || sequence.is_blocked {
            continue;
        }
        for query in extremes_queries(sequence, all) {
            // SETVAL ignores a value that the sequence has passed.
            for value in run.server.values::<i64>(&query).await? {
                let sql = format!("SELECT SETVAL({}, {value})", quoted(&sequence.lineage.table));
                run.server.fetch(&sql).await?;
            }
        }
        run.report.warn(format!(
            "{}: the position of this sequence is not known. It continues after the columns that \
             have it as their default. If anything else uses it, run SETVAL",
            sequence.name()
        ));
    }
    Ok(())
}

fn extremes_queries(sequence: &TableUndo, tables: &[TableUndo]) -> Vec<String> {
    let uses_it = |column: &&Column| {
        let default = String::from_utf8_lossy(column.default.as_deref().unwrap_or_default());
        let mut names = tokens(&default).filter_map(|word| word.name());
        column.default_is_expr
            && column.ty.is_integer()
            && names.any(|name| name.is_same_name(&sequence.before.table.name))
    };
    let mut queries = Vec::new();
    for live in tables.iter().filter(|table| !table.is_blocked).map(|table| &table.lineage.table) {
        for column in live.table.columns.iter().filter(uses_it) {
            let name = backtick(&column.name);
            queries.push(format!("SELECT MIN({name}), MAX({name}) FROM {}", quoted(live)));
        }
    }
    queries
}
