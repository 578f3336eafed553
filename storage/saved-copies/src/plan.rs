//! Chooses the columns and the snapshot timestamp of a *saved copy*: the data that a DDL has
//! removed, which the pump reads from TiKV before GC deletes it.

use binlog_anomaly::damage::{Damage, DamagedTable, json_of};
use binlog_anomaly::narrows;
use binlog_catalog::Column;
use binlog_catalog::meta::{job_key, parse_table, table_key};
use binlog_proto::saved::SavedCopy;
use binlog_types::{JobId, SchemaVersion, Ts};
use serde_json::Value;

use crate::ddls::Loss;
use crate::error::Error;
use crate::tikv::Tikv;

/// In this schema state, a dropped column is hidden, but all writers still maintain its values: see
/// `onDropColumn` in <https://github.com/pingcap/tidb/blob/v8.5.0/pkg/ddl/column.go>.
const WRITE_ONLY: u64 = 2;

/// The duration of a DDL job, from before its first step to after its last.
#[derive(Clone, Copy, Debug)]
pub(crate) struct JobPeriod {
    pub(crate) start: Ts,
    pub(crate) end: Ts,
}

impl JobPeriod {
    /// Reads the period from TiDB's DDL history. Returns `None` while the job is still waiting for
    /// transactions, which may commit into the hidden data.
    pub(crate) async fn read(tikv: &Tikv, job: JobId, now: Ts) -> Result<Option<Self>, Error> {
        let Some(json) = tikv.get_meta(&job_key(job), now).await? else { return Ok(None) };
        let job: Value = serde_json::from_slice(&json).unwrap_or_default();
        let start = job["start_ts"].as_u64().max(job["real_start_ts"].as_u64());
        match (start, job["binlog"]["FinishedTS"].as_u64()) {
            (Some(start), Some(end)) if start <= end => {
                Ok(Some(JobPeriod { start: Ts::new(start), end: Ts::new(end) }))
            }
            _ => Err(Error::Unusable("TiDB's job does not say when it ran".to_owned())),
        }
    }
}

/// Sets the columns and timestamps in the copy's header. `period` must not begin before the oldest
/// versions that TiKV retains.
pub(crate) async fn choose(
    tikv: &Tikv,
    loss: &Loss,
    period: JobPeriod,
    copy: &mut SavedCopy,
) -> Result<(), Error> {
    let table = &loss.tables[0];
    if period.start > period.end {
        return Err(Error::Collected);
    }
    if table.damage.columns().is_empty() {
        copy.snapshot_ts = period.end.raw();
        return Ok(());
    }
    copy.columns = columns_with_key(table).unwrap_or_default();
    copy.visible_ts = last_moment(tikv, loss, period, Presence::Visible).await?.raw();
    copy.snapshot_ts = last_moment(tikv, loss, period, Presence::Kept).await?.raw();
    Ok(())
}

/// The IDs of the key columns and the lost columns. Returns `None` if there is no usable key, in
/// which case whole rows must be saved to identify where each value belongs.
fn columns_with_key(DamagedTable { before, damage }: &DamagedTable) -> Option<Vec<i64>> {
    let key = Damage::kept_key(damage.columns(), &before.table)?;
    let key = key.iter().map(|at| &before.table.columns[*at]);
    Some(key.chain(damage.columns()).map(|column| column.id).collect())
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Presence {
    Lost,
    Kept,
    Visible,
}

async fn last_moment(
    tikv: &Tikv,
    loss: &Loss,
    period: JobPeriod,
    needed: Presence,
) -> Result<Ts, Error> {
    if presence(tikv, loss, period.start).await? < needed {
        return Err(Error::Collected);
    }
    let mut last = period.start.raw();
    let mut too_late = period.end.raw() + 1;
    while last + 1 < too_late {
        let middle = last.midpoint(too_late);
        if presence(tikv, loss, Ts::new(middle)).await? < needed {
            too_late = middle;
        } else {
            last = middle;
        }
    }
    Ok(Ts::new(last))
}

/// The state at `at` of whichever lost column is furthest along in its removal.
async fn presence(tikv: &Tikv, loss: &Loss, at: Ts) -> Result<Presence, Error> {
    let DamagedTable { before, damage } = &loss.tables[0];
    let key = table_key(loss.database, before.table.id);
    let Some(json) = tikv.get_meta(&key, at).await? else { return Ok(Presence::Lost) };
    let table = parse_table(&json, SchemaVersion(0))?;
    let json = json_of(&table);
    let is_write_only = |old: &Column| {
        let mut columns = json["cols"].as_array().into_iter().flatten();
        columns.any(|column| column["id"] == old.id && column["state"] == WRITE_ONLY)
    };
    // A replaced column is renamed, and from then on receives the values of its successor.
    let presence = |old: &Column| match table.columns.iter().find(|now| now.id == old.id) {
        Some(now) if now.public && !narrows(&old.ty, &now.ty) => Presence::Visible,
        Some(now) if now.name == old.name && is_write_only(old) => Presence::Kept,
        _ => Presence::Lost,
    };
    Ok(damage.columns().iter().map(presence).min().unwrap_or(Presence::Lost))
}
