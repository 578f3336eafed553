//! Brings the copy of a table up to date. A second stream reads the changes since the copy's
//! snapshot.

use binlog_catalog::{Event, Start};
use binlog_proto::store::{Selection, TablePattern, TableSelection};
use binlog_pull::{ConnectOptions, EventFilter, EventStream, StreamOptions};
use binlog_sink::{Sink, SinkOptions};
use binlog_types::{CommitTs, Doubt};

use super::access::Access;
use super::journal::TableCopy;
use crate::selection::routes::Routes;
use crate::selection::table_name::Name;
use crate::source::failure::Failure;

const MEMORY_BUDGET: usize = 32 << 20;

pub(super) struct CatchUp<'a> {
    access: &'a Access,
    table: Name,
    /// Redirects the table's changes to the copy.
    route: Routes,
    sink: Sink,
    /// The commit_ts at which the copy equals the source.
    position: CommitTs,
}

impl<'a> CatchUp<'a> {
    pub(super) async fn open(access: &'a Access, copy: &TableCopy) -> Result<Self, Failure> {
        let sink = Sink::open(
            &access.destination,
            SinkOptions { expects_repairs: false, ..access.sink_options() },
        )
        .await?;
        let route = Routes::new(vec![(copy.table.clone(), copy.temporary_name())])?;
        Ok(CatchUp { access, table: copy.table.clone(), route, sink, position: copy.snapshot })
    }

    /// Applies the changes up to `through`. The replication must have reached `through`: only then
    /// are all pumps known that have binlogs up to there.
    pub(super) async fn advance(&mut self, through: CommitTs) -> Result<(), Failure> {
        if through <= self.position {
            return Ok(());
        }
        let mut stream = self.stream(through);
        while self.position < through {
            let mut batch =
                stream.next().await.map_err(|error| Failure::Outdated(error.to_string()))?;
            if let Some(doubt) =
                batch.remarks.doubts.iter().find(|doubt| self.table.is_affected_by(doubt))
            {
                return Err(Failure::Outdated(doubt.reason.clone()));
            }
            if batch.events.iter().any(|event| matches!(event, Event::Ddl(_))) {
                return Err(Failure::changed_by_ddl());
            }
            if !batch.events.is_empty() {
                self.route.apply(&mut batch.events)?;
                Box::pin(self.sink.apply(std::mem::take(&mut batch.events))).await?;
            }
            if batch.is_last {
                self.position = through;
            }
        }
        Ok(())
    }

    /// Opens a stream of the table's row changes and DDLs.
    fn stream(&self, through: CommitTs) -> EventStream {
        let context = &self.access.context;
        let settings = &self.access.context.settings;
        let exact_pattern = |name: &str| format!("~^{}$", regex::escape(name));
        let table = TablePattern {
            database: exact_pattern(&self.table.database),
            table: exact_pattern(&self.table.table),
        };
        let tables = Some(TableSelection { do_tables: vec![table], ..TableSelection::default() });
        let options = StreamOptions {
            connect: ConnectOptions { tls: settings.security.clone(), gzip: settings.gzip },
            schema_source: context.cluster.schema_source.clone(),
            cluster: context.cluster.id,
            after: self.position,
            through: Some(through),
            selection: Some(Selection { tables, ..Selection::default() }),
            needed_tables: Some(settings.event_filter.needed_tables()),
            memory_budget: MEMORY_BUDGET,
            unknown_ddl: settings.unknown_ddl,
            spool_dir: Some(settings.data_dir.clone()),
            ..StreamOptions::default()
        };
        let key = self.table.key();
        let is_ours = move |database: &str, table: &str| Name::new(database, table).key() == key;
        let wants_table = is_ours.clone();
        let is_relevant = move |event: &Event| match event {
            Event::Transaction(transaction) => !transaction.changes.is_empty(),
            Event::Ddl(ddl) => ddl
                .changes
                .iter()
                .flat_map(|change| change.tables())
                .any(|table| is_ours(&table.schema, &table.table.name)),
        };
        let filter = EventFilter::new(move |event| is_relevant(&event).then_some(event))
            .with_table_filter(wants_table);
        EventStream::open_with(
            options,
            context.members.lock().clone(),
            Start::At(self.position),
            filter,
        )
    }

    /// The doubts about the copy.
    pub(super) fn doubts(&self) -> Vec<Doubt> {
        self.sink.doubts().list()
    }

    pub(super) async fn close(self) {
        // All rows are already durable, so an error does no harm.
        let _ = self.sink.close().await;
    }
}
