//! Fetches the schema history from all pumps, and merges their responses.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use binlog_catalog::Omitted;
use binlog_proto::store::{ObjectKind, SchemaObject, TableSelection};
use binlog_types::{ClusterId, CommitTs, JobId, SchemaVersion};
use futures::future::BoxFuture;
use futures::stream::{FuturesUnordered, StreamExt as _};
use tokio::time::{Instant, sleep, timeout_at};
use tonic::Status;

use super::unite::{HistoryPart, keep_oldest_snapshot, unite_schemas};
use crate::pump::schema_calls::SchemaAnswer;
use crate::{ConnectOptions, Error, Member, PumpClient, SchemaStart};

/// Once one pump has answered, wait this long for the others. Their histories are compared, but a
/// dead pump must not delay the stream.
const OTHER_PUMPS_TIMEOUT: Duration = Duration::from_millis(300);
/// Replaces [`OTHER_PUMPS_TIMEOUT`] when replicas are asked for the whole history. It is longer,
/// because the oldest replica may be the only one with the start of the history.
const OTHER_REPLICAS_TIMEOUT: Duration = Duration::from_secs(5);

/// A fallback source of the schema history, for clusters that have only Go pumps.
pub trait SchemaSource: std::fmt::Debug + Send + Sync {
    /// As [`SchemaFetcher::versions`].
    fn versions(
        &self,
        after: SchemaVersion,
        needed_version: SchemaVersion,
        start: SchemaStart,
        max_wait: Duration,
    ) -> BoxFuture<'_, Result<HistoryPart, Error>>;

    /// As [`SchemaFetcher::job`].
    fn job(
        &self,
        job: JobId,
        max_wait: Duration,
    ) -> BoxFuture<'_, Result<Option<Vec<SchemaObject>>, Error>>;
}

/// Fetches schema history from the pumps.
#[derive(Debug)]
pub struct SchemaFetcher {
    cluster: ClusterId,
    members: Vec<Member>,
    clients: BTreeMap<String, PumpClient>,
    connect: ConnectOptions,
    start: SchemaStart,
    fallback_source: Option<Arc<dyn SchemaSource>>,
    /// The histories of replicas that are older than the running ones.
    stored_histories: Arc<[HistoryPart]>,
    /// Set when no pump serves the history. From then on, only `fallback_source` is read.
    uses_only_fallback: bool,
    only_tables: Option<TableSelection>,
    /// What the pumps have left out because of `only_tables`.
    pub(crate) omitted: Option<Omitted>,
    /// The commit_ts of the record that needs the answer. A capture that began later lacks the
    /// versions before its start, although it calls its history complete.
    pub(crate) position: CommitTs,
}

/// A request to the pumps.
#[derive(Clone, Copy)]
enum SchemaQuery {
    Versions { after: SchemaVersion, needed_version: SchemaVersion, start: SchemaStart },
    Job(JobId),
}

/// The result of a request to the pumps.
enum Reply {
    FromPumps(HistoryPart),
    /// No pump serves the history, so the caller must read this source.
    UseFallback(Arc<dyn SchemaSource>),
}

impl SchemaFetcher {
    /// Creates a fetcher. It connects to the pumps when it needs them.
    pub fn new(cluster: ClusterId, members: Vec<Member>) -> Self {
        SchemaFetcher {
            cluster,
            members,
            clients: BTreeMap::new(),
            connect: ConnectOptions::default(),
            start: SchemaStart::default(),
            fallback_source: None,
            stored_histories: Arc::default(),
            uses_only_fallback: false,
            only_tables: None,
            omitted: None,
            position: CommitTs::MAX,
        }
    }

    /// Sets how to connect, where the reader starts, and where to read the history if no pump
    /// serves it.
    #[must_use]
    pub fn with_options(
        mut self,
        connect: ConnectOptions,
        start: SchemaStart,
        fallback_source: Option<Arc<dyn SchemaSource>>,
    ) -> Self {
        self.connect = connect;
        self.start = start;
        self.fallback_source = fallback_source;
        self
    }

    /// Adds the histories of stopped replicas to the pumps' responses.
    #[must_use]
    pub fn with_stored_histories(self, stored_histories: Arc<[HistoryPart]>) -> Self {
        SchemaFetcher { stored_histories, ..self }
    }

    /// Lets the pumps leave out the definitions of the tables that are not in `only_tables`.
    #[must_use]
    pub fn with_only_tables(self, only_tables: Option<TableSelection>) -> Self {
        SchemaFetcher { only_tables, ..self }
    }

    /// Changes the pumps to ask.
    pub fn set_members(&mut self, members: Vec<Member>) {
        self.clients.retain(|host, _| members.iter().any(|m| m.host == *host));
        self.members = members;
    }

    /// Fetches the schema objects of versions above `after` (−1: all), and the version up to which
    /// they are complete. Waits up to `max_wait` until the history of some pump reaches
    /// `needed_version`.
    ///
    /// # Errors
    /// [`Error::SchemaNotYet`] if no pump reaches that version in time, [`Error::SchemaConflict`],
    /// and [`Error::NoPumpHasSchema`] if there are only Go pumps and no fallback source.
    pub async fn versions(
        &mut self,
        after: SchemaVersion,
        needed_version: SchemaVersion,
        max_wait: Duration,
    ) -> Result<HistoryPart, Error> {
        let query = SchemaQuery::Versions { after, needed_version, start: self.start };
        match self.ask_or_fall_back(query, max_wait).await? {
            Reply::FromPumps(answer) => Ok(answer),
            Reply::UseFallback(source) => {
                source.versions(after, needed_version, self.start, max_wait).await
            }
        }
    }

    /// Fetches the schema objects of one DDL job. Returns `None` if no pump knows the job within
    /// `max_wait`.
    ///
    /// # Errors
    /// As [`SchemaFetcher::versions`], and a pump's error if none could answer.
    pub async fn job(
        &mut self,
        job: JobId,
        max_wait: Duration,
    ) -> Result<Option<Vec<SchemaObject>>, Error> {
        let is_job =
            |object: &&SchemaObject| object.kind() == ObjectKind::Job && object.id == job.0;
        for (objects, _) in self.stored_histories.iter() {
            let found: Vec<SchemaObject> = objects.iter().filter(is_job).cloned().collect();
            if !found.is_empty() {
                return Ok(Some(found));
            }
        }
        match self.ask_or_fall_back(SchemaQuery::Job(job), max_wait).await {
            Ok(Reply::FromPumps((objects, _))) if objects.is_empty() => Ok(None),
            Ok(Reply::FromPumps((objects, _))) => Ok(Some(objects)),
            Ok(Reply::UseFallback(source)) => source.job(job, max_wait).await,
            Err(Error::SchemaNotYet { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Asks the pumps. If none serves the history, switches to the fallback source for good.
    async fn ask_or_fall_back(
        &mut self,
        query: SchemaQuery,
        max_wait: Duration,
    ) -> Result<Reply, Error> {
        let without_pumps = self.uses_only_fallback || self.members.is_empty();
        if without_pumps && let Some(source) = self.fallback_source.clone() {
            return Ok(Reply::UseFallback(source));
        }
        match (self.ask_pumps(query, max_wait).await, &self.fallback_source) {
            (Err(Error::NoPumpHasSchema { pumps }), Some(source)) => {
                tracing::info!(pumps, "no pump has the schema history: reading it from TiKV");
                self.uses_only_fallback = true;
                Ok(Reply::UseFallback(Arc::clone(source)))
            }
            (answer, _) => answer.map(Reply::FromPumps),
        }
    }

    /// Asks all pumps at once, and unites their answers.
    async fn ask_pumps(
        &mut self,
        query: SchemaQuery,
        max_wait: Duration,
    ) -> Result<HistoryPart, Error> {
        let cluster = self.cluster;
        let wants_whole_history =
            matches!(query, SchemaQuery::Versions { after, .. } if after.0 < 0);
        let mut calls: FuturesUnordered<_> = self
            .members
            .iter()
            .map(|member| {
                let client = self.clients.get(&member.host).cloned();
                let connect = &self.connect;
                let tables = if wants_whole_history { self.only_tables.clone() } else { None };
                async move {
                    (
                        member,
                        ask_pump(cluster, member, client, connect, query, tables, max_wait).await,
                    )
                }
            })
            .collect();
        // There is no real deadline until the first answer, because a large history takes long to
        // send. Each call has its own idle timeout.
        let started = Instant::now();
        let mut deadline = started + Duration::from_secs(24 * 3600);
        let mut omitted_tables = Vec::new();
        let mut omitted_jobs = Vec::new();
        let needs_snapshot =
            wants_whole_history && self.members.iter().all(|member| member.is_replica);
        let wait_for_others =
            if needs_snapshot { OTHER_REPLICAS_TIMEOUT } else { OTHER_PUMPS_TIMEOUT };
        let mut answers: Vec<HistoryPart> = Vec::new();
        let mut too_young = Vec::new();
        let mut first_error: Option<Error> = None;
        let mut clients = Vec::new();
        let mut unreachable_hosts = Vec::new();
        let mut original_pumps = 0;
        while let Ok(Some((member, result))) = timeout_at(deadline, calls.next()).await {
            match result {
                Ok((client, answer))
                    if answer.begins_after >= self.position && self.stored_histories.is_empty() =>
                {
                    clients.push((member.host.clone(), client));
                    too_young.push((answer.objects, answer.complete_version));
                    omitted_tables.extend(answer.omitted_tables);
                    omitted_jobs.extend(answer.omitted_jobs);
                }
                Ok((client, answer)) => {
                    if !answer.objects.is_empty() || matches!(query, SchemaQuery::Versions { .. }) {
                        let transfer_time =
                            if needs_snapshot { started.elapsed() } else { Duration::ZERO };
                        deadline = deadline.min(Instant::now() + wait_for_others + transfer_time);
                    }
                    clients.push((member.host.clone(), client));
                    answers.push((answer.objects, answer.complete_version));
                    omitted_tables.extend(answer.omitted_tables);
                    omitted_jobs.extend(answer.omitted_jobs);
                }
                Err(error) => {
                    if error.is_unimplemented() {
                        original_pumps += 1;
                    } else if !matches!(error, Error::SchemaNotYet { .. }) {
                        tracing::debug!(pump = %member.id, %error, "no schema from this pump");
                        unreachable_hosts.push(member.host.clone());
                    }
                    // Prefer "not yet" to other errors: it comes from a pump that works and will
                    // have the answer later.
                    if first_error.is_none() || matches!(error, Error::SchemaNotYet { .. }) {
                        first_error = Some(error);
                    }
                }
            }
        }
        drop(calls);
        if answers.is_empty() && first_error.is_none() {
            // There is no older pump to wait for.
            answers = too_young;
        }
        self.omitted = wants_whole_history.then(|| Omitted::new(omitted_tables, omitted_jobs));
        self.clients.extend(clients);
        for host in unreachable_hosts {
            self.clients.remove(&host);
        }
        if answers.is_empty() {
            let timeout_error = |member: &Member| Error::Rpc {
                pump: member.id.clone(),
                host: member.host.clone(),
                status: Box::new(Status::deadline_exceeded(
                    "no answer to a request for the schema history",
                )),
            };
            return Err(match first_error.or_else(|| self.members.first().map(timeout_error)) {
                // An unreachable pump may be one of ours, and serve the history later. Wait for it
                // only if there is no other source.
                Some(error)
                    if original_pumps == 0
                        || (original_pumps < self.members.len()
                            && self.fallback_source.is_none())
                        || matches!(error, Error::SchemaNotYet { .. }) =>
                {
                    error
                }
                _ => Error::NoPumpHasSchema {
                    pumps: self
                        .members
                        .iter()
                        .map(|m| m.id.as_str())
                        .collect::<Vec<_>>()
                        .join(", "),
                },
            });
        }
        if let SchemaQuery::Versions { after, .. } = query {
            for (objects, complete) in self.stored_histories.iter() {
                let newer = objects.iter().filter(|object| object.schema_version > after.0);
                answers.push((newer.cloned().collect(), *complete));
            }
        }
        if needs_snapshot {
            keep_oldest_snapshot(&mut answers);
        }
        unite_schemas(answers)
    }
}

async fn ask_pump(
    cluster: ClusterId,
    member: &Member,
    client: Option<PumpClient>,
    connect: &ConnectOptions,
    query: SchemaQuery,
    tables: Option<TableSelection>,
    max_wait: Duration,
) -> Result<(PumpClient, SchemaAnswer), Error> {
    let client = match client {
        Some(client) => client,
        None => PumpClient::connect_with(&member.id, &member.host, cluster, connect).await?,
    };
    let answer = match query {
        SchemaQuery::Versions { after, needed_version, start } => {
            let mut begins_after = CommitTs::ZERO;
            if member.is_replica {
                // Any store will do: the new store of a replica says where it begins.
                client.forget_store();
                begins_after = CommitTs::new(client.hello().await?.captured_after.unwrap_or(0));
            }
            let answer = client.selected_schema(after, needed_version, start, max_wait, tables);
            SchemaAnswer { begins_after, ..answer.await? }
        }
        SchemaQuery::Job(job) => SchemaAnswer {
            objects: client.schema_of_job(job, max_wait).await?,
            ..Default::default()
        },
    };
    Ok((client, answer))
}

/// Waits 200 ms before the next request, because a pump may answer "not yet" at once.
pub(crate) async fn pause_before_retry() {
    sleep(Duration::from_millis(200)).await;
}
