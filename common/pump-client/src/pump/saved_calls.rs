//! The requests for a pump's *saved copies*: the data that DDLs have removed, copied from TiKV.

use binlog_proto::saved::saved_copies_client::SavedCopiesClient;
use binlog_proto::saved::{ListRequest, ListResponse, Page, PageRequest, SavedCopy};
use tonic::transport::Channel;

use super::client::PumpClient;
use crate::Error;

impl PumpClient {
    /// Lists the copies. A pump of an earlier release has none.
    ///
    /// # Errors
    /// When the call fails.
    pub async fn saved_copies(&self) -> Result<ListResponse, Error> {
        let request = ListRequest { cluster_id: self.cluster().0 };
        match self.call(self.saved_client().list(request)).await {
            Err(error) if error.is_unimplemented() => Ok(ListResponse::default()),
            result => result,
        }
    }

    /// Fetches a page. The caller must check it.
    ///
    /// # Errors
    /// When the call fails, or the copy is not complete.
    pub async fn saved_page(&self, copy: &SavedCopy, page: u64) -> Result<Page, Error> {
        let SavedCopy { commit_ts, job_id, .. } = *copy;
        let request = PageRequest { cluster_id: self.cluster().0, commit_ts, job_id, page };
        self.call(self.saved_client().read_page(request)).await
    }

    fn saved_client(&self) -> SavedCopiesClient<Channel> {
        SavedCopiesClient::new(self.channel.clone()).max_decoding_message_size(usize::MAX)
    }
}
