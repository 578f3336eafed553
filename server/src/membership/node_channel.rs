//! Connects to another pump or to a drainer.

use std::time::Duration;

use binlog_cluster::grpc_client_tls;
use binlog_types::TlsConfig;
use tonic::transport::{Channel, Endpoint};

use crate::error::with_causes;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) async fn connect(security: &TlsConfig, host: &str) -> Result<Channel, String> {
    let error_text = |error: tonic::transport::Error| with_causes(&error);
    let mut endpoint = Endpoint::from_shared(format!("{}://{host}", security.scheme()))
        .map_err(error_text)?
        .connect_timeout(CONNECT_TIMEOUT);
    if let Some(tls) = grpc_client_tls(security).map_err(|e| e.to_string())? {
        endpoint = endpoint.tls_config(tls).map_err(error_text)?;
    }
    endpoint.connect().await.map_err(error_text)
}
