//! Creates empty tables, views and sequences downstream. The statements go through a sink, which
//! translates them like any upstream DDL.

use binlog_catalog::ddl::{creation_order, rename_tables};
use binlog_catalog::names::QualifiedName;
use binlog_catalog::{Ddl, Event, SchemaChange, TableKind, TableRef};
use binlog_filter::Routes;
use binlog_sink::{Sink, SinkOptions};
use binlog_snapshot::{
    SnapshotReader, copy_statement, ddl_of, dead_foreign_key_note, make_executable,
    next_auto_increment, with_own_check_names,
};
use binlog_sql_client::Session;
use binlog_sql_client::names::{backtick, mysql_table};
use binlog_types::{CommitTs, Doubt, DoubtCause};
use binlog_upstream::{Failure, Schema};

use super::access::Access;

/// Creates the databases of `schema`, and `objects` as they are at the reader's moment.
pub(super) async fn create_all(
    access: &Access,
    reader: &mut SnapshotReader,
    schema: &Schema,
    objects: &[&TableRef],
) -> Result<(), Failure> {
    let mut creator = ObjectCreator::open(access, schema.at).await?;
    let routes = &access.context.settings.routes;
    for database in &schema.databases {
        // A new TiDB has the empty database `test`, for which few accounts have privileges.
        let ddl = ddl_of(schema.at, vec![SchemaChange::CreateDatabase(database.clone())]);
        match creator.apply(routes, ddl).await {
            Err(Failure::Permanent(why))
                if objects.iter().all(|object| *object.schema != database.name) =>
            {
                tracing::warn!(
                    database = database.name,
                    why,
                    "cannot create a database that gets no tables now"
                );
                creator = ObjectCreator::open(access, schema.at).await?;
            }
            result => result?,
        }
    }
    for object in creation_order(objects) {
        match definition(reader, schema, object).await {
            Err(Failure::Permanent(why)) if object.table.kind == TableKind::View => {
                tracing::warn!(view = %QualifiedName::of(object), why, "left out a view that does not work \
                    in the upstream")
            }
            text => creator.create(reader, routes, object, text?).await?,
        }
    }
    for doubt in creator.refused_views() {
        access.doubts.add(doubt);
    }
    access.doubts.save().await?;
    creator.close().await
}

/// Returns the CREATE statement of an object. In a view, table names get the letter case that they
/// have in `schema`.
pub(super) async fn definition(
    reader: &mut SnapshotReader,
    schema: &Schema,
    object: &TableRef,
) -> Result<String, Failure> {
    let text = reader.create_table_statement(&object.schema, &object.table.name).await?;
    if object.table.kind != TableKind::View {
        return Ok(text);
    }
    Ok(rename_tables(&text, &object.schema, |database, table| {
        let written = QualifiedName::new(database, table);
        let QualifiedName { database, table } =
            schema.objects.get(&written.folded()).map_or(written, QualifiedName::of);
        (database, table)
    }))
}

/// Creates the table `copy` with the source's definition `text`, but without foreign keys.
pub(super) async fn create_copy(
    access: &Access,
    reader: &mut SnapshotReader,
    table: &TableRef,
    text: &str,
    copy: &QualifiedName,
) -> Result<(), Failure> {
    let source = QualifiedName::of(table);
    let text = copy_statement(text, &backtick(&source.table))
        .ok_or_else(|| Failure::Permanent(format!("cannot read this definition: {text}")))?;
    let text = with_own_check_names(&text, &copy.table);
    // Keep the other routes, because a column's default may name a routed sequence.
    let mut routes = access.context.settings.routes.pairs();
    routes.retain(|(from, _)| *from != source.folded());
    routes.push((source, copy.clone()));
    let mut creator = ObjectCreator::open(access, reader.position().unwrap_or_default()).await?;
    creator.session.create_database(&copy.database).await?;
    creator.create(reader, &Routes::new(routes)?, table, text).await?;
    creator.close().await
}

/// Lets AUTO_INCREMENT continue above the ids that the source has used, also for deleted rows.
async fn raise_auto_increment(
    session: &mut Session,
    table: &str,
    create_table: &str,
) -> Result<(), Failure> {
    if !session.is_sqlite()
        && let Some(next) = next_auto_increment(create_table)
    {
        session.execute(&format!("ALTER TABLE {table} AUTO_INCREMENT = {next}")).await?;
    }
    Ok(())
}

/// Creates objects in the destination.
pub(super) struct ObjectCreator {
    sink: Sink,
    pub(super) session: Session,
    at: CommitTs,
}

impl ObjectCreator {
    pub(super) async fn open(access: &Access, at: CommitTs) -> Result<Self, Failure> {
        // An interrupted copy may have created the objects already.
        let options = SinkOptions { repeats_through: at, ..access.sink_options() };
        Ok(ObjectCreator {
            sink: Sink::open(&access.destination, options).await?,
            session: access.session().await?,
            at,
        })
    }

    async fn apply(&mut self, routes: &Routes, ddl: Ddl) -> Result<(), Failure> {
        let mut events = vec![Event::Ddl(ddl)];
        routes.apply(&mut events)?;
        Ok(self.sink.apply(events).await?)
    }

    pub(super) async fn create(
        &mut self,
        reader: &mut SnapshotReader,
        routes: &Routes,
        object: &TableRef,
        mut text: String,
    ) -> Result<(), Failure> {
        for key in make_executable(&mut text) {
            tracing::warn!(
                "{}",
                dead_foreign_key_note(&QualifiedName::of(object).to_string(), &key)
            );
        }
        let ddl = ddl_of(self.at, vec![SchemaChange::CreateTable(object.clone())]);
        self.apply(routes, Ddl { schema: object.schema.to_string(), query: text.clone(), ..ddl })
            .await?;
        let target = routes.target(&QualifiedName::of(object));
        let quoted = mysql_table(&target.database, &target.table);
        match object.table.kind {
            TableKind::Table if !self.session.is_tidb() => {
                raise_auto_increment(&mut self.session, &quoted, &text).await?
            }
            TableKind::Sequence
                if self.session.has_table(&target.database, &target.table).await? =>
            {
                if let Some(next) =
                    reader.next_of_sequence(&object.schema, &object.table.name).await?
                {
                    self.session.fetch_texts(&format!("SELECT SETVAL({quoted}, {next})")).await?;
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// A suspect flag for each view that the destination has refused so far.
    pub(super) fn refused_views(&self) -> Vec<Doubt> {
        let mut doubts = self.sink.doubts().list();
        doubts.retain(|doubt| doubt.cause == DoubtCause::View);
        doubts
    }

    pub(super) async fn close(self) -> Result<(), Failure> {
        self.session.close().await;
        Ok(self.sink.close().await?)
    }
}
