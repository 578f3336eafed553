//! Compares a table in the source and in the destination at one position, while both are written.

use std::sync::atomic::AtomicU64;
use std::time::Duration;

use binlog_snapshot::{Comparison, Side};
use binlog_types::{Backoff, CommitTs, Doubt, DoubtCause};
use tokio::time::{Instant, sleep, timeout};

use super::access::Access;
use super::progress::{Progress, report_activity};
use super::{repairs, views};
use crate::selection::table_name::Name;
use crate::source::expect_no_ddl;
use crate::source::failure::Failure;
use crate::source::schema::Schema;
use crate::table_states::{CompareOrder, CopyOrder};

const MAX_ATTEMPTS: u32 = 5;
/// How long the destination may take to open a snapshot, while the replication waits.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(5);
/// The comparison gives way if a DDL in the destination takes this long. Even a DDL of another
/// table may be waiting for the comparison's locks, through a foreign key.
const MAX_DDL_WAIT: Duration = Duration::from_secs(1);

/// Compares a table, and records the result in its state and in the doubts. `schema` is a cache
/// that successive comparisons share.
pub(super) async fn run(
    access: &Access,
    schema: &mut Schema,
    name: &Name,
    order: CompareOrder,
) -> Result<(), Failure> {
    let mut backoff = Backoff::new(Duration::from_millis(500), Duration::from_secs(5));
    let mut attempts = 1;
    let (position, mut differences) = loop {
        match Box::pin(attempt(access, schema, name, order.at)).await {
            Err(Failure::Transient(why) | Failure::Outdated(why)) if attempts < MAX_ATTEMPTS => {
                tracing::info!(table = %name, why, "trying the comparison again")
            }
            result => break result?,
        }
        attempts += 1;
        sleep(backoff.next_pause()).await;
    };
    let tables = &access.context.tables;
    let target = access.context.settings.routes.target(name);
    if differences.is_empty() {
        tracing::info!(table = %name, %position, "the table is equal");
        let is_lossy =
            tables.with(name, |state| std::mem::take(&mut state.is_lossy)).unwrap_or(false);
        let is_importing = repairs::is_importing(access, position).await?;
        let is_resolved = |doubt: &Doubt| {
            let may_get_rows = is_importing && doubt.cause == DoubtCause::Import;
            !may_get_rows && repairs::ends_if_equal(doubt, position, is_lossy)
        };
        access.doubts.settle(&target.to_string(), position, is_resolved);
        tables.with(name, |state| {
            state.equal_as_of = Some(position);
            state.differences = None;
            state.problem = None;
        });
        return Ok(access.doubts.save().await?);
    }
    let reason_to_differ = access.reason_to_differ(name);
    if let Some(reason) = reason_to_differ {
        differences.push(format!("this may be on purpose: {reason}"));
    } else {
        access.doubts.add(Doubt::new(
            (&target.database, &target.table),
            position,
            DoubtCause::Differs,
            "a comparison has found a difference",
        ));
    }
    tables.with(name, |state| {
        state.differences = Some((position, differences));
        state.problem = None;
        if order.repairs
            && reason_to_differ.is_none()
            && repairs::try_use_quota(state, position, access.settings.repairs_per_day)
        {
            state.copy.get_or_insert(CopyOrder::Repair);
        }
    });
    Ok(access.doubts.save().await?)
}

/// Compares once, at `earliest` or later. Returns the position of the comparison, and the
/// differences.
async fn attempt(
    access: &Access,
    schema: &mut Schema,
    name: &Name,
    earliest: CommitTs,
) -> Result<(CommitTs, Vec<String>), Failure> {
    let context = &access.context;
    let held_at = access.hold_gc(earliest.max(context.applied_through())).await?;
    access.wait_until_applied(held_at).await?;
    let mut reader = access.reader().await?;
    let mut replica = Side::connect(&access.destination).await?;
    let pause = access.pause().await;
    let pinned = timeout(SNAPSHOT_TIMEOUT, replica.read_now()).await;
    let position = pause.position;
    let last_ddl = context.tables.lock().last_ddl;
    drop(pause);
    pinned.map_err(|_| Failure::Transient("the destination does not answer".to_owned()))??;
    if !reader.read_at(position).await? {
        return Err(Failure::snapshot_collected());
    }
    if schema.at <= last_ddl {
        *schema = access.schema(position).await?;
    }
    if context.tables.with(name, |state| state.is_view) == Some(true) {
        // A view needs no snapshot of the replica, and an open one would block DDLs.
        replica.close().await;
        let differences = views::differences(access, &mut reader, schema, name).await?;
        // A DDL may have dropped what the view reads.
        return if context.tables.lock().last_ddl > last_ddl {
            Err(Failure::changed_by_ddl())
        } else {
            Ok((position, differences))
        };
    }
    let table = context.settings.routes.pair(schema.table(name)?)?;
    expect_no_ddl(&mut reader, &[&table.source]).await?;
    let expected_rows =
        reader.table_size(&table.source.schema, &table.source.table.name).await?.rows;
    let mut source = Side::Server(reader);
    let rows = AtomicU64::new(0);
    let mut unblocked_at = Instant::now();
    let mut show = |text| {
        if context.tables.lock().last_ddl <= context.applied_through() {
            unblocked_at = Instant::now();
        } else if unblocked_at.elapsed() > MAX_DDL_WAIT {
            return Err(Failure::Outdated(
                "a DDL in the destination may be waiting for the comparison".to_owned(),
            ));
        }
        report_activity(context, name, position, text)
    };
    let comparison = Comparison { table: &table, rate: access.settings.compare_rate, rows: &rows };
    let progress = Progress { title: format!("comparing {name}"), rows: &rows, expected_rows };
    let differences =
        progress.watch(Box::pin(comparison.run(&mut source, &mut replica)), &mut show).await;
    // Check for a DDL once more. MySQL's snapshot does not hide a DDL that ran before the first
    // read of the table.
    show("compared".to_owned())?;
    let differences = differences?;
    // After a difference, a side may still have unread rows. So it is dropped, not closed.
    if differences.is_empty() {
        tokio::join!(source.close(), replica.close());
    }
    Ok((position, differences))
}
