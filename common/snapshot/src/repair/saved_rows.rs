//! Saves the rows that a repair overwrites or deletes to a separate downstream table.
//!
//! The values are copied within the downstream, so they need not fit the upstream types.

use binlog_catalog::TableRef;
use binlog_sql_client::names::backtick;
use binlog_sql_client::{Error, OwnTable, Session};
use binlog_types::CommitTs;

use super::definition::ReplicaColumn;

/// A table of saved rows. It has all columns of the repaired table, without their constraints.
#[derive(Debug)]
pub struct SavedRows {
    schema: String,
    name: String,
    quoted_name: String,
    pub(super) columns: Vec<ReplicaColumn>,
}

/// Why a row is saved.
#[derive(Clone, Copy)]
pub(super) enum Action {
    Update,
    Delete,
    /// The row leaves its table and returns in one transaction, and has this negative id meanwhile.
    Park(i64),
}

struct SavedColumn {
    quoted_name: String,
    sql_type: String,
    /// An expression over the repaired table.
    value: String,
}

impl SavedRows {
    pub(super) async fn create(
        session: &mut Session,
        schema: &str,
        name: &str,
        columns: &[ReplicaColumn],
    ) -> Result<Self, Error> {
        let definitions = column_definitions(columns, session.is_sqlite());
        let table = OwnTable::new(schema, name, &definitions);
        table.create(session).await?;
        Ok(SavedRows {
            schema: schema.to_owned(),
            name: name.to_owned(),
            quoted_name: table.quoted(session),
            columns: columns.to_vec(),
        })
    }

    /// The user may drop or move the table at any time.
    pub(super) async fn exists(&self, session: &mut Session) -> Result<bool, Error> {
        session.has_table(&self.schema, &self.name).await
    }

    /// The table's name, quoted for SQL.
    pub fn quoted_name(&self) -> &str {
        &self.quoted_name
    }

    /// Saves the rows of `table` that match `condition`, and returns their number.
    pub(super) async fn save(
        &self,
        session: &mut Session,
        TableRef { schema, table }: &TableRef,
        condition: &str,
        as_of: CommitTs,
        action: Action,
    ) -> Result<u64, Error> {
        let id_and_action = match action {
            Action::Update => "NULL, 'updated'".to_owned(),
            Action::Delete => "NULL, 'deleted'".to_owned(),
            Action::Park(id) => format!("{id}, 'parked'"),
        };
        let label = session.text_literal(&format!("{schema}.{}", table.name));
        let columns = saved_columns(&self.columns);
        let values: Vec<String> = columns.into_iter().map(|column| column.value).collect();
        let sql = format!(
            "INSERT INTO {} SELECT {id_and_action}, {label}, {as_of}, {} FROM {} WHERE {condition}",
            self.quoted_name,
            values.join(", "),
            session.quoted_table_name(schema, &table.name),
        );
        session.execute(&sql).await
    }

    /// The FROM and WHERE clauses for a parked row.
    pub(super) fn parked_row(&self, id: i64) -> String {
        format!("FROM {} WHERE _binlog_id = {id}", self.quoted_name)
    }
}

/// The quoted name of the saved column from which the column at `offset` gets its value back.
pub(super) fn exact_column(offset: usize, column: &ReplicaColumn) -> String {
    if needs_number(column) {
        format!("_binlog_number_{}", offset + 1)
    } else {
        backtick(&column.name)
    }
}

/// Whether a value's text may not tell an empty member from no member.
fn needs_number(column: &ReplicaColumn) -> bool {
    column.type_name() == "enum" || column.type_name() == "set" && column.sql_type.contains("''")
}

fn column_definitions(columns: &[ReplicaColumn], is_sqlite: bool) -> String {
    let id_type = if is_sqlite { "INTEGER" } else { "BIGINT AUTO_INCREMENT" };
    let mut definitions = vec![
        format!("_binlog_id {id_type} PRIMARY KEY"),
        "_binlog_action VARCHAR(16) NOT NULL".to_owned(),
        "_binlog_table TEXT NOT NULL".to_owned(),
        "_binlog_as_of BIGINT NOT NULL".to_owned(),
    ];
    for SavedColumn { quoted_name, sql_type, .. } in saved_columns(columns) {
        definitions.push(format!("{quoted_name} {sql_type} NULL"));
    }
    definitions.join(",\n")
}

fn saved_columns(columns: &[ReplicaColumn]) -> Vec<SavedColumn> {
    let mut saved = Vec::new();
    for (offset, column) in columns.iter().enumerate() {
        let name = backtick(&column.name);
        let sql_type = saved_type(column);
        saved.push(SavedColumn { quoted_name: name.clone(), sql_type, value: name.clone() });
        if needs_number(column) {
            saved.push(SavedColumn {
                quoted_name: exact_column(offset, column),
                sql_type: "BIGINT UNSIGNED".to_owned(),
                value: format!("CAST({name} AS UNSIGNED)"),
            });
        }
    }
    saved
}

/// Strings get the long types, which hardly count towards the limit of a row's size. So do ENUM and
/// SET, because servers do not show all of their members faithfully.
fn saved_type(column: &ReplicaColumn) -> String {
    let is_string = matches!(column.type_name(), "char" | "varchar" | "varbinary" | "enum" | "set");
    match column.collation.split_once('_') {
        Some((charset, _)) => {
            format!("longtext CHARACTER SET {charset} COLLATE {}", column.collation)
        }
        None if is_string => "longblob".to_owned(),
        None => column.sql_type.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_columns_are_those_of_version_1() {
        let columns = [
            ["id", "int unsigned", ""],
            ["na`me", "varchar(20)", "latin1_bin"],
            ["size", "enum('','s')", "utf8mb4_bin"],
            ["token", "varbinary(8)", ""],
        ];
        let columns = columns.map(|texts| {
            let [name, sql_type, collation] = texts.map(str::to_owned);
            ReplicaColumn { name, sql_type, collation, is_generated: false }
        });
        let file = binlog_testkit::fixtures::testdata_dir().join("formats/saved-rows-1.sql");
        let frozen = std::fs::read_to_string(file).unwrap();
        assert!(frozen.contains(&format!("(\n{}\n)", column_definitions(&columns, false))));
    }
}
