//! Lists the objects that were deliberately left out of a schema history.

/// The tables and jobs that a pump has left out of the schema history, because the reader does not
/// select them.
#[derive(Debug, Default)]
pub struct Omitted {
    /// Both lists are sorted.
    tables: Vec<i64>,
    jobs: Vec<i64>,
}

impl Omitted {
    /// Creates the lists from table IDs and job IDs, in any order.
    pub fn new(mut tables: Vec<i64>, mut jobs: Vec<i64>) -> Self {
        tables.sort_unstable();
        jobs.sort_unstable();
        Omitted { tables, jobs }
    }

    pub(super) fn has_table(&self, id: i64) -> bool {
        self.tables.binary_search(&id).is_ok()
    }

    pub(super) fn has_job(&self, id: i64) -> bool {
        self.jobs.binary_search(&id).is_ok()
    }
}
