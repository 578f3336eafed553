//! Assigns a new ID to an old row whose original ID the table's counter has given to a newer row.

use binlog_catalog::Table;
use binlog_catalog::names::{QualifiedName, SqlName as _};
use binlog_error::Error;
use binlog_row_changes::side_table::RowState;
use binlog_sql_client::names::{backtick, mysql_table};
use binlog_sql_client::{definitions, literal};

use super::counters::id_counter_of;
use super::insert::insert_statement;
use crate::batches::{BatchWork, for_each_batch};
use crate::join::ColumnPair;
use crate::journal::NEW_IDS;
use crate::run::{Run, TableUndo};
use crate::server::{failed, quoted};
use crate::side_table::among;
use crate::zone;

struct InsertWithoutId {
    statement: String,
    old_id: String,
}

/// Restores such rows with new IDs. Without `-new-ids`, only reports that the flag would help.
pub(super) async fn put_back(run: &mut Run<'_>, table: &mut TableUndo) -> Result<(), Error> {
    let (Some(rules), Some((column, _))) = (run.rescue, id_counter_of(table)) else {
        return Ok(());
    };
    let live = run.server.describe(&table.lineage.table).await?;
    let mut pairs = ColumnPair::all(&mut run.server, table, &live).await?;
    let Some(position) = pairs.iter().position(|pair| pair.side.name.is_same_name(&column.name))
    else {
        return Ok(());
    };
    let id = pairs.remove(position);
    let condition = may_move(run, table, &live, &id, &pairs).await?;
    if table.entry.side.find(&mut run.server, &condition, 1).await?.is_empty() {
        return Ok(());
    }
    let name = QualifiedName::of(&table.before).to_string();
    if !rules.new_ids.iter().any(|given| given.is_same_name(&name)) {
        run.report.tables_for_new_ids.push(name);
        return Ok(());
    }
    NEW_IDS.create(&mut run.server.session).await.map_err(failed)?;

    let statement = insert_statement(table, &pairs, Some(&id.live));
    for_each_batch(
        run,
        table,
        &condition,
        &mut InsertWithoutId { statement, old_id: id.in_side() },
    )
    .await?;
    let saved = NEW_IDS.quoted(&run.server.session);
    run.report.warn(format!(
        "NOTE: rows of {} have new ids, which {saved} lists. References without a foreign key \
         still have the old ones",
        table.name()
    ));
    Ok(())
}

/// The condition that another row has the id of an old one, and that no child refers to that id.
async fn may_move(
    run: &mut Run<'_>,
    table: &TableUndo,
    live: &Table,
    id: &ColumnPair,
    others: &[ColumnPair],
) -> Result<String, Error> {
    let name = &table.lineage.table;
    let has_row =
        |condition: String| format!("EXISTS (SELECT 1 FROM {} l WHERE {condition})", quoted(name));
    // An identical row may be a copy that someone has already restored.
    let same_value_sql: Vec<String> =
        others.iter().chain([id]).map(ColumnPair::same_value_sql).collect();
    let mut conditions = vec![
        RowState::Conflict.sql(),
        has_row(format!("{} AND NOT ({})", id.equal_sql(), same_value_sql.join(" AND "))),
    ];
    for index in live.indexes.iter().filter(|index| index.unique) {
        let equal_sql = |offset| {
            others.iter().find(|pair| pair.live.offset == offset).map(ColumnPair::equal_sql)
        };
        let parts: Option<Vec<String>> =
            index.columns.iter().map(|part| equal_sql(part.offset)).collect();
        conditions.extend(parts.map(|parts| format!("NOT {}", has_row(parts.join(" AND ")))));
    }
    for key in run.server.keys(definitions::foreign_keys_to, name).await? {
        let child = mysql_table(&key.child.database, &key.child.table);
        for column in key.columns.iter().filter(|column| column.parent.is_same_name(&id.live.name))
        {
            conditions.push(format!(
                "NOT EXISTS (SELECT 1 FROM {child} c WHERE c.{} = {})",
                backtick(&column.child),
                id.in_side()
            ));
        }
    }
    Ok(conditions.join(" AND "))
}

impl BatchWork for InsertWithoutId {
    /// Inserts one row at a time, because the IDs of one statement need not be consecutive.
    async fn apply(
        &mut self,
        run: &mut Run<'_>,
        table: &mut TableUndo,
        rows: Vec<u64>,
    ) -> Result<(), Error> {
        let save = format!(
            "INSERT INTO {} SELECT {}, {}, {}, LAST_INSERT_ID() FROM {} s",
            NEW_IDS.quoted(&run.server.session),
            run.ddl.commit_ts,
            literal::text(&table.name()),
            self.old_id,
            table.entry.side.quoted()
        );
        for row in &rows {
            let condition = among(&[*row]);
            zone::write(run, table, &format!("{} WHERE {condition}", self.statement)).await?;
            run.server.execute(&format!("{save} WHERE {condition}")).await?;
        }
        table.entry.returned_rows += table.entry.side.delete(&mut run.server, &rows).await?;
        Ok(())
    }
}
