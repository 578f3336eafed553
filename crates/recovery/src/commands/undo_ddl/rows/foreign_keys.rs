//! Names the rows whose foreign keys point at a reused id, or at nothing.

use binlog_catalog::internals::SqlName as _;
use binlog_database::literal;
use binlog_database::names::{backtick, mysql_table};

use crate::advice::flashback::full_name;
use crate::commands::undo_ddl::run::{Run, TableUndo};
use crate::commands::undo_ddl::server::{is_table, text_rows};
use crate::error::Error;

struct ForeignKey {
    name: String,
    /// The child table, for people.
    child_name: String,
    child: String,
    parent: String,
    columns: Vec<Reference>,
}

struct Reference {
    child: String,
    parent: String,
}

impl ForeignKey {
    /// Returns the condition that `table` has a row that the child row `c` refers to.
    fn refers_to(&self, table: &str, columns: &[&str]) -> String {
        let is_equal = |(reference, column): (&Reference, &&str)| {
            format!("p.{} = c.{}", backtick(column), backtick(&reference.child))
        };
        let conditions: Vec<String> = self.columns.iter().zip(columns).map(is_equal).collect();
        format!("EXISTS (SELECT 1 FROM {table} p WHERE {})", conditions.join(" AND "))
    }

    fn has_parent(&self) -> String {
        let columns: Vec<&str> = self.columns.iter().map(|column| &*column.parent).collect();
        self.refers_to(&self.parent, &columns)
    }

    fn is_orphan(&self) -> String {
        let is_set = |column: &Reference| format!("c.{} IS NOT NULL AND ", backtick(&column.child));
        format!("{}NOT {}", self.columns.iter().map(is_set).collect::<String>(), self.has_parent())
    }

    /// Returns `None` if the side table lacks one of the columns.
    fn has_reused_id(&self, table: &TableUndo) -> Option<String> {
        let old_name = |reference: &Reference| {
            let mut columns = table.lineage.columns.iter().filter(|c| c.old.is_writable());
            Some(&*columns.find(|c| c.now.name.is_same_name(&reference.parent))?.old.name)
        };
        let columns: Vec<&str> = self.columns.iter().map(old_name).collect::<Option<_>>()?;
        let has_old_parent = self.refers_to(&table.entry.side.quoted(), &columns);
        Some(format!("{has_old_parent} AND {}", self.has_parent()))
    }

    /// Adds a line to the report if `condition` holds for some child rows.
    async fn report(&self, run: &mut Run<'_>, condition: &str, target: &str) {
        let ForeignKey { name, child_name, child, .. } = self;
        let sql = format!("SELECT COUNT(*) FROM {child} c WHERE {condition}");
        let finding = match run.server.number(&sql).await {
            Ok(0) => return,
            Ok(count) => format!("{count} rows of {child_name} refer to {target}"),
            Err(error) => format!("rows of {child_name} may refer to {target} ({error})"),
        };
        run.report.say(format!("FOREIGN KEY {name}: {finding}"));
    }
}

/// Call this after the rows of all tables have returned.
pub(crate) async fn check_foreign_keys(run: &mut Run<'_>, table: &TableUndo) -> Result<(), Error> {
    if !table.has_side_table() || !table.damage.columns().is_empty() {
        return Ok(());
    }
    let live = &table.lineage.table;
    if table.entry.returned_rows > 0 {
        for key in read_keys(run, &is_table(live)).await? {
            key.report(run, &key.is_orphan(), "rows that do not exist").await;
        }
    }
    if table.entry.unsettled_rows() == 0 {
        return Ok(());
    }
    let is_parent = format!(
        "LOWER(referenced_table_schema) = LOWER({}) AND LOWER(referenced_table_name) = LOWER({})",
        literal::text(&live.schema),
        literal::text(&live.table.name)
    );
    let target = format!("ids that both an old and a new row of {} have", table.name());
    for key in read_keys(run, &is_parent).await? {
        if let Some(condition) = key.has_reused_id(table) {
            key.report(run, &condition, &target).await;
        }
    }
    Ok(())
}

async fn read_keys(run: &mut Run<'_>, condition: &str) -> Result<Vec<ForeignKey>, Error> {
    let sql = format!(
        "SELECT table_schema, table_name, constraint_name, referenced_table_schema, \
         referenced_table_name, column_name, referenced_column_name FROM \
         information_schema.key_column_usage WHERE referenced_table_name IS NOT NULL AND \
         {condition} ORDER BY 1, 2, 3, ordinal_position"
    );
    let mut keys: Vec<ForeignKey> = Vec::new();
    for row in text_rows(run.server.fetch(&sql).await?)? {
        let [schema, table, name, parent_schema, parent_table, child, parent] = row;
        let reference = Reference { child, parent };
        let child = mysql_table(&schema, &table);
        match keys.last_mut() {
            Some(key) if key.child == child && key.name == name => key.columns.push(reference),
            _ => keys.push(ForeignKey {
                name,
                child_name: full_name(&schema, &table),
                child,
                parent: mysql_table(&parent_schema, &parent_table),
                columns: vec![reference],
            }),
        }
    }
    Ok(keys)
}
