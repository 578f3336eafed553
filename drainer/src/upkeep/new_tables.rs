//! Finds the tables that a wider filter or another route adds to a replica.
//!
//! These tables are created empty, and put in doubt. The replication can then apply their changes,
//! and a repair copies their older rows.

use binlog_catalog::doubt_about;
use binlog_types::{CommitTs, DoubtCause};

use super::access::Access;
use super::journal::Selection;
use super::{definitions, privileges};
use crate::selection::table_name::Name;
use crate::source::failure::Failure;
use crate::source::schema::stores_rows;

/// Creates the selected objects that the destination lacks, and puts the new tables in doubt.
/// `earlier` is the selection of the last run with `-source`.
pub(super) async fn add(
    access: &Access,
    earlier: Option<&Selection>,
    checkpoint: CommitTs,
) -> Result<(), Failure> {
    let earlier = earlier.and_then(Selection::parse);
    let held_at = access.hold_gc(checkpoint).await?;
    let schema = access.schema(held_at).await?;
    let present = access.schema(access.now().await?).await?;
    let mut session = access.session().await?;
    let mut missing = Vec::new();
    for (key, object) in &schema.objects {
        let name = Name::of(object);
        let target = access.context.settings.routes.pair(object)?.target;
        let is_new = earlier.as_ref().is_some_and(|(filter, routes)| {
            !filter.allows(&name.database, &name.table) || routes.target(&name) != Name::of(&target)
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
            access.doubts.add(doubt_about(
                &target,
                checkpoint,
                DoubtCause::MissingRows,
                "it was not replicated before",
            ));
        }
    }
    session.close().await;
    if access.settings.has_own_definitions {
        return Ok(access.doubts.save().await?);
    }
    privileges::check(access, &missing).await?;
    access.doubts.save().await?;
    let mut reader = access.reader_at(schema.at).await?;
    Box::pin(definitions::create_all(access, &mut reader, &schema, &missing)).await?;
    reader.close().await;
    Ok(())
}
