//! Detects whether the downstream is the upstream cluster itself.

use std::time::Duration;

use binlog_cluster::PdClient;
use binlog_sql_client::{Session, definitions};
use binlog_types::{ClusterId, TlsConfig};

/// Wait this long for the destination's PD to return its cluster id.
const PD_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether the downstream is the cluster `id`. Returns `None` if either cluster ID is unknown.
pub async fn is_source(session: &mut Session, id: ClusterId, tls: &TlsConfig) -> Option<bool> {
    if !session.is_tidb() {
        return Some(false);
    }
    // The Go implementation's relay log does not name its cluster.
    if id.0 == 0 {
        return None;
    }
    // Only newer versions of TiDB have this row.
    let sql = "SELECT VARIABLE_VALUE FROM mysql.tidb WHERE VARIABLE_NAME = 'cluster_id'";
    if let Some(found) = first_column(session, sql).await.iter().find_map(|text| text.parse().ok())
    {
        return Some(ClusterId(found) == id);
    }
    let scheme = tls.scheme();
    let hosts = first_column(session, definitions::pd_addresses().sql()).await;
    let pd_urls: Vec<String> = hosts.iter().map(|host| format!("{scheme}://{host}")).collect();
    if pd_urls.is_empty() {
        return None;
    }
    let pd = tokio::time::timeout(PD_TIMEOUT, PdClient::connect(&pd_urls, tls)).await.ok()?.ok()?;
    Some(pd.cluster_id() == id)
}

/// Returns the first column of the result. Empty if the server does not support the query.
async fn first_column(session: &mut Session, sql: &str) -> Vec<String> {
    match session.fetch_texts(sql).await {
        Ok(rows) => rows.into_iter().filter_map(|row| row.into_iter().next().flatten()).collect(),
        Err(error) => {
            tracing::debug!(%error, "the downstream does not say which cluster it is");
            Vec::new()
        }
    }
}
