//! Counts the rows of a replica with short queries. `FLUSH TABLES WITH READ LOCK` would wait for a
//! long-running query, and all writes would queue behind it.

use binlog_catalog::{TableRef, tp};
use binlog_sql_client::{DbKind, Session};

use super::bound::{Bound, KeyRange};
use super::scan::Scan;
use super::side::Rows;
use crate::error::Error;

/// Counts `step` rows at a time along the primary key. `None`: the table has no primary key to
/// seek in, or the database has no such lock.
pub(crate) async fn count_in_steps(
    session: &mut Session,
    TableRef { schema, table }: &TableRef,
    step: u64,
) -> Result<Option<u64>, Error> {
    let kind = session.kind();
    if !matches!(kind, DbKind::MySql | DbKind::MariaDb) {
        return Ok(None);
    }
    let found = session.describe(schema, &table.name).await.map_err(Error::copy)?;
    let found = found.map(|table| TableRef { schema: schema.clone(), table: table.into() });
    let scan = found.and_then(|table| Scan::by_primary_key(&table, kind));
    let Some(scan) = scan.filter(can_seek) else { return Ok(None) };
    let mut rest = KeyRange::default();
    let mut counted = 0;
    while let Some(bound) = nth_key(session, &scan, &rest, step).await? {
        counted += step;
        rest.after = Some(bound);
    }
    let sql = scan.select("COUNT(*)", &scan.key.range_condition(&rest, 0));
    Ok(Some(counted + session.fetch_number(&sql).await.map_err(Error::copy)?))
}

fn can_seek(scan: &Scan) -> bool {
    scan.keeps_order && scan.key.columns.iter().all(|column| column.ty.tp != tp::SET)
}

/// Returns the key of a row of `range`. The first row has the `number` 1.
async fn nth_key(
    session: &mut Session,
    scan: &Scan,
    range: &KeyRange,
    number: u64,
) -> Result<Option<Bound>, Error> {
    let select = scan.select_rows(&scan.key.range_condition(range, 0));
    let sql = format!("{select} {} LIMIT {}, 1", scan.key.order("ASC"), number - 1);
    let mut rows = Rows::in_session(session, sql)?;
    let mut key = None;
    while let Some(row) = rows.next().await? {
        key = Some(scan.key_of(&row)?);
    }
    Ok(key)
}
