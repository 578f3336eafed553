//! Which tables the flags select.

use binlog_selection::request::tables::TableRequest;

use crate::flags::{Flags, TableName};

impl Flags {
    pub(super) fn tables(&self) -> TableRequest {
        TableRequest {
            databases: self.db.clone(),
            tables: self.table.clone(),
            do_databases: self.replicate_do_db.clone(),
            do_tables: pairs(&self.replicate_do_table),
            ignore_databases: self.replicate_ignore_db.clone(),
            ignore_tables: pairs(&self.replicate_ignore_table),
            renames: self.rename.clone(),
        }
    }
}

fn pairs(names: &[TableName]) -> Vec<(String, String)> {
    names.iter().map(|name| (name.db_name.clone(), name.tbl_name.clone())).collect()
}
