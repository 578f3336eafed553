//! The gRPC service `SavedCopies`, through which reparo lists and reads *saved copies*: the data
//! that a DDL has removed, which the pump has copied from TiKV so that the DDL can be undone.

use binlog_proto::saved::saved_copies_server::SavedCopies;
use binlog_proto::saved::{ListRequest, ListResponse, Page, PageRequest, SavedCopy};
use binlog_saved_copies::CopyId;
use binlog_types::{CommitTs, JobId};
use tokio::task::spawn_blocking;
use tonic::{Request, Response, Status};

use super::status::stopping;
use super::store::StoreService;
use crate::context::SavingState;

#[tonic::async_trait]
impl SavedCopies for StoreService {
    async fn list(&self, request: Request<ListRequest>) -> Result<Response<ListResponse>, Status> {
        self.check_cluster(request.get_ref().cluster_id)?;
        let settings = &self.context.settings;
        let SavingState { copies, problem } = self.context.saving.lock().clone();
        let listing =
            spawn_blocking(move || copies.map(|copies| copies.list()).unwrap_or_default());
        let copies = listing.await.map_err(|_| stopping())?;
        Ok(Response::new(ListResponse {
            copies: copies.into_iter().map(|copy| SavedCopy { next: None, ..copy }).collect(),
            room_bytes: settings.saving.room,
            retention_ms: settings.retention.as_millis().try_into().unwrap_or(u64::MAX),
            problem: problem.unwrap_or_default(),
        }))
    }

    async fn read_page(&self, request: Request<PageRequest>) -> Result<Response<Page>, Status> {
        let PageRequest { cluster_id, commit_ts, job_id, page } = request.into_inner();
        self.check_cluster(cluster_id)?;
        let id = CopyId { commit_ts: CommitTs::new(commit_ts), job: JobId(job_id) };
        let copies = self.context.saving.lock().copies.clone();
        let copies = copies.ok_or_else(|| Status::unavailable("the saved copies are not open"))?;
        let page = spawn_blocking(move || copies.page(id, page)).await.map_err(|_| stopping())?;
        page.map(Response::new).map_err(|error| Status::failed_precondition(error.to_string()))
    }
}
