//! Detects DDLs that may leave a MySQL replica of the drainer's binlog inconsistent with TiDB, even
//! though the binlog is complete. Each result is a *doubt*: a flag that marks a table as suspect.

use binlog_catalog::{Ddl, doubt_about};
use binlog_sql_client::DbKind;
use binlog_types::{Doubt, DoubtCause};

use crate::ddl::conversion_doubts::conversion_doubts;
use crate::ddl::dialect::Dialect;
use crate::ddl::doubts::UncheckedExchange;

/// Returns the suspect flags for replicas that execute `ddl`. Unlike a downstream database,
/// replicas cannot be queried to see whether a partition exchange has actually misplaced rows.
pub fn doubts_about_replicas(ddl: &Ddl) -> Vec<Doubt> {
    let mut doubts = conversion_doubts(ddl, DbKind::MySql);
    let dialect = Dialect::new(DbKind::MySql, Default::default());
    if let Some(UncheckedExchange { partitioned, .. }) = UncheckedExchange::of(ddl, &dialect) {
        let reason = "an exchange without validation may have put rows into the wrong partition";
        doubts.push(doubt_about(&partitioned, ddl.commit_ts, DoubtCause::MisplacedRows, reason));
    }
    doubts
}
