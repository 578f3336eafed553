//! Sends each transaction to a pump, as TiDB does: first the prewrite, then the commit or rollback.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use binlog_catalog::encode::{self, Mutation};
use binlog_cluster::Oracle;
use binlog_proto::binlog::{Binlog, BinlogType};
use binlog_types::{CommitTs, SchemaVersion};
use bytes::Bytes;

use crate::Error;
use crate::model::{Change, ChangeKind, Model};
use crate::pumps::Pumps;
use crate::schema::Job;

/// How a transaction ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Commit,
    Rollback,
}

/// Sends transactions, and applies them to the model. All sessions share it.
#[derive(Debug)]
pub(crate) struct Executor {
    pub(crate) oracle: Oracle,
    pub(crate) pumps: Pumps,
    model: Mutex<Model>,
}

impl Executor {
    pub(crate) fn new(oracle: Oracle, pumps: Pumps) -> Self {
        Executor { oracle, pumps, model: Mutex::new(Model::default()) }
    }

    /// Locks the model. Do not hold the lock while waiting for a pump.
    pub(crate) fn model(&self) -> MutexGuard<'_, Model> {
        self.model.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends a transaction. The caller must hold the locks of all changed rows, so that the model
    /// changes in the order of commit_ts. Returns the commit_ts, which is 0 after a rollback.
    pub(crate) async fn execute(
        &self,
        version: SchemaVersion,
        changes: Vec<Change>,
        outcome: Outcome,
    ) -> Result<CommitTs, Error> {
        let start_ts = self.oracle.now().await?;
        let (key, value) = {
            let model = self.model();
            (primary_key(&model, &changes), prewrite_value(&model, version, &changes)?)
        };
        let mut binlog = Binlog {
            tp: BinlogType::Prewrite as i32,
            start_ts: start_ts.as_i64(),
            prewrite_key: Some(key),
            prewrite_value: Some(value),
            ..Binlog::default()
        };
        let pump = self.pumps.next_pump();
        pump.send_prewrite(&binlog).await?;
        binlog.prewrite_value = None;
        if outcome == Outcome::Commit {
            // Fetch the commit_ts only now, after the pump has acknowledged the prewrite. The
            // pump's watermark relies on this order.
            binlog.commit_ts = self.oracle.now().await?.as_i64();
            binlog.tp = BinlogType::Commit as i32;
            self.model().apply(changes);
        } else {
            binlog.tp = BinlogType::Rollback as i32;
        }
        pump.send_outcome(&binlog).await?;
        Ok(CommitTs::new(binlog.commit_ts as u64))
    }

    /// Sends the binlogs of a DDL. All pumps must have its schema objects already. Returns the
    /// commit_ts.
    pub(crate) async fn execute_ddl(
        &self,
        start_ts: u64,
        job_id: i64,
        job: Job,
        key: Bytes,
    ) -> Result<CommitTs, Error> {
        let mut binlog = Binlog {
            tp: BinlogType::Prewrite as i32,
            start_ts: start_ts as i64,
            commit_ts: 0,
            prewrite_key: Some(key),
            prewrite_value: None,
            ddl_query: Some(job.query.into()),
            ddl_job_id: job_id,
            ddl_schema_state: job.schema_state,
        };
        let pump = self.pumps.next_pump();
        pump.send_prewrite(&binlog).await?;
        let commit_ts = self.oracle.now().await?;
        binlog.tp = BinlogType::Commit as i32;
        binlog.commit_ts = commit_ts.as_i64();
        pump.send_outcome(&binlog).await?;
        Ok(commit_ts.into())
    }
}

/// The key of the first changed row in TiKV. TiDB uses it as the transaction's primary key.
fn primary_key(model: &Model, changes: &[Change]) -> Bytes {
    let first_change = changes.first();
    let table_id =
        first_change.and_then(|c| model.tables.get(c.table_index)).map_or(0, |t| t.definition.id.0);
    let handle = first_change.map_or(0, |c| c.handle);
    let mut key = vec![b't'];
    key.extend_from_slice(&sortable_bytes(table_id));
    key.extend_from_slice(b"_r");
    key.extend_from_slice(&sortable_bytes(handle));
    key.into()
}

/// Encodes a number. The bytes of several numbers sort like the numbers.
fn sortable_bytes(number: i64) -> [u8; 8] {
    (number ^ i64::MIN).to_be_bytes()
}

fn prewrite_value(
    model: &Model,
    version: SchemaVersion,
    changes: &[Change],
) -> Result<Bytes, Error> {
    let mut mutations: BTreeMap<usize, Vec<Mutation>> = BTreeMap::new();
    for change in changes {
        let Some(table) = model.tables.get(change.table_index) else {
            return Err(Error::InvalidCall(
                "the tables do not exist; call create_schema first".to_owned(),
            ));
        };
        let table = &table.definition;
        let handle = change.handle;
        let mutation = match &change.kind {
            ChangeKind::Insert(row) => encode::insert_row(table, handle, row)?,
            ChangeKind::Update { before, after } => {
                encode::update_row(table, handle, before, after)?
            }
            ChangeKind::Delete(row) => encode::delete_row(table, handle, row)?,
        };
        mutations.entry(change.table_index).or_default().push(mutation);
    }
    let with_table_id =
        |(index, rows): (usize, _)| Some((model.tables.get(index)?.definition.id, rows));
    Ok(encode::prewrite_value(version, mutations.into_iter().filter_map(with_table_id).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn row_keys_sort_like_their_numbers() {
        let numbers = [i64::MIN, -2, -1, 0, 1, 255, 256, i64::MAX];
        assert!(numbers.windows(2).all(|w| sortable_bytes(w[0]) < sortable_bytes(w[1])));
        assert_eq!(
            &primary_key(&Model::default(), &[])[..],
            b"t\x80\0\0\0\0\0\0\0_r\x80\0\0\0\0\0\0\0"
        );
    }
}
