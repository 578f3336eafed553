//! Suggests TiDB's own recovery statements, such as FLASHBACK. They work until TiKV
//! garbage-collects the old row versions, and are faster than any restore.

use std::time::Duration;

use binlog_catalog::TableFilter;
use binlog_catalog::meta::{JobStep, running_jobs_range};
use binlog_catalog::sql::backtick;
use binlog_cluster::TikvClient;
use binlog_range::RangeSettings;
use binlog_types::{CommitTs, Ts, local_time};

use super::loss::{LOST_COLUMNS, Loss};

const PD_TIMEOUT: Duration = Duration::from_secs(5);

/// The suffix for the names of recovered tables and databases.
const NEW_NAME_SUFFIX: &str = "_recovered";

/// Logs the statements that recover the rows as of the timestamp `moment`, if TiDB still has those
/// versions.
pub async fn announce_flashback(range: &RangeSettings, moment: Option<CommitTs>) {
    let Some(moment) = moment.filter(|moment| moment.raw() > 0) else { return };
    if gc_safe_point(range).await.is_none_or(|safe_point| safe_point > moment.ts()) {
        return;
    }
    let is_literal = |name: &&String| !name.contains(['*', '?', '~']);
    let table =
        range.required_names.tables.iter().find(is_literal).map_or("DB.TABLE", String::as_str);
    let database = split_name(table).0;
    let database = match range.required_names.databases.iter().find(is_literal) {
        Some(named) if table == "DB.TABLE" => named.clone(),
        _ => database,
    };
    tracing::info!(
        "TiDB still has all rows as they were at {}. These statements are the fastest way to get \
         them back:",
        local_time(moment.ts())
    );
    tracing::info!("  to read rows: {}", select_statement(table, moment));
    tracing::info!("  after DROP or TRUNCATE TABLE: {}", table_statement(table));
    tracing::info!("  after DROP DATABASE: {}", database_statement(&database));
    tracing::info!(
        "After DROP COLUMN, that query does not return the column. `reparo undo -with-ddl` brings \
         it back."
    );
}

/// Returns a hint for each lost table that TiDB can still recover.
pub async fn advice_for_losses(range: &RangeSettings, losses: &[Loss]) -> Vec<String> {
    if losses.is_empty() {
        return Vec::new();
    }
    let Some(safe_point) = gc_safe_point(range).await else { return Vec::new() };
    let mut lines = Vec::new();
    // No statement of TiDB brings a column back.
    let can_recover = |loss: &&Loss| loss.cause != LOST_COLUMNS && loss.commit_ts.ts() > safe_point;
    for Loss { table, cause, commit_ts } in losses.iter().filter(can_recover) {
        let began = tokio::time::timeout(PD_TIMEOUT, start_of_drop(range, table, *commit_ts)).await;
        lines.push(recovery_advice(table, cause, began.ok().flatten().unwrap_or(*commit_ts)));
    }
    lines.dedup();
    lines
}

/// Returns one sentence on how to recover the rows that `table` had before `cause`.
pub async fn advice_for_lost_table(
    range: &RangeSettings,
    table: &str,
    cause: &'static str,
    commit_ts: CommitTs,
) -> String {
    let loss = Loss { table: table.to_owned(), cause, commit_ts };
    match advice_for_losses(range, &[loss]).await.first() {
        Some(line) => line.clone(),
        None => "Restore a full backup and the binlogs after it (reparo restore -full-backup)"
            .to_owned(),
    }
}

/// Returns the start of the DDL job that committed at `commit_ts`, if the job was already hiding
/// rows or columns of `table` before its commit. A snapshot read must use a time before this start.
async fn start_of_drop(
    range: &RangeSettings,
    table: &str,
    commit_ts: CommitTs,
) -> Option<CommitTs> {
    const MAX_JOBS: u32 = 256;
    let (database, table) = split_name(table);
    let selected = TableFilter::new(&[], &[(database, table.to_owned())], &[], &[]).ok()?;
    let tikv = TikvClient::new(range.cluster.pd().await.ok()?);
    let (start, end) = running_jobs_range();
    let rows = tikv.scan(&start, &end, MAX_JOBS, commit_ts.ts().prev()).await.ok()?;
    let mut jobs = rows.iter().filter_map(|row| JobStep::of_row(&row.value).ok());
    jobs.find(|job| job.hides_data_of(&selected)).map(|job| job.start_ts().into())
}

/// Returns TiKV's GC safe point, or `None` if no PD is configured or PD does not answer.
async fn gc_safe_point(range: &RangeSettings) -> Option<Ts> {
    if range.cluster.pd_urls.is_empty() {
        return None;
    }
    let ask = async { range.cluster.pd().await.ok()?.gc_safe_point().await.ok() };
    tokio::time::timeout(PD_TIMEOUT, ask).await.ok()?
}

/// Returns a line with the statement that recovers `table` as it was before `commit_ts`.
fn recovery_advice(table: &str, cause: &str, commit_ts: CommitTs) -> String {
    match cause {
        "was truncated" => format!(
            "TiDB still has {table} as it was before that, but only as a second table. TRUNCATE \
             resets AUTO_INCREMENT, so newer rows may have the same ids as its rows: {}",
            table_statement(table)
        ),
        "was dropped" => {
            format!("TiDB still has {table} as it was before that: {}", table_statement(table))
        }
        "was dropped with its database" => {
            format!(
                "TiDB still has the database as it was before that: {}",
                database_statement(&split_name(table).0)
            )
        }
        _ => format!(
            "TiDB still has the rows of before that: {}",
            select_statement(table, commit_ts.ts().prev().into())
        ),
    }
}

/// Returns `database.table`. A database whose name has a dot is quoted, so that the two names can
/// be told apart.
pub fn full_name(database: &str, table: &str) -> String {
    let needs_quotes = database.contains('.') || database.starts_with('`');
    format!("{}.{table}", if needs_quotes { backtick(database) } else { database.to_owned() })
}

/// Splits a [`full_name`] into the database and the table.
pub(crate) fn split_name(name: &str) -> (String, &str) {
    let is_quoted = name.starts_with('`');
    let is_outside_quotes =
        |(at, _): &(usize, &str)| !is_quoted || name[..*at].matches('`').count().is_multiple_of(2);
    let Some((dot, _)) = name.match_indices('.').find(is_outside_quotes) else {
        return ("DB".to_owned(), name);
    };
    let database = &name[..dot];
    let unquoted = database.strip_prefix('`').and_then(|rest| rest.strip_suffix('`'));
    (unquoted.map_or(database.to_owned(), |inner| inner.replace("``", "`")), &name[dot + 1..])
}

fn quoted_table(table: &str) -> String {
    let (database, table) = split_name(table);
    format!("{}.{}", backtick(&database), backtick(table))
}

fn table_statement(table: &str) -> String {
    let name = split_name(table).1;
    format!(
        "FLASHBACK TABLE {} TO {};",
        quoted_table(table),
        backtick(&format!("{name}{NEW_NAME_SUFFIX}"))
    )
}

fn database_statement(database: &str) -> String {
    let new_name = backtick(&format!("{database}{NEW_NAME_SUFFIX}"));
    format!("FLASHBACK DATABASE {} TO {new_name}; (TiDB 6.4 or later)", backtick(database))
}

/// Returns a query that reads `table` as of `moment`, independent of the session's time zone.
fn select_statement(table: &str, moment: CommitTs) -> String {
    let millis = moment.ts().physical();
    format!(
        "SELECT * FROM {} AS OF TIMESTAMP FROM_UNIXTIME({}.{:03}); (TiDB 5.1 or later)",
        quoted_table(table),
        millis / 1000,
        millis % 1000
    )
}

#[cfg(test)]
mod tests {
    use binlog_range::{Bounds, ClusterAccess, Source};
    use binlog_testkit::FakeCluster;

    use super::*;

    #[test]
    fn names_with_dots_stay_whole() {
        for (database, table, expected) in
            [("a.b", "c", "`a.b`.`c`"), ("a", "b.c", "`a`.`b.c`"), ("`a.", "t", "```a.`.`t`")]
        {
            let statement = table_statement(&full_name(database, table));
            assert_eq!(statement, format!("FLASHBACK TABLE {expected} TO `{table}_recovered`;"));
        }
    }

    #[tokio::test]
    #[ignore = "needs a server: ./dev test --all"]
    async fn statements_are_named_while_tidb_has_the_rows() {
        let cluster = FakeCluster::start().unwrap();
        let access = ClusterAccess { pd_urls: vec![cluster.url()], ..ClusterAccess::default() };
        let range = RangeSettings::new(Source::stores(Vec::new()), access, Bounds::default());
        let commit_ts = CommitTs::from(Ts::compose(1_700_000_000_250, 1));
        let advice =
            async |cause| advice_for_lost_table(&range, "shop.orders", cause, commit_ts).await;
        assert!(
            advice("was truncated")
                .await
                .ends_with("FLASHBACK TABLE `shop`.`orders` TO `orders_recovered`;")
        );
        assert!(advice("was truncated").await.contains("newer rows may have the same ids"));
        assert!(!advice(LOST_COLUMNS).await.contains("AS OF TIMESTAMP"));
        let dropped = advice("was dropped with its database").await;
        assert!(
            dropped.contains("FLASHBACK DATABASE `shop` TO `shop_recovered`; (TiDB 6.4"),
            "{dropped}"
        );
        let partition = advice("lost partitions").await;
        assert!(
            partition.contains("AS OF TIMESTAMP FROM_UNIXTIME(1700000000.250);"),
            "{partition}"
        );
        cluster.set_gc_safe_point(Ts::compose(1_700_000_000_251, 0));
        assert!(advice("was truncated").await.contains("-full-backup"));
    }
}
