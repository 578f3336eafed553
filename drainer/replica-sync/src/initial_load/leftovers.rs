//! Classifies and removes what an initial load has written at a snapshot that it is abandoning.

use std::collections::BTreeMap;

use binlog_catalog::names::QualifiedName;
use binlog_snapshot::Fill;
use binlog_sql_client::Session;
use binlog_upstream::Failure;

use crate::access::Access;
use crate::journal::Journal;
use crate::journal::first::{Claim, Content, Finished, FirstCopy};

/// What the progress table says.
struct Written {
    rows_by_part: BTreeMap<i64, u64>,
    /// By the name in the destination.
    finished: BTreeMap<QualifiedName, Finished>,
}

impl Written {
    async fn read(session: &mut Session, schema: &str, copy: &FirstCopy) -> Result<Self, Failure> {
        let as_of = copy.snapshot;
        let mut finished = BTreeMap::new();
        for table in Fill::finished_tables(session, schema, as_of).await? {
            let state =
                Finished { as_of, rows: table.rows, warning: table.warning, catch_up: None };
            finished.insert(QualifiedName::new(&table.database, &table.table), state);
        }
        Ok(Written { rows_by_part: Fill::written_rows(session, schema, as_of).await?, finished })
    }

    /// Decides what becomes of a table that has `found` rows. `None`: the table is gone.
    fn judge(&self, claim: &Claim, found: Option<u64>) -> Result<Content, Failure> {
        let written = match &claim.content {
            Content::Filling { parts } => {
                parts.iter().filter_map(|part| self.rows_by_part.get(part)).sum()
            }
            Content::Finished(Finished { catch_up: None, rows, .. }) => *rows,
            Content::NoRows => 0,
            other => return Ok(other.clone()),
        };
        if let Some(found) = found.filter(|found| *found > written) {
            return Err(Failure::Permanent(format!(
                "{} has rows that the initial load has not written ({found} instead of {written}), \
                 and starting over might delete them. Move them away, or empty the table",
                claim.target
            )));
        }
        let finished = claim.finished().or_else(|| self.finished.get(&claim.target));
        let whole = finished.filter(|finished| Some(finished.rows) == found);
        Ok(whole.cloned().map_or(Content::Obsolete, Content::Finished))
    }
}

/// Ends the fill of `copy`: each of its tables is finished or obsolete afterwards. Changes nothing
/// if one has more rows than the copy has written.
pub(super) async fn take_stock(
    access: &Access,
    journal: &Journal,
    copy: &mut FirstCopy,
) -> Result<(), Failure> {
    access
        .context
        .replication
        .set_startup_wait("the initial load: counting the rows already written".to_owned());
    let own_schema = &access.context.settings.sink.checkpoint_schema;
    let mut session = access.session().await?;
    // Count before reading the progress, so that a late commit of a killed run is not foreign.
    let mut counts = Vec::new();
    for claim in &copy.claims {
        counts.push(match claim.content {
            Content::Definition | Content::Obsolete => None,
            _ => count(&mut session, &claim.target).await?,
        });
    }
    let written = Written::read(&mut session, own_schema, copy).await?;
    for (claim, found) in copy.claims.iter_mut().zip(counts) {
        claim.content = written.judge(claim, found)?;
    }
    copy.has_tables = false;
    journal.save_first_copy(Some(copy.clone())).await?;
    Fill::forget(&mut session, own_schema, copy.snapshot).await?;
    session.close().await;
    Ok(())
}

/// Counts the rows of a table in the destination. `None`: there is no such table.
pub(super) async fn count(
    session: &mut Session,
    table: &QualifiedName,
) -> Result<Option<u64>, Failure> {
    if !session.has_table(&table.database, &table.table).await? {
        return Ok(None);
    }
    Ok(Some(Fill::count_rows(session, &table.database, &table.table).await?))
}

/// Drops or empties the objects whose content `is_unwanted`, and all objects of format 1.
pub(super) async fn remove(
    access: &Access,
    journal: &Journal,
    copy: &mut FirstCopy,
    is_unwanted: fn(&Content) -> bool,
) -> Result<(), Failure> {
    let unwanted = Vec::from_iter(copy.claims.extract_if(.., |claim| is_unwanted(&claim.content)));
    if unwanted.is_empty() && copy.undo.is_empty() {
        return Ok(());
    }
    let mut session = access.session().await?;
    for sql in std::mem::take(&mut copy.undo) {
        session.execute_ddl(None, &sql, true).await?;
    }
    for Claim { target, undo, .. } in unwanted {
        if session.has_table(&target.database, &target.table).await? {
            session.execute_ddl(None, &undo, true).await?;
        }
    }
    session.close().await;
    journal.save_first_copy(Some(copy.clone())).await
}
