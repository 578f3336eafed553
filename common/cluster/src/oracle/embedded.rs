//! Fetches timestamps in an embedded cluster, where one of the pumps allocates them in place of PD.

use std::time::Duration;

use binlog_proto::store::TsoRequest;
use binlog_proto::store::store_client::StoreClient;
use binlog_types::Ts;
use tokio::time::timeout;
use tonic::Status;
use tonic::transport::Channel;

use super::batch::{TimestampBlock, TimestampSource};
use crate::attempts::Attempts;
use crate::endpoint::{channel, normalize_url};
use crate::{EmbeddedCluster, Error};

const CALL_TIMEOUT: Duration = Duration::from_secs(3);
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);

/// Fetches timestamps from the pump that runs the oracle. After a failure, looks up that pump's
/// address again in the cluster's directory.
#[derive(Debug)]
pub(super) struct EmbeddedSource {
    cluster: EmbeddedCluster,
    connection: Option<Connection>,
}

#[derive(Debug)]
struct Connection {
    host: String,
    client: StoreClient<Channel>,
}

impl EmbeddedSource {
    pub(super) fn new(cluster: EmbeddedCluster) -> Self {
        EmbeddedSource { cluster, connection: None }
    }

    fn connection(&mut self) -> Result<&mut Connection, Error> {
        let connection = match self.connection.take() {
            Some(connection) => connection,
            None => {
                let no_oracle = || Error::NoOracle { path: self.cluster.dir().to_owned() };
                let host = self.cluster.oracle_host()?.ok_or_else(no_oracle)?;
                let url = normalize_url(&host, false)?;
                let client = StoreClient::new(channel(&url, None)?);
                Connection { host, client }
            }
        };
        Ok(self.connection.insert(connection))
    }

    async fn fetch_once(&mut self, count: u32) -> Result<TimestampBlock, Error> {
        let cluster_id = self.cluster.cluster_id().0;
        let Connection { host, client } = self.connection()?;
        let call_error = |status| Error::CallFailed {
            call: "Store/Tso",
            endpoint: host.clone(),
            waited: Duration::ZERO,
            status: Box::new(status),
        };
        let answer = timeout(CALL_TIMEOUT, client.tso(TsoRequest { cluster_id, count }))
            .await
            .unwrap_or_else(|_| {
                Err(Status::deadline_exceeded(format!("no answer within {CALL_TIMEOUT:?}")))
            })
            .map_err(call_error)?
            .into_inner();
        if answer.count != count || answer.last < u64::from(count) {
            let why =
                format!("{} timestamps up to {}, instead of {count}", answer.count, answer.last);
            return Err(Error::InvalidAnswer { call: "Store/Tso", endpoint: host.clone(), why });
        }
        Ok(TimestampBlock { last: Ts::new(answer.last), count, step: 1 })
    }
}

impl TimestampSource for EmbeddedSource {
    async fn fetch(&mut self, count: u32) -> Result<TimestampBlock, Error> {
        let mut attempts =
            Attempts::new(Duration::from_millis(20), Duration::from_millis(500), FETCH_TIMEOUT);
        loop {
            let mut error = match self.fetch_once(count).await {
                Ok(block) => return Ok(block),
                Err(error) => error,
            };
            self.connection = None;
            if !error.is_retryable() || !attempts.wait(Duration::ZERO).await {
                if let Error::CallFailed { waited, .. } = &mut error {
                    *waited = attempts.elapsed();
                }
                return Err(error);
            }
        }
    }
}
