//! Stops a wrong TTL, and identifies the transactions of its jobs.
//!
//! Nothing in a transaction marks it as coming from a TTL job, but TiDB records when each job ran
//! and how many rows it deleted:
//! <https://docs.pingcap.com/tidb/stable/time-to-live/#observability>.
//!
//! A job that was canceled or timed out records no rows:
//! <https://github.com/pingcap/tidb/issues/61509>. TiDB 6.5 records no jobs at all. In both cases,
//! the TTL may have deleted any number of expired rows until it was disabled.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use binlog_anomaly::incidents::{Effect, HarmfulDdl, Run, Verb};
use binlog_catalog::history::ttl::TtlRule;
use binlog_catalog::names::QualifiedName;
use binlog_catalog::{ChangeKind, Event, RowChange, TableFilter};
use binlog_range::{CheckedRange, RangeFeed, Source};
use binlog_runner::Context;
use binlog_runner::read_events::read_events;
use binlog_sql_client::error_class::{MISSING_OBJECT, server_code};
use binlog_sql_client::literal;
use binlog_state_tables::own_tables::{UNDO, marker_row_upsert};
use binlog_types::{Range, RecordId, TableId, Ts};

use crate::cluster::Cluster;
use crate::definitions::{Present, alter, present};
use crate::verdict::Verdict;

/// TiDB notices the end of a job within about a minute.
const JOB_WAIT_SECONDS: u32 = 150;

struct Job {
    period: Range,
    /// An upper bound, valid in any time zone, on the TTL column of the rows that it deleted.
    newest_expired: String,
    deleted_rows: u64,
    /// If false, `deleted_rows` is only a lower bound.
    is_counted: bool,
    /// The name of the table at that time, or `None` if TiDB has no job history.
    table: Option<QualifiedName>,
}

/// A transaction that has deleted only expired rows.
#[derive(Clone, Copy, Default)]
struct Deletes {
    rows: u64,
    /// Whether all jobs that may have issued it have an exact row count.
    is_counted: bool,
}

/// Whether TiDB has `mysql.tidb_ttl_job_history`, even if the account may not read it. The table
/// was added in 6.6: <https://github.com/pingcap/docs/pull/12417>.
pub(crate) async fn has_job_history(cluster: &mut Cluster) -> bool {
    let session = &mut cluster.session;
    let Err(error) = session.has_rows("mysql", "tidb_ttl_job_history").await else { return true };
    let version = session.fetch_texts("SELECT TIDB_VERSION()").await.unwrap_or_default();
    let version = String::from_iter(version.into_iter().flatten().flatten());
    !lacks_job_history(server_code(error.cause()), &version)
}

/// TiDB reports a table as missing only to an account with a privilege on it: see `tableByName` in
/// <https://github.com/pingcap/tidb/blob/ad01574a71b3/planner/core/preprocess.go>.
fn lacks_job_history(error: Option<u32>, version: &str) -> bool {
    error.is_some_and(|code| MISSING_OBJECT.contains(&code))
        || version.contains("Release Version: v6.5.")
}

fn mark_id(harmful: &HarmfulDdl) -> String {
    format!("ttl-{}", harmful.ddl.commit_ts)
}

/// Returns the table, unless its TTL rule has since been corrected.
async fn with_wrong_rule(cluster: &mut Cluster, harmful: &HarmfulDdl) -> Result<Option<Present>> {
    let rule = ttl_set_by(harmful).shown();
    let table = present(cluster, &harmful.tables[0]).await?;
    Ok(table.filter(|table| table.shown.split_at_options().1.contains(&rule)))
}

/// Disables the TTL. Only the first run does so, because the correct TTL may be set afterward.
pub(crate) async fn stop(cluster: &mut Cluster, harmful: &HarmfulDdl) -> Result<()> {
    let id = mark_id(harmful);
    if !UNDO
        .select_column(&mut cluster.session, "id", &format!("WHERE id = '{id}'"))
        .await?
        .is_empty()
    {
        return Ok(());
    }
    if let Some(Present { name, shown }) = with_wrong_rule(cluster, harmful).await?
        && shown.option("TTL_ENABLE") == Some("'ON'")
    {
        let result = alter(cluster, harmful, &name, "TTL_ENABLE = 'OFF'").await;
        result.map_err(anyhow::Error::msg).context("cannot turn the TTL off")?;
    }
    let mark = marker_row_upsert(&cluster.session, &id, "ttl-off", &id, harmful.ddl.commit_ts);
    cluster.session.execute(&mark).await?;
    Ok(())
}

/// Removes the stopped TTL if the table previously had none. A rescue never enables a TTL, because
/// that would delete rows.
pub(crate) async fn conclude(
    cluster: &mut Cluster,
    harmful: &HarmfulDdl,
    verdict: &mut Verdict,
) -> Result<()> {
    let Some(Present { name, shown }) = with_wrong_rule(cluster, harmful).await? else {
        return Ok(());
    };
    if shown.option("TTL_ENABLE") != Some("'OFF'") {
        return Ok(());
    }
    let old = TtlRule::of(&harmful.tables[0].table.json);
    if old.is_none() {
        verdict.differences.extend(alter(cluster, harmful, &name, "REMOVE TTL").await.err());
    } else if old != Some(ttl_set_by(harmful)) {
        verdict.differences.push(format!(
            "the TTL of {name} was turned off. Set the right one, with TTL_ENABLE = 'ON'"
        ));
    }
    Ok(())
}

fn ttl_set_by(harmful: &HarmfulDdl) -> TtlRule {
    let after = harmful.ddl.changes.iter().find_map(|change| match change {
        binlog_catalog::SchemaChange::AlterTable { after, .. } => Some(after),
        _ => None,
    });
    after.and_then(|table| TtlRule::of(&table.table.json)).unwrap_or_default()
}

/// The source that contains the deletes of a TTL, for which TiDB writes no binlogs.
pub(crate) async fn source_of_deletes(cluster: &Cluster) -> Result<Source> {
    let range = &cluster.settings.range;
    let is_captured = range.source != Source::Tikv && RangeFeed::open(range).await?.is_captured();
    Ok(if is_captured { range.source.clone() } else { Source::Tikv })
}

/// Returns the transactions that deleted only expired rows while a job was running. Fails if they
/// contain more rows than TiDB counted.
pub(crate) async fn find_deletes(
    cluster: &mut Cluster,
    harmful: &HarmfulDdl,
    context: &Context,
    verdict: &mut Verdict,
) -> Result<Run> {
    let table = QualifiedName::of(&harmful.tables[0]);
    // Another table may have taken the name, with a proper TTL of its own.
    let heir = with_wrong_rule(cluster, harmful).await?.map(|present| present.name);
    let jobs = ended_jobs(cluster, harmful, heir.as_ref()).await?;
    let Some(first) = jobs.first() else { return Ok(Run::default()) };
    let names_of_jobs = jobs.iter().filter_map(|job| job.table.clone());
    let names = BTreeSet::from_iter(names_of_jobs.chain(heir).chain([table.clone()]));
    let column = &ttl_set_by(harmful).column;
    let range = Range {
        after: first.period.after.max(harmful.ddl.commit_ts),
        through: cluster.now().await?,
    };
    let do_tables = Vec::from_iter(names.iter().flat_map(|name| name.lists().do_tables));
    let tables = TableFilter::new(&[], &do_tables, &[], &[])?;
    let source = CheckedRange::open(&cluster.range(range, tables)).await?;
    let mut reader = source.open_reader().await?;
    // `None` means that a chunk of the transaction makes other changes.
    let mut candidates: BTreeMap<RecordId, Option<Deletes>> = BTreeMap::new();
    read_events(range, &mut reader, "looking for the TTL's deletes", context, |event| {
        if let Event::Transaction(txn) = event
            && jobs.iter().any(|job| job.period.contains(txn.commit_ts))
            && !txn.changes.is_empty()
        {
            let record = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
            let senders = Vec::from_iter(jobs.iter().filter(|job| {
                job.period.contains(txn.commit_ts)
                    && txn.changes.iter().all(|change| job.may_have_made(change, column))
            }));
            let deletes = candidates.entry(record).or_insert(Some(Deletes::default()));
            *deletes = deletes.filter(|_| !senders.is_empty()).map(|earlier| Deletes {
                rows: earlier.rows + txn.changes.len() as u64,
                is_counted: senders.iter().all(|job| job.is_counted),
            });
        }
        Ok(true)
    })
    .await?;
    candidates.retain(|_, rows| rows.is_some());
    let deletes = Vec::from_iter(candidates.values().flatten().copied());
    let found = compare_counts(&jobs, &deletes, &table, verdict)?;
    let rows = [(Effect::without_columns(Verb::Delete, table), found)].into();
    Ok(Run { records: candidates.into_keys().collect(), rows, ..Run::default() })
}

/// Checks the deletes against TiDB's counts, and returns the number of rows found.
fn compare_counts(
    jobs: &[Job],
    deletes: &[Deletes],
    table: &QualifiedName,
    verdict: &mut Verdict,
) -> Result<u64> {
    let found: u64 = deletes.iter().filter(|one| one.is_counted).map(|one| one.rows).sum();
    let counted: u64 = jobs.iter().filter(|job| job.is_counted).map(|job| job.deleted_rows).sum();
    ensure!(
        found <= counted,
        "TiDB has counted {counted}, but {found} expired rows were deleted meanwhile"
    );
    let found: u64 = deletes.iter().map(|one| one.rows).sum();
    let counted: u64 = jobs.iter().map(|job| job.deleted_rows).sum();
    if found < counted {
        verdict.differences.push(format!(
            "TiDB has counted {counted} deletes of the TTL in {table}, but only {found} were found"
        ));
    }
    if found > counted {
        verdict.notes.push(format!(
            "ASSUMED: the TTL, and not your application, has deleted {found} expired rows of \
             {table}. TiDB has no full count of its deletes"
        ));
    }
    Ok(found)
}

/// The SQL condition that selects the jobs of a table. A table keeps its TTL across a RENAME, which
/// changes its name, and across a TRUNCATE or an online schema change, which change its ID.
fn is_job_of(id: TableId, name: Option<&QualifiedName>) -> String {
    let has_name = name.map(|name| {
        let [database, table] = [&name.database, &name.table].map(|part| literal::text(part));
        format!(" OR (table_schema = {database} AND table_name = {table})")
    });
    format!("(parent_table_id = {}{})", id.0, has_name.unwrap_or_default())
}

/// Waits for the jobs that began between the DDL and [`stop`], and returns those that may have
/// deleted rows. Without a job history, a single synthetic job covers that whole time.
async fn ended_jobs(
    cluster: &mut Cluster,
    harmful: &HarmfulDdl,
    name: Option<&QualifiedName>,
) -> Result<Vec<Job>> {
    let start = harmful.ddl.commit_ts.ts().physical() / 1000;
    let marks = UNDO.quoted(&cluster.session);
    let stop = format!("(SELECT started_utc FROM {marks} WHERE id = '{}')", mark_id(harmful));
    let stop_seconds = format!("FLOOR(UNIX_TIMESTAMP({stop}))");
    let sql = if has_job_history(cluster).await {
        format!(
            "SELECT UNIX_TIMESTAMP(create_time), UNIX_TIMESTAMP(finish_time), ttl_expire + \
             INTERVAL 14 HOUR, deleted_rows, summary_text, {stop_seconds}, table_schema, \
             table_name FROM mysql.tidb_ttl_job_history WHERE {} AND create_time BETWEEN \
             FROM_UNIXTIME({start}) AND {stop} ORDER BY 1",
            is_job_of(harmful.tables[0].table.id, name)
        )
    } else {
        let rule = ttl_set_by(harmful).shown();
        let (_, interval) = rule.rsplit_once("` + ").context("the TTL has no interval")?;
        format!(
            "SELECT {start}, {start}, {stop} - {interval} + INTERVAL 14 HOUR, 0, NULL, \
             {stop_seconds}"
        )
    };
    for _ in 0..JOB_WAIT_SECONDS {
        let rows = cluster.session.fetch_texts(&sql).await?;
        if let Some(mut jobs) = rows.iter().map(|row| Job::of_row(row)).collect::<Option<Vec<_>>>()
        {
            jobs.retain(|job| job.deleted_rows > 0 || !job.is_counted);
            return Ok(jobs);
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    bail!("its job still runs, so repeat this command later")
}

impl Job {
    /// Returns `None` if the job has not ended.
    fn of_row(row: &[Option<String>]) -> Option<Self> {
        let number = |position: usize| row.get(position)?.as_ref()?.parse::<u64>().ok();
        let moment = |seconds: u64| Ts::compose(seconds * 1000, 0).into();
        let is_counted = row.get(4)?.as_ref().is_some_and(|text| !text.contains("scan_task_err"));
        // The workers of a canceled job keep running after its recorded end.
        let end = if is_counted { number(1)? } else { number(1)?.max(number(5)?) };
        Some(Job {
            is_counted,
            period: Range { after: moment(number(0)?), through: moment(end + 1) },
            newest_expired: row.get(2)?.clone()?,
            deleted_rows: number(3)?,
            table: match row.get(6..) {
                Some([Some(database), Some(table)]) => Some(QualifiedName::new(database, table)),
                _ => None,
            },
        })
    }

    fn may_have_made(&self, change: &RowChange, column: &str) -> bool {
        let ChangeKind::Delete(row) = &change.kind else { return false };
        let column = change.table.table.column(column);
        let time = column.and_then(|column| row.get(column.offset)?.as_ref()?.to_text(column));
        // The value of a virtual column may be missing from the row.
        time.is_none_or(|time| *time <= *self.newest_expired.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It has run from second 10 to 20, and the TTL was turned off at 90.
    fn job(rows: &str, summary: Option<&str>) -> Job {
        let row = [Some("10"), Some("20"), Some("2020-01-01"), Some(rows), summary, Some("90")];
        Job::of_row(&row.map(|text| text.map(str::to_owned))).unwrap()
    }

    #[test]
    fn a_job_without_a_count_lasts_until_the_ttl_is_off() {
        let cancelled = r#"{"success_rows":0,"scan_task_err":"ttl job is disabled"}"#;
        let ends = [Some("{}"), Some(cancelled), None]
            .map(|summary| job("0", summary).period.through.ts().physical());
        assert_eq!(ends, [21_000, 91_000, 91_000]);
    }

    #[test]
    fn a_job_is_found_by_the_id_or_by_the_name_of_its_table() {
        assert_eq!(is_job_of(TableId(7), None), "(parent_table_id = 7)");
        assert_eq!(
            is_job_of(TableId(7), Some(&QualifiedName::new("d", "it's"))),
            r"(parent_table_id = 7 OR (table_schema = 'd' AND table_name = 'it\'s'))"
        );
        let row = ["10", "20", "2020-01-01", "5", "{}", "90", "d", "renamed"];
        let job = Job::of_row(&row.map(|text| Some(text.to_owned()))).unwrap();
        assert_eq!(job.table, Some(QualifiedName::new("d", "renamed")));
    }

    #[test]
    fn only_a_full_count_limits_the_deletes() {
        let jobs = [job("5", Some("{}")), job("0", None)];
        let remarks = |rows, is_counted| {
            let mut verdict = Verdict::default();
            let table = QualifiedName::new("d", "t");
            compare_counts(&jobs, &[Deletes { rows, is_counted }], &table, &mut verdict).ok()?;
            Some((verdict.notes.len(), verdict.differences.len()))
        };
        assert_eq!([4, 5, 6].map(|rows| remarks(rows, true)), [Some((0, 1)), Some((0, 0)), None]);
        assert_eq!(remarks(1200, false), Some((1, 0)));
    }

    #[test]
    fn the_version_tells_a_missing_history_from_a_forbidden_one() {
        assert!(lacks_job_history(Some(1146), "Release Version: v7.5.0"));
        assert!(lacks_job_history(Some(1142), "Release Version: v6.5.12"));
        assert!(!lacks_job_history(Some(1142), "Release Version: v7.5.0"));
    }
}
