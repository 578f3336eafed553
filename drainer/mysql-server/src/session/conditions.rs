//! The warning and the error of the last statement, for SHOW WARNINGS.

use binlog_mysql_query::SqlError;
use binlog_mysql_query::result::{Relation, tp};
use binlog_mysql_query::tree::Limit;

use crate::binary_logs::{number_column, text_column};

#[derive(Default)]
pub(super) struct Conditions {
    pub(super) warning: Option<SqlError>,
    pub(super) error: Option<SqlError>,
}

impl Conditions {
    pub(super) fn count(&self) -> u16 {
        u16::from(self.warning.is_some()) + u16::from(self.error.is_some())
    }

    pub(super) fn show(&self, with_warnings: bool, limit: Option<Limit>) -> Relation {
        let Limit { offset, count } = limit.unwrap_or(Limit { offset: 0, count: u64::MAX });
        let warnings = self.warning.iter().filter(|_| with_warnings).map(|one| ("Warning", one));
        let rows = warnings
            .chain(self.error.iter().map(|one| ("Error", one)))
            .skip(offset as usize)
            .take(count as usize)
            .map(|(level, one)| vec![level.into(), one.code.into(), one.message.as_str().into()]);
        let columns = vec![
            text_column("Level", 7),
            number_column("Code", tp::LONG, 5),
            text_column("Message", 512),
        ];
        Relation { columns, rows: rows.collect() }
    }
}
