//! The foreign keys of the tables that the account can see. Run these queries with
//! [`Session::read`](crate::Session::read), which corrects what TiDB lists.

use binlog_catalog::names::{QualifiedName, SqlName as _};

use super::query::{Query, Row, table_condition};
use super::shown_keys::WantedKeys;
use crate::{DbKind, literal};

/// The result has one row for each column of a key.
const FIELDS: &str = "k.table_schema, k.table_name, k.constraint_name, k.referenced_table_schema, \
    k.referenced_table_name, k.column_name, k.referenced_column_name";

/// A foreign key.
#[derive(Clone, Debug)]
pub struct ForeignKey {
    /// The name of the constraint.
    pub name: String,
    /// The referencing table.
    pub child: QualifiedName,
    /// The referenced table.
    pub parent: QualifiedName,
    /// Its columns, in their order.
    pub columns: Vec<Reference>,
}

/// One column of a [`ForeignKey`].
#[derive(Clone, Debug)]
pub struct Reference {
    /// Its name in the child table.
    pub child: String,
    /// Its name in the parent table.
    pub parent: String,
}

/// A foreign key with its actions, such as `CASCADE`. The actions that the account cannot see are
/// empty.
#[derive(Clone, Debug)]
pub struct ForeignKeyActions {
    /// The key.
    pub key: ForeignKey,
    /// The ON DELETE action.
    pub on_delete: String,
    /// The ON UPDATE action.
    pub on_update: String,
}

/// All foreign keys, sorted by child and name.
pub fn all_foreign_keys() -> Query<Vec<ForeignKey>> {
    keys_where("TRUE", WantedKeys::All)
}

/// The foreign keys that a table has.
pub fn foreign_keys_from(schema: &str, table: &str) -> Query<Vec<ForeignKey>> {
    keys_where(&table_condition(schema, table), WantedKeys::All)
}

/// The foreign keys that reference a table, matched case-insensitively. This is slow on a server
/// with many tables.
pub fn foreign_keys_to(schema: &str, table: &str) -> Query<Vec<ForeignKey>> {
    let condition = format!(
        "(LOWER(referenced_table_schema) = {} /*T! OR TRUE */) AND \
         LOWER(referenced_table_name) = {}",
        literal::text(&schema.folded()),
        literal::text(&table.folded())
    );
    keys_where(&condition, WantedKeys::ToDatabase(schema.to_owned()))
}

fn keys_where(condition: &str, wanted: WantedKeys) -> Query<Vec<ForeignKey>> {
    let sql = format!(
        "SELECT {FIELDS} FROM information_schema.key_column_usage k WHERE referenced_table_name IS \
         NOT NULL AND {condition} ORDER BY 1, 2, 3, ordinal_position"
    );
    Query::of_keys(sql, wanted, |rows| rows.chunk_by(is_same_key).filter_map(parse_key).collect())
}

/// Like [`all_foreign_keys`], with their actions.
pub fn foreign_key_actions() -> Query<Vec<ForeignKeyActions>> {
    keys_with_actions("JOIN", WantedKeys::All)
}

pub(crate) fn enforced_foreign_keys() -> Query<Vec<ForeignKeyActions>> {
    keys_with_actions("LEFT JOIN", WantedKeys::Enforced)
}

fn keys_with_actions(join: &str, wanted: WantedKeys) -> Query<Vec<ForeignKeyActions>> {
    let sql = format!(
        "SELECT {FIELDS}, r.delete_rule, r.update_rule FROM information_schema.key_column_usage k \
         {join} information_schema.referential_constraints r ON (r.constraint_schema, \
         r.table_name, r.constraint_name) = (k.table_schema, k.table_name, k.constraint_name) \
         WHERE k.referenced_table_name IS NOT NULL ORDER BY 1, 2, 3, k.ordinal_position"
    );
    Query::of_keys(sql, wanted, |rows| {
        rows.chunk_by(is_same_key).filter_map(parse_actions).collect()
    })
}

fn is_same_key(a: &Row, b: &Row) -> bool {
    a.table(0) == b.table(0) && a.text(2) == b.text(2)
}

fn parse_key(rows: &[Row]) -> Option<ForeignKey> {
    let first = rows.first()?;
    let columns = rows.iter().map(|row| Reference { child: row.text(5), parent: row.text(6) });
    Some(ForeignKey {
        name: first.text(2),
        child: first.table(0),
        parent: first.table(3),
        columns: columns.collect(),
    })
}

fn parse_actions(rows: &[Row]) -> Option<ForeignKeyActions> {
    let first = rows.first()?;
    Some(ForeignKeyActions {
        key: parse_key(rows)?,
        on_delete: first.text(7),
        on_update: first.text(8),
    })
}

/// Counts the foreign keys from and to a table in MySQL or MariaDB, including those of tables that
/// the account cannot see. The query requires the PROCESS privilege.
pub fn innodb_foreign_key_count(kind: DbKind, schema: &str, table: &str) -> Query<usize> {
    let is_mariadb = kind == DbKind::MariaDb;
    let list = if is_mariadb { "innodb_sys_foreign" } else { "innodb_foreign" };
    let [schema, table] = [schema, table].map(|name| {
        let name = literal::text(name);
        let name = format!("IF(@@lower_case_table_names, LOWER({name}), {name})");
        // MariaDB lists the names of the files.
        if is_mariadb { format!("CONVERT({name} USING filename)") } else { name }
    });
    let sql = format!(
        "SELECT 1 FROM information_schema.{list} WHERE \
         CONCAT(CAST({schema} AS BINARY), '/', CAST({table} AS BINARY)) IN (for_name, ref_name)"
    );
    Query::new(sql, <[Row]>::len)
}
