//! Server-wide metadata.

use super::query::{Query, first_column};

/// The names of the databases that the account can see, sorted.
pub fn databases() -> Query<Vec<String>> {
    let sql = "SELECT schema_name FROM information_schema.schemata ORDER BY schema_name";
    Query::new(sql, first_column)
}

/// The names of the collations.
pub fn collations() -> Query<Vec<String>> {
    Query::new("SELECT collation_name FROM information_schema.collations", first_column)
}

/// The short and the full names of MariaDB's collations. Only the full ones include its newer
/// collations, and that query fails before MariaDB 10.10.
pub fn mariadb_collations() -> [Query<Vec<String>>; 2] {
    const VIEW: &str = "information_schema.collation_character_set_applicability";
    ["collation_name", "full_collation_name"]
        .map(|column| Query::new(format!("SELECT {column} FROM {VIEW}"), first_column))
}

/// `HOST:PORT` of each PD. Only for TiDB.
pub fn pd_addresses() -> Query<Vec<String>> {
    let sql = "SELECT INSTANCE FROM information_schema.CLUSTER_INFO WHERE TYPE = 'pd'";
    Query::new(sql, first_column)
}
