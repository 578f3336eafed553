//! Stops a wrong TTL, and finds the transactions of its jobs.
//!
//! Nothing in a transaction says that a TTL job has sent it. But TiDB records when each job ran,
//! and how many rows it deleted: <https://docs.pingcap.com/tidb/stable/time-to-live/#observability>.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use binlog_accidents::incidents::{Effect, HarmfulDdl, Run, TTL_PREFIX, Verb};
use binlog_catalog::internals::{QualifiedName, TtlRule};
use binlog_catalog::{ChangeKind, Event, RowChange};
use binlog_range::{CheckedRange, RangeFeed, Source};
use binlog_task::Context;
use binlog_task::bookkeeping::own_tables::{UNDO, mark_statement};
use binlog_task::reading::read_events::read_events;
use binlog_types::{Range, RecordId, Ts};

use crate::cluster::Cluster;
use crate::definitions::{Present, alter, present};
use crate::plan::filter_of;
use crate::verdict::Verdict;

/// TiDB notices the end of a job within about a minute.
const JOB_WAIT_SECONDS: u32 = 150;

struct Job {
    period: Range,
    /// It has deleted no later time, in any zone.
    newest_expired: String,
    deleted_rows: u64,
}

fn mark_id(harmful: &HarmfulDdl) -> String {
    format!("{TTL_PREFIX}{}", harmful.ddl.commit_ts)
}

/// Returns the table, unless somebody has corrected its rule.
async fn with_wrong_rule(cluster: &mut Cluster, harmful: &HarmfulDdl) -> Result<Option<Present>> {
    let rule = ttl_set_by(harmful).shown();
    let table = present(cluster, &harmful.tables[0]).await?;
    Ok(table.filter(|table| table.shown.split_at_options().1.contains(&rule)))
}

/// Turns the TTL off. Only the first run does so, because somebody may then set the right one.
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
    let mark = mark_statement(&cluster.session, &id, "ttl-off", &id, harmful.ddl.commit_ts);
    cluster.session.execute(&mark).await?;
    Ok(())
}

/// Writes the last of its deletes into the mark, so that their undo counts for this incident.
pub(crate) async fn note_deletes(
    cluster: &mut Cluster,
    harmful: &HarmfulDdl,
    deletes: &Run,
) -> Result<()> {
    let Some(last) = deletes.records.last() else { return Ok(()) };
    let sql = format!(
        "UPDATE {} SET through_ts = {} WHERE id = '{}'",
        UNDO.quoted(&cluster.session),
        last.commit_ts,
        mark_id(harmful)
    );
    cluster.session.execute_with_retry(&sql).await?;
    Ok(())
}

/// Removes the stopped TTL if the table had none. A rescue never turns one on, because it deletes.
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

/// The source that has the deletes of a TTL. TiDB writes no binlogs for them.
pub(crate) async fn source_of_deletes(cluster: &Cluster) -> Result<Source> {
    let range = &cluster.settings.range;
    let is_captured =
        range.source != Source::Tikv && Box::pin(RangeFeed::open(range)).await?.is_captured();
    Ok(if is_captured { range.source.clone() } else { Source::Tikv })
}

/// Returns the transactions that deleted only expired rows while a job ran. Fails if they have more
/// rows than TiDB has counted.
pub(crate) async fn find_deletes(
    cluster: &mut Cluster,
    harmful: &HarmfulDdl,
    context: &Context,
    verdict: &mut Verdict,
) -> Result<Run> {
    let jobs = ended_jobs(cluster, harmful).await?;
    let Some(first) = jobs.first() else { return Ok(Run::default()) };
    let table = QualifiedName::of(&harmful.tables[0]);
    let column = &ttl_set_by(harmful).column;
    let range = Range {
        after: first.period.after.max(harmful.ddl.commit_ts),
        through: cluster.now().await?,
    };
    let source =
        Box::pin(CheckedRange::open(&cluster.range(range, filter_of([table.clone()])?))).await?;
    let mut reader = source.open_reader().await?;
    // `None`: a chunk of the transaction does something else.
    let mut candidates: BTreeMap<RecordId, Option<u64>> = BTreeMap::new();
    read_events(range, &mut reader, "looking for the TTL's deletes", context, |event| {
        if let Event::Transaction(txn) = event
            && let Some(job) = jobs.iter().rfind(|job| job.period.contains(txn.commit_ts))
            && !txn.changes.is_empty()
        {
            let record = RecordId { commit_ts: txn.commit_ts, start_ts: txn.start_ts };
            let fits = txn.changes.iter().all(|change| job.may_have_made(change, column));
            let rows = candidates.entry(record).or_insert(Some(0));
            *rows = rows.filter(|_| fits).map(|rows| rows + txn.changes.len() as u64);
        }
        Ok(true)
    })
    .await?;
    candidates.retain(|_, rows| rows.is_some());
    let found: u64 = candidates.values().flatten().sum();
    let counted: u64 = jobs.iter().map(|job| job.deleted_rows).sum();
    ensure!(
        found <= counted,
        "TiDB has counted {counted}, but {found} expired rows were deleted meanwhile"
    );
    if found < counted {
        verdict.differences.push(format!(
            "TiDB has counted {counted} deletes of the TTL in {table}, but only {found} were found"
        ));
    }
    let rows = [(Effect::without_columns(Verb::Delete, table), found)].into();
    Ok(Run { records: candidates.into_keys().collect(), rows, ..Run::default() })
}

/// Waits for the jobs that began between the DDL and [`stop`]. Returns those that deleted rows.
async fn ended_jobs(cluster: &mut Cluster, harmful: &HarmfulDdl) -> Result<Vec<Job>> {
    let sql = format!(
        "SELECT UNIX_TIMESTAMP(create_time), UNIX_TIMESTAMP(finish_time), ttl_expire + INTERVAL \
         14 HOUR, deleted_rows FROM mysql.tidb_ttl_job_history WHERE parent_table_id = {} AND \
         create_time BETWEEN FROM_UNIXTIME({}) AND (SELECT started_utc FROM {} WHERE id = '{}') \
         ORDER BY 1",
        harmful.tables[0].table.id.0,
        harmful.ddl.commit_ts.ts().physical() / 1000,
        UNDO.quoted(&cluster.session),
        mark_id(harmful)
    );
    for _ in 0..JOB_WAIT_SECONDS {
        let rows = cluster.session.fetch_texts(&sql).await?;
        if let Some(mut jobs) = rows.iter().map(|row| Job::of_row(row)).collect::<Option<Vec<_>>>()
        {
            jobs.retain(|job| job.deleted_rows > 0);
            return Ok(jobs);
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    bail!("its job still runs, so repeat this command later")
}

impl Job {
    /// `None`: the job has not ended.
    fn of_row(row: &[Option<String>]) -> Option<Self> {
        let number = |position: usize| row.get(position)?.as_ref()?.parse::<u64>().ok();
        let moment = |seconds: u64| Ts::compose(seconds * 1000, 0).into();
        Some(Job {
            period: Range { after: moment(number(0)?), through: moment(number(1)? + 1) },
            newest_expired: row.get(2)?.clone()?,
            deleted_rows: number(3)?,
        })
    }

    fn may_have_made(&self, change: &RowChange, column: &str) -> bool {
        let ChangeKind::Delete(row) = &change.kind else { return false };
        let column = change.table.table.column(column);
        let time = column.and_then(|column| row.get(column.offset)?.as_ref()?.to_text(column));
        // A row may lack the value of a virtual column.
        time.is_none_or(|time| *time <= *self.newest_expired.as_bytes())
    }
}
