//! The record, in the journal of table copies, of which tables are replicated and under which
//! downstream names. After a restart, it reveals the tables that a changed filter or route adds.

use binlog_catalog::names::QualifiedName;
use binlog_catalog::{FilterLists, TableFilter};
use binlog_filter::Routes;
use serde::{Deserialize, Serialize};

use crate::settings::Settings;

/// The filter and the routes that the destination's tables follow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Selection {
    databases: Vec<String>,
    tables: Vec<(String, String)>,
    ignored_databases: Vec<String>,
    ignored_tables: Vec<(String, String)>,
    routes: Vec<(QualifiedName, QualifiedName)>,
}

impl Selection {
    pub(crate) fn from_settings(settings: &Settings) -> Self {
        let FilterLists { do_dbs, do_tables, ignore_dbs, ignore_tables } =
            settings.table_filter.lists().clone();
        Selection {
            databases: do_dbs,
            tables: do_tables,
            ignored_databases: ignore_dbs,
            ignored_tables: ignore_tables,
            routes: settings.routes.pairs(),
        }
    }

    pub(crate) fn parse(&self) -> Option<(TableFilter, Routes)> {
        let filter = TableFilter::new(
            &self.databases,
            &self.tables,
            &self.ignored_databases,
            &self.ignored_tables,
        );
        filter.ok().zip(Routes::new(self.routes.clone()).ok())
    }
}
