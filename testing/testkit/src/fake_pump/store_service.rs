//! Our own service of the fake pump.

use std::pin::Pin;
use std::time::Duration;

use binlog_proto::store::error_detail::Kind;
use binlog_proto::store::store_server::Store;
use binlog_proto::store::*;
use binlog_proto::typed_status;
use futures::{Stream, StreamExt as _, stream};
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Response, Status};

use super::{FakePump, PumpState};

type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

impl PumpState {
    /// Checks the cluster id in a request. Clients that do not know it yet send 0.
    fn check_cluster(&self, requested: u64) -> Result<(), Status> {
        if requested == 0 || requested == self.cluster {
            return Ok(());
        }
        let detail = Kind::WrongCluster(WrongCluster { requested, own: self.cluster });
        Err(typed_status(Code::FailedPrecondition, "wrong cluster", detail))
    }

    fn check_scan(&self, request: &ScanRequest) -> Result<(), Status> {
        self.check_cluster(request.cluster_id)?;
        let own = vec![self.uuid; 16];
        if !request.store_uuid.is_empty() && request.store_uuid != own {
            let detail = WrongStore { requested: request.store_uuid.clone(), own: own.into() };
            return Err(typed_status(
                Code::FailedPrecondition,
                "wrong store",
                Kind::WrongStore(detail),
            ));
        }
        if request.after < self.safe_point {
            let detail = Kind::Purged(Purged { safe_point: self.safe_point });
            return Err(typed_status(Code::OutOfRange, "purged", detail));
        }
        Ok(())
    }

    /// The records in `(after, through]`. Each response has only one fragment, so that a test can
    /// break the connection at any of them.
    fn responses(&self, after: u64, through: u64) -> Vec<ScanResponse> {
        let mut responses = Vec::new();
        let records = self
            .records
            .range((after + 1, 0)..)
            .take_while(|((commit_ts, _), _)| *commit_ts <= through);
        let mut records = records.peekable();
        while let Some((&(commit_ts, start_ts), payload)) = records.next() {
            let shared = records.peek().is_some_and(|((next, _), _)| *next == commit_ts);
            let count = payload.len().div_ceil(self.fragment).max(1);
            for sequence in 0..count {
                let from = sequence * self.fragment;
                let last = sequence + 1 == count;
                let fragment = Fragment {
                    commit_ts,
                    start_ts,
                    sequence: sequence as u32,
                    last,
                    payload: payload.slice(from..payload.len().min(from + self.fragment)),
                    ..Fragment::default()
                };
                let complete_through = if last && !shared { commit_ts } else { commit_ts - 1 };
                responses.push(ScanResponse {
                    fragments: vec![fragment],
                    complete_through,
                    ..ScanResponse::default()
                });
            }
        }
        responses
    }

    fn apply_index(&self, request: &ScanRequest, responses: &mut [ScanResponse]) {
        let (Some(index), Some(selection)) = (&self.index, &request.selection) else { return };
        let skipped = index.skipped(selection);
        for response in responses {
            let dropped =
                response.fragments.pop_if(|fragment| skipped.contains(&fragment.commit_ts));
            response.skipped_bytes = dropped.map_or(0, |fragment| fragment.payload.len() as u64);
        }
    }

    fn breaks_before(&mut self, response: &ScanResponse) -> bool {
        let first = response.fragments.first();
        let at = first.map(|fragment| (fragment.commit_ts, fragment.start_ts, fragment.sequence));
        let breaks = at.is_some() && self.break_at == at;
        if breaks {
            self.break_at = None;
        }
        breaks
    }

    fn has(&self, request: &SchemaRequest) -> bool {
        let job = request.need_job == 0
            || self.schema.iter().any(|object| self.is_job(object, request.need_job));
        job && self.complete >= request.need_version
    }

    fn is_job(&self, object: &SchemaObject, id: i64) -> bool {
        object.schema_version <= self.complete
            && object.kind() == ObjectKind::Job
            && object.id == id
    }

    /// The response to `Schema`. Includes versions that the reader may not need, as the protocol
    /// allows.
    fn schema_for(&self, request: &SchemaRequest) -> SchemaResponse {
        let wanted = |object: &&SchemaObject| {
            let new = object.schema_version > request.after_version
                && object.schema_version <= self.complete;
            new || self.is_job(object, request.need_job)
        };
        let mut objects: Vec<SchemaObject> = self.schema.iter().filter(wanted).cloned().collect();
        objects.sort_by_key(|object| (object.schema_version, object.kind, object.id));
        let (steps, objects) =
            objects.into_iter().partition(|object| object.kind() == ObjectKind::EnforcedIndexes);
        SchemaResponse { objects, complete_version: self.complete, steps }
    }
}

/// A running scan.
struct Run {
    pump: FakePump,
    request: ScanRequest,
    incarnation: u64,
    out: mpsc::Sender<Result<ScanResponse, Status>>,
}

/// The scan is over: the reader has left, or an error was sent.
struct Over;

impl Run {
    async fn send(&self, response: Result<ScanResponse, Status>) -> Result<(), Over> {
        self.out.send(response).await.map_err(|_| Over)
    }

    async fn end(&self, status: Status) -> Result<(), Over> {
        self.send(Err(status)).await?;
        Err(Over)
    }

    /// The gap, if the reader has not accepted it.
    fn gap(&self) -> Option<(u64, u64)> {
        let accepted = |gap: &(u64, u64)| {
            self.request.accepted_gaps.iter().any(|g| (g.after, g.through) == *gap)
        };
        self.pump.state.lock().gap.filter(|gap| gap.1 > self.request.after && !accepted(gap))
    }

    async fn run(self, mut watermark: watch::Receiver<u64>) -> Result<(), Over> {
        let mut after = self.request.after;
        loop {
            let reached = *watermark.borrow_and_update();
            let end = if self.request.follow { reached } else { self.request.through.min(reached) };
            let gap = self.gap().filter(|(begin, _)| *begin < end);
            let through = gap.map_or(end, |(begin, _)| begin);
            let mut responses = self.pump.state.lock().responses(after, through);
            self.pump.state.lock().apply_index(&self.request, &mut responses);
            for response in responses {
                let breaks = self.pump.state.lock().breaks_before(&response);
                if breaks {
                    self.end(Status::unavailable("the connection breaks")).await?;
                }
                self.send(Ok(response)).await?;
            }
            if let Some((after, through)) = gap {
                let detail =
                    Kind::Gap(GapInfo { after, through, reason: "lost outcome".to_owned() });
                self.end(typed_status(Code::DataLoss, "missing", detail)).await?;
            }
            after = after.max(through);
            let end = !self.request.follow && after >= self.request.through;
            self.send(Ok(ScanResponse { complete_through: after, end, ..ScanResponse::default() }))
                .await?;
            if end || watermark.changed().await.is_err() {
                return Ok(());
            }
            if self.pump.state.lock().incarnation != self.incarnation {
                self.end(Status::unavailable("going down")).await?;
            }
        }
    }
}

/// Waits until `done` returns true, for up to `millis` milliseconds.
async fn wait(millis: u64, mut done: impl FnMut() -> bool) -> bool {
    for _ in 0..millis.div_ceil(10) {
        if done() {
            return true;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    done()
}

#[tonic::async_trait]
impl Store for FakePump {
    type ScanStream = Answers<ScanResponse>;
    type SchemaStream = Answers<SchemaResponse>;

    async fn hello(
        &self,
        request: Request<HelloRequest>,
    ) -> Result<Response<HelloResponse>, Status> {
        let state = self.state.lock();
        state.check_cluster(request.into_inner().cluster_id)?;
        Ok(Response::new(HelloResponse {
            cluster_id: state.cluster,
            node_id: self.name.clone(),
            store_uuid: vec![state.uuid; 16].into(),
            incarnation: state.incarnation,
            protocol: 1,
            watermark: *self.watermark.borrow(),
            safe_point: state.safe_point,
            state: "online".to_owned(),
            captured_after: state.captured_after,
            ..HelloResponse::default()
        }))
    }

    async fn scan(
        &self,
        request: Request<ScanRequest>,
    ) -> Result<Response<Self::ScanStream>, Status> {
        let request = request.into_inner();
        self.state.lock().check_scan(&request)?;
        let through = request.through;
        if !request.follow && request.wait_millis > 0 {
            self.state.lock().awaited_ends.push(through);
        }
        if !request.follow
            && !wait(request.wait_millis, || *self.watermark.borrow() >= through).await
        {
            let detail = Kind::NotYet(NotYet { watermark: *self.watermark.borrow() });
            return Err(typed_status(Code::Unavailable, "not yet", detail));
        }
        let (out, answers) = mpsc::channel(2);
        let incarnation = self.state.lock().incarnation;
        let run = Run { pump: self.clone(), request, incarnation, out };
        tokio::spawn(run.run(self.watermark.subscribe()));
        Ok(Response::new(ReceiverStream::new(answers).boxed()))
    }

    /// Like a pump without an index.
    async fn duplicates(
        &self,
        request: Request<DuplicatesRequest>,
    ) -> Result<Response<DuplicatesResponse>, Status> {
        let request = request.into_inner();
        self.state.lock().check_cluster(request.cluster_id)?;
        Ok(Response::new(DuplicatesResponse { ranges: request.range.into_iter().collect() }))
    }

    async fn schema(
        &self,
        request: Request<SchemaRequest>,
    ) -> Result<Response<Self::SchemaStream>, Status> {
        let request = request.into_inner();
        self.state.lock().check_cluster(request.cluster_id)?;
        if !wait(request.wait_millis, || self.state.lock().has(&request)).await {
            let detail =
                Kind::SchemaNotYet(SchemaNotYet { known_version: self.state.lock().complete });
            return Err(typed_status(Code::Unavailable, "not yet", detail));
        }
        let answer = self.state.lock().schema_for(&request);
        Ok(Response::new(stream::iter([Ok(answer)]).boxed()))
    }

    async fn stats(
        &self,
        request: Request<StatsRequest>,
    ) -> Result<Response<StatsResponse>, Status> {
        let state = self.state.lock();
        state.check_cluster(request.into_inner().cluster_id)?;
        let watermark = *self.watermark.borrow();
        let newest = state.records.keys().next_back().map_or(0, |(commit_ts, _)| *commit_ts);
        let gap = |(after, through)| GapInfo { after, through, reason: "lost outcome".to_owned() };
        Ok(Response::new(StatsResponse {
            watermark,
            safe_point: state.safe_point,
            pending: state.open.len() as u64,
            gaps: state.gap.map(gap).into_iter().collect(),
            schema_version: state.complete,
            max_commit_ts: newest.max(watermark),
            ..StatsResponse::default()
        }))
    }

    async fn put_schema(
        &self,
        request: Request<PutSchemaRequest>,
    ) -> Result<Response<PutSchemaResponse>, Status> {
        let request = request.into_inner();
        let mut state = self.state.lock();
        state.check_cluster(request.cluster_id)?;
        state.schema.extend(request.objects);
        state.complete = state.complete.max(request.complete_version);
        Ok(Response::new(PutSchemaResponse {}))
    }

    async fn tso(&self, request: Request<TsoRequest>) -> Result<Response<TsoResponse>, Status> {
        let request = request.into_inner();
        let mut state = self.state.lock();
        state.check_cluster(request.cluster_id)?;
        let count = request.count.max(1);
        state.tso_calls += 1;
        state.last_ts += u64::from(count);
        Ok(Response::new(TsoResponse { last: state.last_ts, count }))
    }
}
