//! Applies a DDL from the relay log or from Kafka exactly once. Such a message has only the DDL's
//! text, and no table definitions.

use std::sync::Arc;

use binlog_catalog::ddl::{Name, Statement, StatementEffect};
use binlog_catalog::sql::tokens;
use binlog_catalog::{Ddl, Event, SchemaChange, Table, TableRef};
use binlog_sql_client::names::backtick;
use binlog_types::{CommitTs, SchemaVersion, TableId};

use super::TableMapper;
use super::error::MapperError as Error;
use crate::{Checkpoint, Sink};

impl TableMapper {
    /// Applies a DDL, and saves a checkpoint before and after it. All earlier events must be
    /// durable.
    ///
    /// `unsure` means that an earlier run may have applied the DDL. Thanks to the checkpoints, that
    /// holds only for the first DDL after a crash.
    pub async fn apply_ddl(
        &mut self,
        sink: &mut Sink,
        ddl: Ddl,
        unsure: bool,
    ) -> Result<(), Error> {
        let position: CommitTs = ddl.commit_ts.ts().prev().into();
        let sink_error = |source| Error::Sink { position, source };
        // The text does not tell the schema version. With 0, a drainer looks it up by the
        // commit_ts.
        let checkpoint = |commit_ts| Checkpoint {
            commit_ts,
            schema_version: SchemaVersion(0),
            consistent: false,
        };
        let saved = sink.checkpoint().await.map_err(sink_error)?;
        let may_have_begun = unsure && saved.is_some_and(|saved| saved.commit_ts == position);
        sink.save_checkpoint(checkpoint(position)).await.map_err(sink_error)?;
        let query = format!("use {}; {}", backtick(&ddl.schema), ddl.query);
        let ddl = if ddl.schema.is_empty() { ddl } else { Ddl { query, ..ddl } };
        let commit_ts = ddl.commit_ts;
        let statement = Statement::parse(&ddl.query);
        let changes = match &mut self.ddl_log {
            Some(log) => Some(log.add(&mut self.session, &ddl).await?),
            None => several_renames(&statement),
        };
        match changes {
            Some(changes) => {
                self.forget_tables();
                sink.apply(vec![Event::Ddl(Ddl { changes, ..ddl })]).await.map_err(sink_error)?;
            }
            None if may_have_begun && exchanges_partition(&statement) => {
                let why = "a crash has interrupted it, and a second run would undo it; run it \
                           yourself if it has not taken effect";
                return Err(Error::DdlFailed {
                    commit_ts,
                    statement: ddl.query,
                    why: why.to_owned(),
                });
            }
            None => {
                let result = self.run_ddl(&ddl, unsure).await;
                if result.is_err() && !unsure && !exchanges_partition(&statement) {
                    // Record a clean stop. After a crash, the next run could take the same error to
                    // mean that the DDL has already run.
                    let _ = sink
                        .save_checkpoint(Checkpoint { consistent: true, ..checkpoint(position) })
                        .await;
                }
                result?;
            }
        }
        sink.reread_tables();
        sink.save_checkpoint(checkpoint(commit_ts)).await.map_err(sink_error)
    }

    /// Runs a DDL that removes a unique constraint from `table`, ahead of the upstream DDL. All
    /// earlier events must be durable.
    ///
    /// In a SQLite file, only the key that identifies rows is unique. The table becomes keyless,
    /// because the upstream may be dropping its other keys, too. [`TableMapper::describe`] shows
    /// the key again after each DDL and each restart. The caller then repeats this call.
    pub async fn relax_key(
        &mut self,
        sink: &mut Sink,
        table: &TableRef,
        ddl: Ddl,
    ) -> Result<(), Error> {
        if self.session.is_sqlite() {
            let before = self.describe(table, ddl.commit_ts).await?;
            let mut keyless = Table::clone(&before.table);
            for index in &mut keyless.indexes {
                index.primary = false;
                index.unique = false;
            }
            let after = TableRef { table: Arc::new(keyless), ..before.clone() };
            self.destination_tables
                .insert((table.schema.to_string(), table.table.name.clone()), after.clone());
            self.mappings.clear();
            let position = ddl.commit_ts.ts().prev().into();
            let changes = vec![SchemaChange::AlterTable { before, after }];
            let altered =
                crate::sqlite::statements::alter_file(&mut self.session, &Ddl { changes, ..ddl })
                    .await;
            altered.map_err(|source| Error::Sink { position, source })?;
        } else {
            self.run_ddl(&ddl, false).await?;
        }
        sink.reread_tables();
        Ok(())
    }
}

fn exchanges_partition(statement: &Statement<'_>) -> bool {
    matches!(statement.effects()[..], [StatementEffect::ChangePartitions(_)])
        && tokens(statement.text).any(|token| token.is_word("exchange"))
}

/// The changes of a RENAME of several tables. Its text must not run twice, because that would swap
/// the names back. The sink renames the tables one by one, and records each step.
fn several_renames(statement: &Statement<'_>) -> Option<Vec<SchemaChange>> {
    let mut changes: Vec<SchemaChange> = Vec::new();
    // The current name of each table. Its position serves as its ID.
    let mut names: Vec<Name> = Vec::new();
    for effect in statement.effects() {
        let StatementEffect::Rename { from, to } = effect else { return None };
        let number = names.iter().position(|name| *name == from).unwrap_or(names.len());
        match names.get_mut(number) {
            Some(name) => name.clone_from(&to),
            None => names.push(to.clone()),
        }
        let table = |(schema, name): Name| {
            let table = Arc::new(Table { id: TableId(number as i64), name, ..Table::default() });
            Some(TableRef { schema: schema?.into(), table })
        };
        changes.push(SchemaChange::RenameTable { before: table(from)?, after: table(to)? });
    }
    (changes.len() > 1).then_some(changes)
}
