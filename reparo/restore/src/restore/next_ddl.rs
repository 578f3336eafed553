//! Finds the event before which a restore with `-until-next-ddl` stops.

use binlog_catalog::Event;

#[derive(Debug, Default)]
pub(crate) struct NextDdlFinder {
    until_next_ddl: bool,
    has_first_event: bool,
}

impl NextDdlFinder {
    /// Without `until_next_ddl`, the restore never stops early.
    pub(crate) fn new(until_next_ddl: bool) -> Self {
        NextDdlFinder { until_next_ddl, has_first_event: false }
    }

    /// Adds the next event. Returns whether the restore stops before it. If the first event is a
    /// DDL, the restore applies it and goes on.
    pub(crate) fn add_event(&mut self, event: &Event) -> bool {
        match event {
            Event::Ddl(ddl) if ddl.early_index_drop => false,
            Event::Ddl(_) if self.until_next_ddl && self.has_first_event => true,
            _ => {
                self.has_first_event = true;
                false
            }
        }
    }
}
