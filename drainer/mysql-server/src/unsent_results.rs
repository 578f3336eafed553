//! Limits the memory held by locally computed results that slow clients have not yet read.

use binlog_mysql_query::result::{Relation, Value};
use binlog_mysql_query::{SqlError, SqlResult};
use tokio::sync::{Semaphore, SemaphorePermit};

pub(super) struct UnsentResults {
    /// One permit for each MiB.
    free: Semaphore,
}

impl UnsentResults {
    pub(super) fn new(max_mib: usize) -> Self {
        UnsentResults { free: Semaphore::new(max_mib) }
    }

    /// Counts `result` until the permit is dropped. One below 1 MiB always has room.
    pub(super) fn admit(&self, result: &Relation) -> SqlResult<SemaphorePermit<'_>> {
        let heap_bytes = |value: &Value| match value {
            Value::Text(text) | Value::Decimal(text) => text.len(),
            Value::Bytes(bytes) => bytes.len(),
            _ => 0,
        };
        let values = result.rows.iter().flatten();
        let bytes: usize = values.map(|value| size_of::<Value>() + heap_bytes(value)).sum();
        self.free.try_acquire_many((bytes >> 20) as u32).map_err(|_| {
            SqlError::new(3170, "other clients are still reading large results; try again later")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_large_results_are_refused_and_only_while_others_are_unsent() {
        let of =
            |bytes| Relation { columns: Vec::new(), rows: vec![vec!["x".repeat(bytes).into()]] };
        let results = UnsentResults::new(2);
        let first = results.admit(&of(2 << 20)).unwrap();
        assert_eq!(results.admit(&of(1 << 20)).unwrap_err().code, 3170);
        assert!(results.admit(&of(1000)).is_ok());
        drop(first);
        assert!(results.admit(&of(1 << 20)).is_ok());
    }
}
