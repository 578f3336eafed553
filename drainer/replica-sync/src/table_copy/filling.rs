//! Creates the shadow table of a copy, and fills it with the rows of its snapshot.

use std::sync::atomic::Ordering;

use binlog_catalog::meta::is_being_imported;
use binlog_catalog::names::QualifiedName;
use binlog_snapshot::{
    Blueprint, Fill, SnapshotReader, SourceDefinitions, SwapPlanner, SwapSession,
};
use binlog_types::{ByteSize, CommitTs, DoubtCause, Ts};
use binlog_upstream::{Failure, expect_no_ddl};

use super::attempts::{Attempts, CopyStep};
use super::job::Job;
use crate::access::SIDE_WRITERS;
use crate::journal::Stage;
use crate::progress::Progress;
use crate::table_states::CopyRequest;
use crate::{definitions, privileges};

const PREPARING: &str = "preparing its copy";
/// How many milliseconds before a missed DDL the source's definition is read. TiDB shows a DDL's
/// effect some time before its commit_ts. If all these miss, an old column counts as the user's.
const LOOKS_BACK: [u64; 4] = [1, 200, 2000, 60_000];

/// Takes the copy to the stage [`Stage::CatchingUp`]. The caller holds TiKV's GC.
pub(super) async fn run(job: &mut Job<'_>, attempts: &mut Attempts) -> Result<(), Failure> {
    job.show(PREPARING)?;
    let QualifiedName { database, table } = &job.copy.table;
    let mut reader = job.access.reader_at(job.copy.snapshot).await?;
    let size = reader.table_size(database, table).await?;
    let resumed = job.copy.stage == Stage::Filling;
    if !resumed {
        // The statistics save a futile copy. New tables lack them, so the fill counts, too.
        if let Some(limit) = job.access.copy_limit(job.copy.request)
            && size.bytes > limit.0
        {
            let size = ByteSize(size.bytes);
            return Err(Failure::Permanent(format!(
                "it has {size}, and repair-max-size is {limit}"
            )));
        }
        create(job, &mut reader).await?;
    }
    reader.close().await;
    let snapshot = job.copy.snapshot;
    tracing::info!(table = %job.copy.table, %snapshot, resumed, "copying a table");
    fill(job, size.rows, attempts).await
}

async fn create(job: &mut Job<'_>, reader: &mut SnapshotReader) -> Result<(), Failure> {
    let table = &job.filled.source;
    privileges::check(job.access, &[table]).await?;
    expect_no_ddl(reader, &[table]).await?;
    if is_being_imported(&table.table.json) {
        return Err(Failure::Transient("an import is filling the table".to_owned()));
    }
    let source = source_definitions(job, reader).await?;
    job.journal.save(&job.copy).await?;
    let temporary = job.copy.temporary_name();
    definitions::create_copy(job.access, reader, table, &source.present, &temporary).await?;
    let blueprint = adapt(job, &source).await;
    // A DDL of the source may be the cause of a refusal.
    job.show(PREPARING)?;
    job.copy.blueprint = blueprint?;
    job.copy.stage = Stage::Filling;
    job.journal.save(&job.copy).await
}

/// Gives the empty copy what the destination's table has, and checks that a swap can keep the rest.
async fn adapt(job: &Job<'_>, source: &SourceDefinitions) -> Result<Blueprint, Failure> {
    let copy = &job.filled.target;
    let mut session = SwapSession::open(&job.access.destination).await?;
    let blueprint = Blueprint::adapt(&mut session, copy, &job.replica, source).await?;
    for what in &blueprint.lost {
        if job.copy.request == CopyRequest::Repair {
            return Err(Failure::Permanent(format!("a copy would lose the downstream's {what}")));
        }
        tracing::warn!(table = %job.copy.table, "only the replaced table will keep the {what}");
    }
    SwapPlanner::check(&mut session, copy, &job.replica, &blueprint).await?;
    session.close().await;
    Ok(blueprint)
}

async fn source_definitions(
    job: &Job<'_>,
    reader: &mut SnapshotReader,
) -> Result<SourceDefinitions, Failure> {
    use DoubtCause::{Definition, RenamedIntoFilter, SetAside};
    let QualifiedName { database, table } = &job.copy.table;
    let mut doubts = job.access.doubts.about(&job.copy.target.database, &job.copy.target.table);
    doubts.retain(|doubt| matches!(doubt.cause, Definition | RenamedIntoFilter | SetAside));
    let mut earlier = Vec::new();
    if let Some(since) = doubts.iter().map(|doubt| doubt.since).min() {
        earlier = definitions_before(job, since).await?;
    }
    Ok(SourceDefinitions {
        present: reader.create_table_statement(database, table).await?,
        earlier,
        is_placeholder: doubts.iter().any(|doubt| doubt.cause == RenamedIntoFilter),
    })
}

async fn definitions_before(job: &Job<'_>, moment: CommitTs) -> Result<Vec<String>, Failure> {
    let QualifiedName { database, table } = &job.copy.table;
    let mut reader = job.access.reader().await?;
    let mut texts = Vec::new();
    for millis in LOOKS_BACK {
        let at = Ts::compose(moment.ts().physical().saturating_sub(millis), 0);
        // GC may have passed that moment, or the table did not exist.
        if reader.read_at(at.into()).await.is_ok_and(|is_kept| is_kept) {
            texts.extend(reader.create_table_statement(database, table).await.ok());
        }
    }
    reader.close().await;
    Ok(texts)
}

async fn fill(
    job: &mut Job<'_>,
    expected_rows: u64,
    attempts: &mut Attempts,
) -> Result<(), Failure> {
    let fill = Fill {
        id: job.copy.id,
        writers: SIDE_WRITERS,
        shares_destination: true,
        pace: job.access.copy_pace(),
        max_bytes: job.access.copy_limit(job.copy.request).map(|limit| limit.0),
        ..job.access.fill(job.copy.snapshot)
    };
    let work = async { fill.run(std::slice::from_ref(&job.filled)).await.map_err(explain) };
    let title = format!("copying {}", job.copy.table);
    let progress = Progress { title, rows: &fill.rows, expected_rows };
    let doubts = progress.watch(work, |text| job.show(&text)).await;
    attempts.note(CopyStep::Rows(fill.rows.load(Ordering::Relaxed)));
    job.copy.fill_doubts = Some(doubts?);
    job.copy.stage = Stage::CatchingUp;
    job.journal.save(&job.copy).await
}

fn explain(error: binlog_snapshot::Error) -> Failure {
    match &error {
        binlog_snapshot::Error::CopyTooLarge { limit } => {
            let limit = ByteSize(*limit);
            Failure::Permanent(format!("it has more than {limit}, and repair-max-size is {limit}"))
        }
        binlog_snapshot::Error::CopyFailed { source: binlog_sink::Error::Database(refusal) }
            if refusal.is_duplicate_key() || refusal.is_refused_row() =>
        {
            Failure::Permanent(format!(
                "{error}. A copy keeps the indexes and constraints of the downstream's table. \
                 Drop the one that refuses the row, and run `binlogctl copy-table`"
            ))
        }
        _ => error.into(),
    }
}
