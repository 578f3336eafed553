//! Determines whether a TiDB cluster honors collations.
//!
//! A cluster that was created before TiDB 6.0 ignores collations and compares strings bytewise. In
//! such a cluster `a` and `A` are different keys, and so are `a` and `a ` with a trailing space.
//! The setting is a row of the table `mysql.tidb`.

use std::time::Duration;

use binlog_catalog::meta;
use binlog_types::{SchemaVersion, Ts};
use tokio::time::timeout;

use super::FollowError;
use super::reader::MetaReader;
use crate::{Oracle, PdClient, TikvClient};

/// The comment column of the setting's row. We match on it because the encoding of the row's key
/// varies.
const SETTING_COMMENT: &[u8] = b"If the new collations are enabled.";
const DISABLED_VALUE: &[u8] = b"False";
/// How many rows to read. The table has about twenty.
const MAX_ROWS: u32 = 1024;

/// How long the cluster may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// Whether a cluster compares strings bytewise. If the cluster does not respond, logs a warning and
/// returns false.
pub async fn compares_bytes(pd: PdClient) -> bool {
    let why = match timeout(ANSWER_TIMEOUT, read_setting(pd)).await {
        Ok(Ok(compares_bytes)) => return compares_bytes,
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("no answer within {ANSWER_TIMEOUT:?}"),
    };
    tracing::warn!(
        why,
        "cannot find out how the source compares texts; assuming that it uses the new collations, \
         the default since TiDB 6.0"
    );
    false
}

async fn read_setting(pd: PdClient) -> Result<bool, FollowError> {
    let read_ts = Oracle::pd(pd.clone()).now().await?;
    let tikv = TikvClient::new(pd);
    let reader = MetaReader::new(tikv.clone());
    let Some(table) = find_settings_table(&reader, read_ts).await? else { return Ok(false) };
    let start = [&b"t"[..], &((table as u64) ^ (1 << 63)).to_be_bytes(), b"_r"].concat();
    let end = [&start[..start.len() - 1], b"s"].concat();
    let rows = tikv.scan(&start, &end, MAX_ROWS, read_ts).await?;
    let contains =
        |value: &[u8], part: &[u8]| value.windows(part.len()).any(|window| window == part);
    Ok(rows
        .iter()
        .any(|row| contains(&row.value, SETTING_COMMENT) && contains(&row.value, DISABLED_VALUE)))
}

/// The id of `mysql.tidb`.
async fn find_settings_table(reader: &MetaReader, read_ts: Ts) -> Result<Option<i64>, FollowError> {
    let schema_error =
        |cause| FollowError::InvalidObject { object: "the system database".to_owned(), cause };
    for database in reader.databases(read_ts).await? {
        if meta::parse_database(&database.json, SchemaVersion(0)).map_err(schema_error)?.name
            != "mysql"
        {
            continue;
        }
        let mut start_key = None;
        loop {
            let page = reader.tables(database.id, start_key, read_ts).await?;
            for table in page.tables {
                if meta::parse_table(&table.json, SchemaVersion(0)).map_err(schema_error)?.name
                    == "tidb"
                {
                    return Ok(Some(table.id));
                }
            }
            match page.next_key {
                Some(next) => start_key = Some(next),
                None => return Ok(None),
            }
        }
    }
    Ok(None)
}
