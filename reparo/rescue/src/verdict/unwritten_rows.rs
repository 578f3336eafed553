//! Verifies the rows that need no write. The writer reads back the rows that it changes, but for
//! the others the binlogs would be the only evidence, and some writes, such as TTL deletes, are
//! missing from them.

use anyhow::Result;
use binlog_catalog::names::QualifiedName;
use binlog_catalog::{Row, TableRef};
use binlog_cli::text::counted;
use binlog_net_changes::codec::put_optional_row;
use binlog_render::masks::Masks;
use binlog_render::row_text::key_text;
use binlog_row_history::{Fate, Target, Targets};
use binlog_runner::producer::Producer;
use binlog_snapshot::SnapshotReader;
use binlog_sql_client::MySqlDestination;
use binlog_sql_client::error_class::{MISSING_OBJECT, server_code};
use binlog_types::CommitTs;

const ROWS_PER_QUERY: usize = 200;
const BYTES_PER_QUERY: usize = 256 << 10;

/// Rows of one table that are either all expected to exist, or all expected to be absent.
struct Batch {
    table: TableRef,
    exist: bool,
    rows: Vec<Row>,
    bytes: usize,
}

/// The image to look for and whether it must exist, or `None` if this check does not cover the row.
pub(crate) fn expectation(target: &Target) -> Option<(&Row, bool)> {
    target.table.table.key_columns()?;
    match (&target.now, &target.original) {
        _ if target.fate != Fate::Stays || target.conflict.is_some() => None,
        (Some(now), _) => Some((now, true)),
        (None, None) if target.removal.is_none() => Some((target.damaged.as_ref()?, false)),
        (None, _) => None,
    }
}

/// Compares these rows with the snapshot at `through`, where the history ends. Also returns a
/// finding for each table that differs.
pub(crate) async fn check(
    server: &MySqlDestination,
    mut targets: Targets,
    through: CommitTs,
    masks: &Masks,
) -> Result<(Targets, Vec<String>)> {
    let mut reader = SnapshotReader::connect_at(server, through).await?;
    let mut batches = Producer::start(through, move |send| {
        let mut open: [Option<Batch>; 2] = [None, None];
        targets.for_each(|target| {
            let Some((row, exist)) = expectation(&target) else { return Ok(()) };
            let slot = &mut open[usize::from(exist)];
            let is_complete = |batch: &mut Batch| {
                batch.table.table.id != target.table.table.id
                    || batch.rows.len() == ROWS_PER_QUERY
                    || batch.bytes >= BYTES_PER_QUERY
            };
            slot.take_if(is_complete).map_or(Ok(()), send)?;
            let table = target.table.clone();
            let batch = slot.get_or_insert(Batch { table, exist, rows: Vec::new(), bytes: 0 });
            let mut encoded = Vec::new();
            put_optional_row(&mut encoded, Some(row));
            batch.bytes += encoded.len();
            batch.rows.push(row.clone());
            Ok(())
        })?;
        open.into_iter().flatten().try_for_each(send).map(|()| targets)
    });
    let mut wrong: Vec<(QualifiedName, u64, String)> = Vec::new();
    while let Some(batch) = batches.next().await {
        let name = QualifiedName::of(&batch.table);
        let count = match batch.count_wrong(&mut reader, &batch.rows).await {
            // A table that the application has since dropped has no rows.
            Err(error)
                if !batch.exist
                    && error
                        .cause()
                        .and_then(server_code)
                        .is_some_and(|code| MISSING_OBJECT.contains(&code)) =>
            {
                0
            }
            count => count?,
        };
        match wrong.last_mut() {
            _ if count == 0 => {}
            Some((table, sum, _)) if *table == name => *sum += count,
            _ => wrong.push((name, count, batch.first_wrong(&mut reader, masks).await?)),
        }
    }
    reader.close().await;
    let findings = wrong.into_iter().map(|(table, rows, key)| {
        format!(
            "{table} differs from its binlogs in {} of the incident, such as {key}. A write without \
             a binlog has changed them: `reparo look` shows the logged values",
            counted(rows, "row")
        )
    });
    Ok((batches.finish().await?, findings.collect()))
}

impl Batch {
    async fn count_wrong(
        &self,
        reader: &mut SnapshotReader,
        rows: &[Row],
    ) -> Result<u64, binlog_snapshot::Error> {
        let rows = Vec::from_iter(rows);
        match self.exist {
            true => {
                Ok((rows.len() as u64)
                    .saturating_sub(reader.count_equal(&self.table, &rows).await?))
            }
            false => reader.count_by_key(&self.table, &rows).await,
        }
    }

    async fn first_wrong(&self, reader: &mut SnapshotReader, masks: &Masks) -> Result<String> {
        let table = &self.table.table;
        for row in self.rows.chunks(1) {
            if self.count_wrong(reader, row).await? > 0 {
                return Ok(key_text(table.key_columns().as_deref(), table, &row[0], masks));
            }
        }
        Ok(String::new())
    }
}
