//! The Go implementation's service of the fake pump.

use std::ops::Bound;
use std::pin::Pin;
use std::time::Duration;

use binlog_proto::binlog::pump_server::Pump;
use binlog_proto::binlog::{
    Binlog, BinlogType, Entity, Meta, Pos, PullBinlogReq, PullBinlogResp, WriteBinlogReq,
    WriteBinlogResp,
};
use binlog_proto::{PrewriteBody, prewrite_body};
use futures::{Stream, StreamExt as _, stream};
use prost::Message as _;
use tonic::{Request, Response, Status};

use super::{FakePump, PumpState};

/// While there are no transactions, a fake binlog is sent this often.
const FAKE_INTERVAL: Duration = Duration::from_millis(100);

/// A response to `PullBinlogs`, with all fields that the Go implementation sends.
pub(crate) fn answer(binlog: &Binlog) -> PullBinlogResp {
    let entity = Entity {
        pos: Some(Pos::default()),
        payload: binlog.encode_to_vec().into(),
        meta: Some(Meta { start_ts: binlog.start_ts, commit_ts: binlog.commit_ts }),
        ..Entity::default()
    };
    PullBinlogResp { entity: Some(entity) }
}

/// A fake binlog.
pub(crate) fn fake(at: i64) -> Binlog {
    Binlog { tp: BinlogType::Rollback as i32, start_ts: at, commit_ts: at, ..Binlog::default() }
}

/// The Go implementation's error message.
pub(crate) fn wrong_cluster(requested: u64, own: u64) -> Status {
    Status::unknown(format!("cluster ID are mismatch, {requested} vs {own}"))
}

impl PumpState {
    /// Stores a binlog. Returns the highest commit_ts if no prewrite is unresolved.
    fn take(&mut self, request: WriteBinlogReq) -> Result<Option<u64>, Status> {
        if request.cluster_id != self.cluster {
            return Err(wrong_cluster(request.cluster_id, self.cluster));
        }
        self.calls += 1;
        if let Some(refused) = self.refusal.as_ref().and_then(|refusal| (refusal.0)(self.calls)) {
            return Err(refused);
        }
        let binlog = Binlog::decode(request.payload.clone())
            .map_err(|error| Status::unknown(error.to_string()))?;
        self.writes.push(request.payload);
        let start_ts = binlog.start_ts;
        let known = self.records.keys().any(|(_, start)| *start == start_ts as u64);
        match binlog.tp() {
            BinlogType::Prewrite if !known => drop(self.open.insert(start_ts, binlog)),
            BinlogType::Rollback => drop(self.open.remove(&start_ts)),
            BinlogType::Commit if !known => {
                let prewrite = self.open.remove(&start_ts).ok_or_else(|| {
                    Status::unimplemented(
                        "the fake pump does not support commits without a prewrite",
                    )
                })?;
                let body = prewrite_body(&prewrite).encode_to_vec();
                self.records.insert((binlog.commit_ts as u64, start_ts as u64), body.into());
            }
            _ => {}
        }
        let newest = self.records.keys().next_back().map(|(commit_ts, _)| *commit_ts);
        Ok(newest.filter(|_| self.open.is_empty()))
    }

    /// The first record after the record `after`, with a commit_ts up to `through`, in the Go
    /// implementation's form.
    fn next(&self, after: (u64, u64), through: u64) -> Option<Binlog> {
        let mut records = self.records.range((Bound::Excluded(after), Bound::Unbounded));
        let ((commit_ts, start_ts), body) =
            records.next().filter(|((commit_ts, _), _)| *commit_ts <= through)?;
        let body = PrewriteBody::decode(body.clone()).expect("what was written is a body");
        Some(Binlog {
            tp: BinlogType::Commit as i32,
            start_ts: *start_ts as i64,
            commit_ts: *commit_ts as i64,
            prewrite_key: None,
            prewrite_value: body.prewrite_value,
            ddl_query: body.ddl_query,
            ddl_job_id: body.ddl_job_id,
            ddl_schema_state: body.ddl_schema_state,
        })
    }
}

impl FakePump {
    /// While no prewrite is unresolved, raises the watermark to a new timestamp.
    fn idle(&self) {
        let mut state = self.state.lock();
        if state.open.is_empty() {
            state.last_ts = state.last_ts.max(*self.watermark.borrow()) + 1;
            self.watermark.send_replace(state.last_ts);
        }
    }
}

#[tonic::async_trait]
impl Pump for FakePump {
    type PullBinlogsStream = Pin<Box<dyn Stream<Item = Result<PullBinlogResp, Status>> + Send>>;

    async fn write_binlog(
        &self,
        request: Request<WriteBinlogReq>,
    ) -> Result<Response<WriteBinlogResp>, Status> {
        let decided = self.state.lock().take(request.into_inner())?;
        self.watermark.send_if_modified(|now| {
            let moves = decided.is_some_and(|decided| decided > *now);
            *now = decided.unwrap_or(0).max(*now);
            moves
        });
        Ok(Response::new(WriteBinlogResp::default()))
    }

    async fn pull_binlogs(
        &self,
        request: Request<PullBinlogReq>,
    ) -> Result<Response<Self::PullBinlogsStream>, Status> {
        let PullBinlogReq { cluster_id, start_from } = request.into_inner();
        let own = self.state.lock().cluster;
        if cluster_id != own {
            return Err(wrong_cluster(cluster_id, own));
        }
        let after = start_from.unwrap_or_default().offset.max(0) as u64;
        // No record at a commit_ts begins later than it commits.
        let answers = stream::unfold((self.clone(), (after, after)), |(pump, after)| async move {
            loop {
                let watermark = *pump.watermark.borrow();
                let next = pump.state.lock().next(after, watermark);
                let binlog = match next {
                    Some(binlog) => binlog,
                    None if watermark > after.0 => fake(watermark as i64),
                    None => {
                        tokio::time::sleep(FAKE_INTERVAL).await;
                        pump.idle();
                        continue;
                    }
                };
                return Some((
                    Ok(answer(&binlog)),
                    (pump, (binlog.commit_ts as u64, binlog.start_ts as u64)),
                ));
            }
        });
        Ok(Response::new(answers.boxed()))
    }
}
