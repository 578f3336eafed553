//! Our own services: `Store`, `Tables` and `Selections` of `store.v1`.

use std::time::Duration;

use binlog_catalog::CapturedTables;

use binlog_proto::store as wire;
use binlog_proto::store::store_server::Store as Service;
use binlog_storage::internals::Feature;
use binlog_types::{CommitTs, Range, SchemaVersion};
use futures::stream::TryStreamExt as _;
use tonic::{Code, Request, Response, Status};

use super::pump::Responses;
use super::scan::ScanStream;
use super::{reader, schema, status};
use crate::context::SharedContext;
use crate::membership::known_pumps;
use crate::settings::checked::Settings;

const PROTOCOL_VERSION: u32 = 1;
const FEATURES: [&str; 4] = ["scan", "schema", "selection", "tables"];
/// The time limit of the search for duplicates, after which it returns a conservative answer. This
/// is half of the clients' timeout.
const DUPLICATES_LIMIT: Duration = Duration::from_secs(300);
/// The maximum number of unresolved prewrites that `Stats` lists.
const MAX_LISTED_UNRESOLVED: usize = 1000;

/// Serves one pump's store. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct StoreService {
    pub(super) context: SharedContext,
}

impl StoreService {
    pub(crate) fn new(context: SharedContext) -> Self {
        StoreService { context }
    }

    /// Refuses a request for another cluster. Accepts 0, which clients send until they know their
    /// cluster.
    pub(super) fn check_cluster(&self, requested: u64) -> Result<(), Status> {
        if requested == 0 || requested == self.context.cluster.0 {
            Ok(())
        } else {
            Err(status::wrong_cluster(requested, self.context.cluster, Code::FailedPrecondition))
        }
    }

    /// Refuses a scan that needs tables which the pump has not captured.
    fn check_tables(&self, request: &Request<wire::ScanRequest>) -> Result<(), Status> {
        let captured = &self.context.captured_tables;
        if captured.is_everything() {
            return Ok(());
        }
        let scan = request.get_ref();
        match request.metadata().get(CapturedTables::CHECKED) {
            Some(incarnation) if *incarnation == self.context.store.incarnation().to_string() => {
                Ok(())
            }
            Some(_) => {
                Err(Status::unavailable("the pump has restarted, and may capture other tables"))
            }
            None => {
                let wanted = table_filter(
                    scan.selection.as_ref().and_then(|selection| selection.tables.clone()),
                )?;
                let through = if scan.follow { CommitTs::MAX } else { CommitTs::new(scan.through) };
                let checked = captured
                    .check(wanted.lists(), Range { after: CommitTs::new(scan.after), through });
                checked.map_err(|why| {
                    Status::failed_precondition(format!(
                        "the pump {why}. A drainer must be as new as the pump"
                    ))
                })
            }
        }
    }

    fn check_embedded(&self) -> Result<(), Status> {
        if self.context.is_embedded {
            Ok(())
        } else {
            Err(Status::failed_precondition(
                "only pumps without PD accept this call; in this cluster, timestamps and schema \
                 come from PD and TiKV",
            ))
        }
    }
}

/// The configured limits that a client needs to interpret the store's metrics.
fn limits(settings: &Settings) -> Vec<(String, u64)> {
    let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let limits = [
        ("retention_ms", Some(millis(settings.retention))),
        ("retention_limit_ms", settings.retention_limit.map(millis)),
        ("min_free_bytes", Some(settings.min_free_bytes)),
    ];
    limits.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
}

#[tonic::async_trait]
impl Service for StoreService {
    async fn hello(
        &self,
        request: Request<wire::HelloRequest>,
    ) -> Result<Response<wire::HelloResponse>, Status> {
        self.check_cluster(request.get_ref().cluster_id)?;
        if request.metadata().contains_key(known_pumps::NEW_PUMP_KEY) {
            known_pumps::record_now(&self.context).await;
        }
        let store = &self.context.store;
        let mut features = Vec::from(FEATURES.map(str::to_owned));
        if !self.context.captured_tables.is_everything()
            || store.has_feature(Feature::SharedCluster)
        {
            features.push(CapturedTables::FEATURE.to_owned());
            features.push(CapturedTables::EXCEPT_FEATURE.to_owned());
        }
        Ok(Response::new(wire::HelloResponse {
            cluster_id: self.context.cluster.0,
            node_id: self.context.node.id().to_string(),
            store_uuid: store.uuid().0.to_vec().into(),
            incarnation: store.incarnation(),
            protocol: PROTOCOL_VERSION,
            features,
            watermark: store.watermark().raw(),
            safe_point: self.context.history.safe_point().raw(),
            state: self.context.node.state().to_string(),
            registration_ts: self.context.registration_ts().raw(),
            captured_after: store.captured_after().map(|after| after.raw()),
        }))
    }

    type ScanStream = Responses<wire::ScanResponse>;

    async fn scan(
        &self,
        request: Request<wire::ScanRequest>,
    ) -> Result<Response<Self::ScanStream>, Status> {
        self.check_tables(&request)?;
        let request = request.into_inner();
        self.check_cluster(request.cluster_id)?;
        let own_uuid = self.context.store.uuid();
        if !request.store_uuid.is_empty() && request.store_uuid != own_uuid.0[..] {
            return Err(status::wrong_store(&request.store_uuid, own_uuid));
        }
        let scan = ScanStream::new(self.context.clone(), &request)?;
        Ok(Response::new(Box::pin(scan.into_responses())))
    }

    async fn duplicates(
        &self,
        request: Request<wire::DuplicatesRequest>,
    ) -> Result<Response<wire::DuplicatesResponse>, Status> {
        let request = request.into_inner();
        self.check_cluster(request.cluster_id)?;
        let context = self.context.clone();
        let range = request.range.unwrap_or_default().into();
        // If the client disconnects, this future is dropped, but the blocking thread would keep
        // running.
        let stop = self.context.stop.child_token();
        let _stop_guard = stop.clone().drop_guard();
        let ranges = reader::run_blocking(move || {
            let start = context.clock.monotonic();
            let is_stopped =
                || stop.is_cancelled() || context.elapsed_since(start) > DUPLICATES_LIMIT;
            context.history.snapshot().possible_duplicates(range, &is_stopped)
        })
        .await
        .map_err(|e| e.into_status())?;
        let ranges = ranges.into_iter().map(Into::into).collect();
        Ok(Response::new(wire::DuplicatesResponse { ranges }))
    }

    type SchemaStream = Responses<wire::SchemaResponse>;

    async fn schema(
        &self,
        request: Request<wire::SchemaRequest>,
    ) -> Result<Response<Self::SchemaStream>, Status> {
        let request = request.into_inner();
        self.check_cluster(request.cluster_id)?;
        let responses = schema::read(&self.context, &request, None).await?;
        Ok(Response::new(Box::pin(
            responses.map_ok(|response| response.schema.unwrap_or_default()),
        )))
    }

    async fn stats(
        &self,
        request: Request<wire::StatsRequest>,
    ) -> Result<Response<wire::StatsResponse>, Status> {
        self.check_cluster(request.into_inner().cluster_id)?;
        let history = self.context.history.clone();
        let mut pump_numbers = limits(&self.context.settings);
        if let Some(commit_ts) = *self.context.last_undecodable.lock() {
            pump_numbers.push(("last_undecodable_ts".to_owned(), commit_ts.raw()));
        }
        let response = reader::run_blocking(move || {
            let store = history.store();
            let snapshot = history.snapshot();
            let unresolved = store.unresolved(MAX_LISTED_UNRESOLVED);
            let mut pending_start_ts: Vec<u64> =
                unresolved.iter().map(|p| p.start_ts.raw()).collect();
            pending_start_ts.sort_unstable();
            wire::StatsResponse {
                watermark: store.watermark().raw(),
                safe_point: snapshot.safe_point().raw(),
                pending: store.unresolved_count() as u64,
                oldest_pending_ts: pending_start_ts.first().copied().unwrap_or(0),
                pending_start_ts,
                gaps: snapshot.gaps().iter().map(wire::GapInfo::from).collect(),
                schema_version: store.schema_version().0,
                max_commit_ts: store.max_commit_ts().raw(),
                poisoned: store.poison_reason().unwrap_or_default(),
                numbers: store.metrics().into_iter().chain(pump_numbers).collect(),
            }
        })
        .await
        .map_err(|e| e.into_status())?;
        Ok(Response::new(response))
    }

    async fn put_schema(
        &self,
        request: Request<wire::PutSchemaRequest>,
    ) -> Result<Response<wire::PutSchemaResponse>, Status> {
        let request = request.into_inner();
        self.check_cluster(request.cluster_id)?;
        self.check_embedded()?;
        let entries = request
            .objects
            .iter()
            .map(schema::encode_entry)
            .collect::<Result<Vec<_>, _>>()
            .map_err(Status::invalid_argument)?;
        let store = self.context.store.clone();
        let complete = SchemaVersion(request.complete_version);
        reader::run_blocking(move || store.put_schema(entries, complete))
            .await
            .map_err(|e| e.into_status())?
            .map_err(|e| status::from_store_error(&e))?;
        self.context.schema.notify_readers(&self.context.store);
        Ok(Response::new(wire::PutSchemaResponse {}))
    }

    async fn tso(
        &self,
        request: Request<wire::TsoRequest>,
    ) -> Result<Response<wire::TsoResponse>, Status> {
        let request = request.into_inner();
        self.check_cluster(request.cluster_id)?;
        self.check_embedded()?;
        let Some(oracle) = self.context.time.embedded() else {
            return Err(Status::failed_precondition(
                "this pump is not the cluster's oracle; ask the pump that is",
            ));
        };
        let count = request.count.max(1);
        match oracle.allocate(count).await {
            Ok(last_ts) => Ok(Response::new(wire::TsoResponse { last: last_ts.raw(), count })),
            Err(error @ crate::membership::oracle::OracleError::TooMany(_)) => {
                Err(Status::invalid_argument(error.to_string()))
            }
            Err(error) => Err(Status::unavailable(error.to_string())),
        }
    }
}

#[tonic::async_trait]
impl wire::tables_server::Tables for StoreService {
    async fn captured(
        &self,
        request: Request<wire::CapturedRequest>,
    ) -> Result<Response<wire::CapturedResponse>, Status> {
        self.check_cluster(request.into_inner().cluster_id)?;
        // Only readers from earlier releases call this. Rejecting their scans would not be enough:
        // they would continue with the other pumps, and some of their commands do not check which
        // tables those pumps capture.
        if self.context.store.has_feature(Feature::SharedCluster) {
            return Err(Status::failed_precondition(
                "the pump shares the cluster's tables with other pumps, and this reader cannot \
                 join their transactions: use a reader that is as new as the pump",
            ));
        }
        Ok(Response::new(self.context.captured_tables.clone().into()))
    }

    type SelectedSchemaStream = Responses<wire::SelectedSchemaResponse>;

    async fn selected_schema(
        &self,
        request: Request<wire::SelectedSchemaRequest>,
    ) -> Result<Response<Self::SelectedSchemaStream>, Status> {
        let wire::SelectedSchemaRequest { schema, tables } = request.into_inner();
        let request = schema.unwrap_or_default();
        self.check_cluster(request.cluster_id)?;
        Ok(Response::new(schema::read(&self.context, &request, Some(table_filter(tables)?)).await?))
    }
}

#[tonic::async_trait]
impl wire::selections_server::Selections for StoreService {
    async fn periods(
        &self,
        request: Request<wire::CapturedRequest>,
    ) -> Result<Response<wire::PeriodsResponse>, Status> {
        self.check_cluster(request.into_inner().cluster_id)?;
        Ok(Response::new(self.context.captured_tables.clone().into()))
    }
}

fn table_filter(
    tables: Option<wire::TableSelection>,
) -> Result<binlog_catalog::TableFilter, Status> {
    let selection =
        binlog_index::Selection::from_wire(&wire::Selection { tables, ..Default::default() });
    Ok(selection.map_err(Status::invalid_argument)?.tables)
}
