//! Finds the tables that a wider filter or a changed route adds to a replica.
//!
//! These tables are created empty and flagged as suspect. Replication can then apply their changes,
//! and a repair backfills their older rows. A table that already has rows downstream is flagged as
//! `differs`, which prevents repairs unless the drainer runs with `-repair`.

use binlog_catalog::names::QualifiedName;
use binlog_types::{CommitTs, Doubt, DoubtCause};
use binlog_upstream::{Failure, stores_rows};

use super::access::Access;
use super::journal::Selection;
use super::{definitions, privileges};
use crate::table_states::CopyRequest;

/// Creates the selected objects that the destination lacks, and flags the new tables as suspect.
/// `earlier` is the selection of the last run with `-source`.
pub(super) async fn add(
    access: &Access,
    earlier: Option<&Selection>,
    checkpoint: CommitTs,
) -> Result<(), Failure> {
    let earlier = earlier.and_then(Selection::parse);
    let versions = access.keep_versions(checkpoint).await?;
    let schema = access.schema(versions.at()).await?;
    let present = access.schema(access.now().await?).await?;
    let mut session = access.session().await?;
    let mut missing = Vec::new();
    let mut empty = Vec::new();
    for (key, object) in &schema.objects {
        let name = QualifiedName::of(object);
        let target = access.context.settings.routes.pair(object)?.target;
        let is_new = earlier.as_ref().is_some_and(|(filter, routes)| {
            !filter.allows(&name.database, &name.table)
                || routes.target(&name) != QualifiedName::of(&target)
        });
        // Expect an old table only if the source still has it under the same name. Otherwise, a
        // killed run may already have applied its RENAME or DROP, after the checkpoint.
        let should_exist = schema.at == checkpoint
            && present.objects.get(key).is_some_and(|now| now.table.id == object.table.id);
        let is_missing = (is_new || should_exist)
            && !session.has_table(&target.schema, &target.table.name).await?;
        if is_missing && !access.settings.has_own_definitions {
            missing.push(object);
        }
        if (is_new || is_missing) && stores_rows(&object) {
            // The advice to drop the table no longer holds.
            let is_left_behind = |doubt: &Doubt| doubt.cause == DoubtCause::LeftBehind;
            access.doubts.settle(
                &QualifiedName::of(&target).to_string(),
                CommitTs::MAX,
                is_left_behind,
            );
            if !is_missing && session.has_rows(&target.schema, &target.table.name).await? {
                protect(access, &name, checkpoint);
            } else {
                empty.push(name);
            }
        }
    }
    session.close().await;
    // These come last, so that a full list of suspect flags still names the protected tables.
    for name in &empty {
        forget_results(access, name);
        access.add_doubt(name, checkpoint, DoubtCause::MissingRows, "it was not replicated before");
    }
    access.context.tables.save()?;
    if access.settings.has_own_definitions {
        return Ok(access.doubts.save().await?);
    }
    privileges::check(access, &missing).await?;
    access.doubts.save().await?;
    let mut reader = access.reader_at(schema.at).await?;
    definitions::create_all(access, &mut reader, &schema, &missing).await?;
    reader.close().await;
    Ok(())
}

/// Keeps repairs, and an older request, away from the rows that a new table has in the destination.
fn protect(access: &Access, name: &QualifiedName, checkpoint: CommitTs) {
    let reason = "it had rows in the downstream before it was replicated";
    access.add_doubt(name, checkpoint, DoubtCause::Differs, reason);
    forget_results(access, name);
    access.context.tables.with(name, |state| {
        if state.copy == Some(CopyRequest::Operator) {
            state.suspend_copy(reason);
        }
    });
}

/// Forgets what was known about the table under an earlier filter or route.
fn forget_results(access: &Access, name: &QualifiedName) {
    access.context.tables.with(name, |state| {
        state.equal_as_of = None;
        state.copied_as_of = None;
        state.repaired = None;
        state.differences = None;
        state.progress = None;
    });
}
