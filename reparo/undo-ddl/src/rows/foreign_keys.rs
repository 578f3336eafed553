//! Reports the rows whose foreign keys reference a reused ID or a missing row.

use binlog_catalog::names::SqlName as _;
use binlog_error::Error;
use binlog_hints::flashback::full_name;
use binlog_sql_client::definitions::{self, ForeignKey, Reference};
use binlog_sql_client::names::{backtick, mysql_table};

use crate::run::{Run, TableUndo};

/// Returns the condition that `table` has a row that the child row `c` refers to.
fn refers_to(key: &ForeignKey, table: &str, columns: &[&str]) -> String {
    let equal_sql = |(reference, column): (&Reference, &&str)| {
        format!("p.{} = c.{}", backtick(column), backtick(&reference.child))
    };
    let conditions: Vec<String> = key.columns.iter().zip(columns).map(equal_sql).collect();
    format!("EXISTS (SELECT 1 FROM {table} p WHERE {})", conditions.join(" AND "))
}

fn parent_exists_sql(key: &ForeignKey) -> String {
    let columns: Vec<&str> = key.columns.iter().map(|column| &*column.parent).collect();
    refers_to(key, &mysql_table(&key.parent.database, &key.parent.table), &columns)
}

/// Returns the condition that the child row `c` refers to no row.
pub fn orphan_sql(key: &ForeignKey) -> String {
    let is_set = |column: &Reference| format!("c.{} IS NOT NULL AND ", backtick(&column.child));
    format!("{}NOT {}", key.columns.iter().map(is_set).collect::<String>(), parent_exists_sql(key))
}

/// Returns the condition that the child row `c` references an ID that both an old and a new row
/// have, or `None` if the side table is missing one of the columns.
fn reused_id_sql(key: &ForeignKey, table: &TableUndo) -> Option<String> {
    let old_name = |reference: &Reference| {
        let mut columns = table.lineage.columns.iter().filter(|c| c.old.is_writable());
        Some(&*columns.find(|c| c.now.name.is_same_name(&reference.parent))?.old.name)
    };
    let columns: Vec<&str> = key.columns.iter().map(old_name).collect::<Option<_>>()?;
    let has_old_parent = refers_to(key, &table.entry.side.quoted(), &columns);
    Some(format!("{has_old_parent} AND {}", parent_exists_sql(key)))
}

/// Adds a line to the report if `condition` holds for some child rows.
async fn report(key: &ForeignKey, run: &mut Run<'_>, condition: &str, target: &str) {
    let name = &key.name;
    let child = mysql_table(&key.child.database, &key.child.table);
    let child_name = full_name(&key.child.database, &key.child.table);
    let sql = format!("SELECT COUNT(*) FROM {child} c WHERE {condition}");
    let finding = match run.server.number(&sql).await {
        Ok(0) => return,
        Ok(1) => format!("1 row of {child_name} refers to {target}"),
        Ok(count) => format!("{count} rows of {child_name} refer to {target}"),
        Err(error) => format!("rows of {child_name} may refer to {target} ({error})"),
    };
    run.report.warn(format!("FOREIGN KEY {name}: {finding}"));
}

/// Call this after the rows of all tables have been restored.
pub(crate) async fn check_foreign_keys(
    run: &mut Run<'_>,
    table: &mut TableUndo,
) -> Result<(), Error> {
    for namesake in &table.lineage.renamed_namesakes {
        let keys = run.server.keys(definitions::foreign_keys_to, namesake).await?;
        for ForeignKey { name, child, parent, .. } in
            keys.iter().filter(|key| key.child != key.parent)
        {
            table.problems.push(format!(
                "the foreign key {name} of {child} has moved to {parent} with a RENAME. Drop it \
                 and add it again, before you delete any row there"
            ));
        }
    }
    if !table.has_side_table() || !table.damage.columns().is_empty() {
        return Ok(());
    }
    let live = &table.lineage.table;
    // A rescue looks for orphans after its last step.
    if table.entry.returned_rows > 0 && run.rescue.is_none() {
        for key in run.server.keys(definitions::foreign_keys_from, live).await? {
            report(&key, run, &orphan_sql(&key), "rows that do not exist").await;
        }
    }
    if table.entry.unsettled_rows() == 0 {
        return Ok(());
    }

    let target = format!("ids that both an old and a new row of {} have", table.name());
    for key in run.server.keys(definitions::foreign_keys_to, live).await? {
        if let Some(condition) = reused_id_sql(&key, table) {
            report(&key, run, &condition, &target).await;
        }
    }
    Ok(())
}
