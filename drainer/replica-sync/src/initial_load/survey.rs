//! Determines which objects of a snapshot already exist downstream. Read-only.

use std::collections::BTreeSet;

use binlog_catalog::names::QualifiedName;
use binlog_catalog::{TableKind, TableRef};
use binlog_sink::existing_table_doubt;
use binlog_snapshot::{Fill, TablePair};
use binlog_sql_client::Session;
use binlog_upstream::{Failure, Schema, stores_rows};

use crate::access::Access;
use crate::journal::first::{Claim, Content, FirstCopy};

/// What an initial load has to do.
#[derive(Default)]
pub(super) struct CopyPlan<'a> {
    /// The objects that it must create.
    pub(super) missing: Vec<&'a TableRef>,
    pub(super) claims: Vec<Claim>,
}

impl<'a> CopyPlan<'a> {
    /// Leaves out the tables that are `kept`. Fails if another one to be filled already has rows.
    pub(super) async fn read(
        access: &Access,
        schema: &'a Schema,
        kept: &[Claim],
    ) -> Result<Self, Failure> {
        let kept = BTreeSet::from_iter(kept.iter().map(|claim| &claim.table));
        let mut session = access.session().await?;
        let mut survey = CopyPlan::default();
        let mut filled = Vec::new();
        for object in schema.objects.values() {
            let table = QualifiedName::of(object);
            if kept.contains(&table) {
                continue;
            }
            let target = QualifiedName::of(&access.context.settings.routes.pair(object)?.target);
            let verb = if !session.has_table(&target.database, &target.table).await? {
                survey.missing.push(object);
                drop_verb(&session, object.table.kind)
            } else if gets_rows(access, object) {
                if session.has_rows(&target.database, &target.table).await? {
                    filled.push(target.to_string());
                }
                if session.is_sqlite() { "DELETE FROM" } else { "TRUNCATE TABLE" }
            } else {
                continue;
            };
            let undo =
                format!("{verb} {}", session.quoted_table_name(&target.database, &target.table));
            survey.claims.push(Claim { table, target, undo, content: content_of(access, object) });
        }
        session.close().await;
        if !filled.is_empty() {
            let names = filled.join(", ");
            return Err(Failure::Permanent(format!(
                "these tables already have rows in the downstream: {names}. Empty them or filter \
                 them out, or start without -copy"
            )));
        }
        Ok(survey)
    }
}

/// Flags those of `tables` that the user has created, if they could change rows without an error.
pub(super) async fn check_existing_tables(
    access: &Access,
    tables: &[TablePair],
    copy: &FirstCopy,
) -> Result<(), Failure> {
    let existing = copy.claims.iter().filter(|claim| !claim.undo.starts_with("DROP "));
    let existing = BTreeSet::from_iter(existing.map(|claim| &claim.table));
    if existing.is_empty() {
        return Ok(());
    }
    let compares_bytes = access.sink_options().source_compares_bytes;
    let mut session = access.session().await?;
    for table in tables.iter().filter(|pair| existing.contains(&QualifiedName::of(&pair.source))) {
        let doubt =
            existing_table_doubt(&mut session, &table.target, copy.snapshot, compares_bytes);
        doubt.await?.into_iter().for_each(|doubt| access.doubts.add(doubt));
    }
    session.close().await;
    Ok(())
}

fn drop_verb(session: &Session, kind: TableKind) -> &'static str {
    match kind {
        TableKind::View => "DROP VIEW IF EXISTS",
        TableKind::Sequence if session.has_sequences() => "DROP SEQUENCE IF EXISTS",
        TableKind::Table | TableKind::Sequence => "DROP TABLE IF EXISTS",
    }
}

fn content_of(access: &Access, object: &TableRef) -> Content {
    if gets_rows(access, object) {
        Content::Filling { parts: Fill::parts_of(object) }
    } else if stores_rows(&object) {
        Content::NoRows
    } else {
        Content::Definition
    }
}

/// Whether the initial load writes rows into this object.
pub(super) fn gets_rows(access: &Access, object: &TableRef) -> bool {
    let rules = &access.context.settings.event_rules;
    stores_rows(&object) && !rules.keeps_rows_out_of(&object.schema, &object.table.name)
}

/// Checks that an interrupted copy still has its tables, and that the same ones are to get rows.
pub(super) async fn expect_unchanged(
    access: &Access,
    schema: &Schema,
    copy: &FirstCopy,
) -> Result<(), Failure> {
    let is_filled =
        |claim: &&Claim| matches!(claim.content, Content::Filling { .. } | Content::Finished(_));
    let filled =
        BTreeSet::from_iter(copy.claims.iter().filter(is_filled).map(|claim| &claim.table));
    // Format 1 has no claims, and fills all tables.
    let fills_all = !copy.undo.is_empty();
    let mut session = access.session().await?;
    for table in schema.tables() {
        let name = QualifiedName::of(table);
        if gets_rows(access, table) != (fills_all || filled.contains(&name)) {
            return Err(Failure::Outdated(format!("the event rules for {name} have changed")));
        }
        let target = access.context.settings.routes.target(&name);
        if !session.has_table(&target.database, &target.table).await? {
            return Err(Failure::Outdated(format!("the downstream no longer has {target}")));
        }
    }
    for claim @ Claim { target, .. } in &copy.claims {
        if claim.finished().is_some_and(|finished| finished.rows > 0)
            && !session.has_rows(&target.database, &target.table).await?
        {
            return Err(Failure::Outdated(format!("{target} has been emptied in the downstream")));
        }
    }
    session.close().await;
    Ok(())
}
