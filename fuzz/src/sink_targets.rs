//! Fuzz targets for the SQL that a sink makes from DDL jobs. No input may cause a panic or an
//! endless loop.

use binlog_catalog::Event;
use binlog_sink::{SqlDialect, render_ddl_sql};

use super::targets::event_of_job;

/// A target accepts any bytes.
pub type Target = fn(&[u8]);

/// The name and the function of each target.
pub const TARGETS: [(&str, Target); 1] = [("sink_ddl", ddl)];

/// Renders a DDL job as SQL in all dialects.
pub fn ddl(data: &[u8]) {
    let Some(Event::Ddl(ddl)) = event_of_job(data) else { return };
    for dialect in [SqlDialect::MariaDb, SqlDialect::MySql, SqlDialect::TiDb] {
        let _ = render_ddl_sql(&ddl, dialect);
    }
}
