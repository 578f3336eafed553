//! The `binlog.Pump` service, whose clients are TiDB and Go drainers.

use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::time::Duration;

use binlog_cluster::NodeState;
use binlog_proto::binlog::pump_server::Pump;
use binlog_proto::binlog::{PullBinlogReq, PullBinlogResp, WriteBinlogReq, WriteBinlogResp};
use binlog_storage::{Error, ErrorKind, Write};
use binlog_types::StartTs;
use bytes::Bytes;
use futures::Stream;
use tokio::time::{sleep, timeout};
use tonic::{Code, Request, Response, Status};

use super::mapping::{self, OutcomeWrite};
use super::status;
use crate::context::SharedContext;
use crate::serving::budget::RequestPermit;
use crate::writing::resolver::Resolver;
use crate::writing::store_writer::StoreWriter;

/// How long a rollback waits for TiKV's confirmation. TiDB waits 15 s for the answer.
const ROLLBACK_TIMEOUT: Duration = Duration::from_secs(5);

/// The timeout of the probe write for TiDB's health check. TiDB waits 15 s for the answer.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// A stream of responses.
pub(super) type Responses<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// The `binlog.Pump` service. Each service thread has its own instance. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct PumpService {
    context: SharedContext,
    writer: StoreWriter,
    /// Asks TiKV for the outcome of transactions. None in an embedded cluster, which has no TiKV.
    resolver: Option<Resolver>,
}

impl PumpService {
    pub(crate) fn new(context: SharedContext, writer: StoreWriter) -> Self {
        let resolver = Resolver::new(&context, writer.clone());
        PumpService { context, writer, resolver }
    }

    /// Stores the binlog of a request, and counts it in the metrics.
    pub(super) async fn answer_write(
        &self,
        request: WriteBinlogReq,
        permit: Option<RequestPermit>,
    ) -> Result<(), Status> {
        let start = self.context.clock.monotonic();
        let WriteBinlogReq { cluster_id, payload } = request;
        let metrics = &self.context.metrics;
        self.context.counts.writes.fetch_add(1, Ordering::Relaxed);
        metrics.write_size.observe(payload.len() as f64);
        let result = match self.check_cluster(cluster_id) {
            Err(status) => Err(status),
            Ok(()) => self
                .store_binlog(payload, permit)
                .await
                .inspect_err(|_| metrics.failed_binlogs.inc()),
        };
        let duration = self.context.elapsed_since(start);
        let histogram =
            if result.is_ok() { &metrics.write_succeeded } else { &metrics.write_failed };
        histogram.observe(duration.as_secs_f64());
        metrics.write_duration.observe(duration.as_secs_f64());
        if duration >= self.context.settings.slow_write_threshold {
            tracing::warn!(taken = ?duration, "slow write binlog RPC response");
        }
        result
    }

    /// Decodes, checks and stores one binlog.
    ///
    /// The rare branches are boxed. Otherwise each write would allocate and copy their large
    /// futures.
    async fn store_binlog(
        &self,
        payload: Bytes,
        permit: Option<RequestPermit>,
    ) -> Result<(), Status> {
        if self.context.settings.capture.is_some() {
            return Err(Status::unknown(
                "this pump captures from TiKV and takes no binlogs: restart TiDB with \
                 binlog.enable = false",
            ));
        }
        let request =
            mapping::Request::decode(payload).map_err(|e| Status::unknown(e.to_string()))?;
        match request {
            mapping::Request::Ping => {
                self.check_accepts_prewrites()?;
                Box::pin(self.check_disk()).await
            }
            mapping::Request::Prewrite(prewrite) => {
                self.check_accepts_prewrites()?;
                if prewrite.key.is_empty() && self.resolver.is_some() {
                    return Err(status::without_key(prewrite.start_ts));
                }
                self.write(Write::Prewrite(prewrite), permit).await
            }
            // Outcomes are accepted in every state, so that transactions can finish while the pump
            // is closing.
            mapping::Request::Outcome(OutcomeWrite {
                write: Write::Rollback(StartTs::ZERO),
                ..
            }) => Ok(()),
            mapping::Request::Outcome(OutcomeWrite {
                write: Write::Rollback(start_ts), ..
            }) => Box::pin(self.confirm_rollback(start_ts)).await,
            mapping::Request::Outcome(OutcomeWrite { write, ddl_job }) => {
                self.write(write, permit).await?;
                if let Some(job) = ddl_job {
                    self.context.schema.request_job(job);
                }
                Ok(())
            }
        }
    }

    fn check_accepts_prewrites(&self) -> Result<(), Status> {
        let state = self.context.node.state();
        if state != NodeState::Online {
            let state = state.as_str();
            tracing::warn!(state, "no online, a prewrite binlog is refused");
            return Err(status::not_online(state));
        }
        if let Some(reason) = self.context.store.poison_reason() {
            return Err(Status::unknown(format!(
                "the pump refuses writes until it is restarted: {reason}"
            )));
        }
        self.context
            .disk
            .shortage()
            .map_or(Ok(()), |shortage| Err(Status::unknown(shortage.to_string())))
    }

    /// Asks TiKV to confirm a rollback, because TiDB also reports one when it does not know whether
    /// its commit succeeded.
    ///
    /// TiDB gets its answer after the confirmation. If the pump is killed before that, TiDB sends
    /// the rollback again, so nothing is lost.
    async fn confirm_rollback(&self, start_ts: StartTs) -> Result<(), Status> {
        let reported = self.context.store.report_rollback(start_ts);
        let (Some(resolver), Some(prewrite)) = (&self.resolver, reported) else {
            return self.write(Write::Rollback(start_ts), None).await;
        };
        tokio::select! {
            // Check this first: a stopping pump stores nothing more.
            biased;
            () = self.context.stop.cancelled() => Err(status::stopping()),
            () = resolver.confirm_rollback(&prewrite) => Ok(()),
            // TiDB regards a pump that does not answer as broken. The resolver continues in the
            // background.
            () = sleep(ROLLBACK_TIMEOUT) => Ok(()),
        }
    }

    /// Serves TiDB's health check by verifying that the store can fsync a write.
    async fn check_disk(&self) -> Result<(), Status> {
        let written = timeout(PROBE_TIMEOUT, self.write(Write::Probe, None)).await;
        written.unwrap_or_else(|_| {
            Err(Status::unknown(format!(
                "the pump's disk does not answer: a test write has not finished within \
                 {PROBE_TIMEOUT:?}"
            )))
        })
    }

    async fn write(&self, write: Write, permit: Option<RequestPermit>) -> Result<(), Status> {
        match self.writer.write(write, permit).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => {
                let errors = &self.context.metrics.store_errors;
                errors.with_label_values(&["write_binlog"]).inc();
                // These errors fail the whole batch, so count them in the metric for batches, too.
                if matches!(error.kind(), ErrorKind::Internal | ErrorKind::NoSpace) {
                    errors.with_label_values(&["write_binlog_batch"]).inc();
                }
                // The store logs late commits itself, at a limited rate.
                if !matches!(error, Error::LateCommit { .. }) {
                    tracing::error!(%error, "write binlog failed");
                }
                Err(Status::unknown(error.to_string()))
            }
            Err(crate::writing::store_writer::Closed) => Err(status::stopping()),
        }
    }

    fn check_cluster(&self, requested: u64) -> Result<(), Status> {
        if requested == self.context.cluster.0 {
            Ok(())
        } else {
            Err(status::wrong_cluster(requested, self.context.cluster, Code::Unknown))
        }
    }
}

#[tonic::async_trait]
impl Pump for PumpService {
    /// Receives only calls that have a `grpc-encoding` header. The dispatcher sends the others to
    /// [`PlainWriteService`](super::PlainWriteService).
    async fn write_binlog(
        &self,
        request: Request<WriteBinlogReq>,
    ) -> Result<Response<WriteBinlogResp>, Status> {
        let permit = request.extensions().get::<RequestPermit>().cloned();
        self.answer_write(request.into_inner(), permit).await?;
        Ok(Response::new(WriteBinlogResp::default()))
    }

    type PullBinlogsStream = Responses<PullBinlogResp>;

    /// Never called: the dispatcher sends these calls to [`PullService`](super::PullService).
    async fn pull_binlogs(
        &self,
        _: Request<PullBinlogReq>,
    ) -> Result<Response<Self::PullBinlogsStream>, Status> {
        Err(Status::internal("PullBinlogs has a service of its own"))
    }
}
