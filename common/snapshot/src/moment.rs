//! Chooses the TiDB snapshot that shows the tables as they were at a given timestamp (a *moment*).
//!
//! A DDL gets its commit_ts at the end of its job, but a job that drops or renames something takes
//! effect several steps earlier. A snapshot just before that commit_ts is therefore already missing
//! the data, or has a different table under the same name.

use binlog_catalog::TableFilter;
use binlog_catalog::meta::JobStep;
use binlog_types::CommitTs;

use crate::error::Error;
use crate::reader::SnapshotReader;

/// Pins `reader` to the timestamp `moment`. If a running DDL had already dropped data from the
/// selected tables or renamed one of them by then, pins it to the last timestamp before that.
/// Returns the chosen timestamp, or `None` if TiKV's GC has passed it.
pub async fn read_before_drops(
    reader: &mut SnapshotReader,
    moment: CommitTs,
    selected: &TableFilter,
) -> Result<Option<CommitTs>, Error> {
    if !reader.read_at(moment).await? {
        return Ok(None);
    }
    let jobs = match dropping_jobs(reader, selected).await {
        Ok(jobs) => jobs,
        Err(error) => {
            tracing::warn!(%error, "cannot see whether a DDL was running at that moment. If the \
                accident was a DDL, give a time before its statement, and not its commit_ts");
            return Ok(Some(moment));
        }
    };
    let Some(job) = jobs.iter().min_by_key(|job| job.start_ts()) else { return Ok(Some(moment)) };
    // Bisect between the start of the job and `moment`.
    let mut last_intact = job.start_ts().raw();
    let mut first_hidden = moment.raw();
    while last_intact + 1 < first_hidden {
        let middle = last_intact.midpoint(first_hidden);
        let is_readable = reader.read_at(CommitTs::new(middle)).await?;
        let is_same = |other: &JobStep| jobs.iter().any(|job| job.id == other.id);
        if is_readable && dropping_jobs(reader, selected).await?.iter().any(is_same) {
            first_hidden = middle;
        } else {
            last_intact = middle;
        }
    }
    let earlier = CommitTs::new(last_intact);
    Ok(reader.read_at(earlier).await?.then_some(earlier))
}

async fn dropping_jobs(
    reader: &mut SnapshotReader,
    selected: &TableFilter,
) -> Result<Vec<JobStep>, Error> {
    let jobs = reader
        .running_ddl_jobs()
        .await?
        .into_iter()
        .filter_map(|json| JobStep::parse(json.into()).ok());
    Ok(jobs.filter(|job| job.hides_data_of(selected) || job.has_renamed(selected)).collect())
}
