//! Brings a table copy up to date. A second stream reads the changes since the copy's snapshot, and
//! a second sink applies them.
//!
//! That sink has its own checkpoint, so each change takes effect exactly once, even across a crash.

use std::pin::pin;
use std::time::Duration;

use binlog_catalog::names::QualifiedName;
use binlog_catalog::{Event, Start};
use binlog_filter::Routes;
use binlog_proto::store::{Selection, TablePattern, TableSelection};
use binlog_pump_client::{EventBatch, EventFilter, EventStream, Member, StreamOptions};
use binlog_sink::{Checkpoint, Sink, SinkOptions, TemporaryCheckpoint};
use binlog_sql_client::Session;
use binlog_types::{CommitTs, Doubt};
use binlog_upstream::Failure;
use tokio::time::{Instant, timeout};

use super::access::Access;

const MEMORY_BUDGET: usize = 16 << 20;
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);
/// How often a silent stream checks whether one of its pumps has left.
const MEMBERS_INTERVAL: Duration = Duration::from_secs(1);

/// Which changes go where.
pub(super) struct CatchUpPlan {
    /// Names the checkpoint.
    pub(super) id: CommitTs,
    /// The table in the source.
    pub(super) table: QualifiedName,
    /// The table in the destination that has the rows of `snapshot`.
    pub(super) target: QualifiedName,
    pub(super) snapshot: CommitTs,
}

pub(super) struct CatchUp<'a> {
    access: &'a Access,
    table: QualifiedName,
    /// Redirects the table's changes to the copy.
    route: Routes,
    checkpoint: TemporaryCheckpoint,
    saved_at: Instant,
    /// Opened for the first change, because many copies get none.
    sink: Option<Sink>,
    feed: Option<Feed>,
    /// All changes up to here are applied.
    position: CommitTs,
}

/// Stays open between the rounds, so that the round in the pause need not connect or read a schema.
struct Feed {
    stream: EventStream,
    members: Vec<Member>,
    /// What has been read, but is not applied yet.
    batch: EventBatch,
}

fn checkpoint_of(schema: &str, id: CommitTs) -> TemporaryCheckpoint {
    TemporaryCheckpoint { schema: schema.to_owned(), name: format!("catch_up_{id}") }
}

/// Drops the checkpoint of the catch-up `id`.
pub(super) async fn forget(
    session: &mut Session,
    own_schema: &str,
    id: CommitTs,
) -> Result<(), Failure> {
    Ok(checkpoint_of(own_schema, id).remove(session).await?)
}

impl<'a> CatchUp<'a> {
    pub(super) fn new(access: &'a Access, plan: CatchUpPlan) -> Result<Self, Failure> {
        Ok(CatchUp {
            access,
            route: Routes::new(vec![(plan.table.clone(), plan.target)])?,
            table: plan.table,
            checkpoint: checkpoint_of(&access.context.settings.sink.checkpoint_schema, plan.id),
            saved_at: Instant::now(),
            sink: None,
            feed: None,
            position: plan.snapshot,
        })
    }

    /// Continues from the checkpoint of an earlier attempt, if there is one.
    pub(super) async fn resume(&mut self) -> Result<(), Failure> {
        let mut session = self.access.session().await?;
        let exists = self.checkpoint.exists(&mut session).await?;
        session.close().await;
        if exists && let Some(saved) = self.sink().await?.checkpoint().await? {
            self.position = saved.commit_ts;
        }
        Ok(())
    }

    pub(super) fn position(&self) -> CommitTs {
        self.position
    }

    async fn sink(&mut self) -> Result<&mut Sink, Failure> {
        let sink = match self.sink.take() {
            Some(sink) => sink,
            None => {
                let destination = &self.access.destination;
                let options = SinkOptions {
                    expects_repairs: false,
                    quarantines_tables: false,
                    ..self.access.sink_options()
                };
                let options = self.checkpoint.options(destination, options);
                Sink::open(destination, options).await?
            }
        };
        Ok(self.sink.insert(sink))
    }

    /// Applies exactly the changes up to `through`. The replication must have reached `through`:
    /// only then are all pumps known that have binlogs up to there. Not cancel safe. After an
    /// error, resume with a new `CatchUp`.
    pub(super) async fn advance(&mut self, through: CommitTs) -> Result<(), Failure> {
        if through <= self.position {
            return Ok(());
        }
        let members = self.access.context.replication.members();
        // A stream that has read ahead may have passed the first binlogs of a new pump.
        let feed = self.feed.take().filter(|feed| feed.members == members);
        let mut feed = feed.unwrap_or_else(|| Feed {
            stream: self.stream(members.clone()),
            members,
            batch: EventBatch::default(),
        });
        feed.stream.status().request_advance(through);
        self.apply(&mut feed.batch, through).await?;
        while self.position < through {
            if !feed.batch.events.is_empty() {
                // The events come in order, and the next one is later.
                self.position = through;
                break;
            }
            feed.read(self.access).await?;
            self.apply(&mut feed.batch, through).await?;
        }
        self.feed = Some(feed);
        Ok(())
    }

    /// Takes the events up to `through` out of `batch`, and applies them.
    async fn apply(&mut self, batch: &mut EventBatch, through: CommitTs) -> Result<(), Failure> {
        let concerns_us = |doubt: &&Doubt| self.table.is_affected_by(doubt);
        if let Some(doubt) = batch.remarks.doubts.iter().find(concerns_us) {
            return Err(Failure::Outdated(doubt.reason.clone()));
        }
        let due = batch.events.iter().take_while(|event| event.commit_ts() <= through).count();
        let mut events: Vec<Event> = batch.events.drain(..due).collect();
        if events.iter().any(|event| matches!(event, Event::Ddl(_))) {
            return Err(Failure::changed_by_ddl());
        }
        if !events.is_empty() {
            self.route.apply(&mut events)?;
            let sink = self.sink().await?;
            sink.apply(events).await?;
            sink.doubts().save().await?;
        }
        self.position = batch.complete_through.clamp(self.position, through);
        if let Some(sink) = &mut self.sink
            && self.saved_at.elapsed() >= CHECKPOINT_INTERVAL
        {
            let checkpoint = Checkpoint { commit_ts: self.position, ..Checkpoint::default() };
            sink.save_checkpoint(checkpoint).await?;
            self.saved_at = Instant::now();
        }
        Ok(())
    }

    /// Opens a stream of the table's row changes and DDLs.
    fn stream(&self, members: Vec<Member>) -> EventStream {
        let table = TablePattern {
            database: exact_pattern(&self.table.database),
            table: exact_pattern(&self.table.table),
        };
        let tables = Some(TableSelection { do_tables: vec![table], ..TableSelection::default() });

        let options = StreamOptions {
            after: self.position,
            selection: Some(Selection { tables, ..Selection::default() }),
            needed_tables: Some(self.table.lists()),
            memory_budget: MEMORY_BUDGET,
            ..self.access.context.replication.stream_options()
        };
        let filter = only_table(&self.table);
        EventStream::open_with(options, members, Start::At(self.position), filter)
    }

    /// The suspect flags for the copy.
    pub(super) fn doubts(&self) -> Vec<Doubt> {
        self.sink.as_ref().map(|sink| sink.doubts().list()).unwrap_or_default()
    }

    pub(super) async fn close(self) {
        if let Some(sink) = self.sink {
            // All rows are already durable, so an error does no harm.
            let _ = sink.close().await;
        }
    }
}

fn exact_pattern(name: &str) -> String {
    format!("~^{}$", regex::escape(name))
}

/// Passes only the rows and the DDLs of one table.
fn only_table(table: &QualifiedName) -> EventFilter {
    let for_events = table.folded();
    let for_rows = table.folded();
    EventFilter::new(move |event| concerns(&event, &for_events).then_some(event)).with_table_filter(
        move |database, table| QualifiedName::new(database, table).folded() == for_rows,
    )
}

fn concerns(event: &Event, folded_name: &QualifiedName) -> bool {
    match event {
        // The table filter has removed all other rows.
        Event::Transaction(transaction) => !transaction.changes.is_empty(),
        Event::Ddl(ddl) => {
            let mut tables = ddl.changes.iter().flat_map(|change| change.tables());
            tables.any(|table| QualifiedName::of(table).folded() == *folded_name)
        }
    }
}

impl Feed {
    async fn read(&mut self, access: &Access) -> Result<(), Failure> {
        // Release the memory of the last batch, for which the stream may be waiting.
        self.batch = EventBatch::default();
        // Keep one call: a new one would begin the fetch of the schema again, and might never end.
        let mut next = pin!(self.stream.next());
        loop {
            let error = match timeout(MEMBERS_INTERVAL, &mut next).await {
                Ok(Ok(batch)) => {
                    self.batch = batch;
                    return Ok(());
                }
                Ok(Err(error)) => Some(error),
                Err(_) => None,
            };
            // The table may have moved to a new pump.
            if error.as_ref().is_some_and(binlog_pump_client::Error::is_lack_of_records)
                && let Some(Err(why)) = access.context.replication.discover_pumps().await
            {
                return Err(Failure::Transient(why));
            }
            if access.context.replication.members() != self.members {
                return Err(Failure::Transient("the pumps have changed".to_owned()));
            }
            if let Some(error) = error {
                return Err(Failure::Outdated(error.to_string()));
            }
        }
    }
}
