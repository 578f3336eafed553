//! The etcd backend of the registry.
//!
//! `/tidb-binlog/v1/pumps/ID` and `…/drainers/ID` contain the entries of nodes as JSON. They have
//! no etcd lease, so they persist until deleted. Name leases are kept separately, under
//! `/tidb-binlog/v1/alive/`, because extra keys in the node lists would break the Go
//! implementation. `/tidb-binlog/v1/hold` contains the [`Hold`](super::Hold), and
//! `/tidb-binlog/v1/actions` the action log.

use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use binlog_types::{NodeId, TlsConfig};
use etcd_client::{Client, Compare, CompareOp, ConnectOptions, GetOptions, PutOptions, Txn, TxnOp};
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, timeout};
use tonic::Code;

use super::lease_holder::LEASE_FOLDER;
use super::{LeaseHolder, Listing};
use crate::attempts::Attempts;
use crate::endpoint::{CONNECT_TIMEOUT, normalize_url, normalize_urls};
use crate::error::status_text;
use crate::tls::Tls;
use crate::{Error, NodeKind, NodeStatus, TidbServer};

const KEY_PREFIX: &str = "/tidb-binlog/v1";
/// The time limit of a call to one endpoint.
const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// The time limit of an operation with all its attempts.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum number of attempts for a write that conflicts with other processes.
const MAX_WRITE_ATTEMPTS: usize = 5;
/// How often to read the list of etcd's members.
const MEMBERS_INTERVAL: Duration = Duration::from_secs(30);

/// An etcd client with failover: it uses one endpoint until a call fails, then retries at the next.
/// The client library's own load balancing would keep sending calls to dead endpoints. Also
/// discovers etcd members that are not configured.
pub(super) struct Etcd {
    endpoints: Mutex<Endpoints>,
    tls: Option<Arc<Tls>>,
}

struct Endpoints {
    all: Vec<Arc<Endpoint>>,
    current_index: usize,
    members_read_at: Option<Instant>,
}

struct Endpoint {
    url: String,
    client: Mutex<Option<Client>>,
}

impl Endpoint {
    fn new(url: String) -> Arc<Self> {
        Arc::new(Endpoint { url, client: Mutex::new(None) })
    }
}

impl fmt::Debug for Etcd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list()
            .entries(self.endpoints.lock().all.iter().map(|endpoint| &endpoint.url))
            .finish()
    }
}

impl Etcd {
    pub(super) fn new(urls: &[String], tls: &TlsConfig) -> Result<Self, Error> {
        let tls = Tls::load(tls)?;
        let all = normalize_urls(urls, tls.is_some())?.into_iter().map(Endpoint::new).collect();
        Ok(Etcd {
            endpoints: Mutex::new(Endpoints { all, current_index: 0, members_read_at: None }),
            tls,
        })
    }

    pub(super) async fn list(&self, kind: NodeKind) -> Result<Listing, Error> {
        let prefix = format!("{KEY_PREFIX}/{}/", kind.folder());
        let mut response = self
            .call("list", |mut client| {
                let prefix = prefix.clone();
                async move { client.get(prefix, Some(GetOptions::new().with_prefix())).await }
            })
            .await?;
        let mut listing = Listing::default();
        for pair in response.take_kvs() {
            let key = String::from_utf8_lossy(pair.key()).into_owned();
            // Ignore nested keys, which other tools may have created.
            if key.strip_prefix(&prefix).is_none_or(|name| name.is_empty() || name.contains('/')) {
                continue;
            }
            match parse_status(pair.value()) {
                Ok(status) => listing.nodes.extend(status),
                Err(why) => listing.invalid_entries.push((key, why)),
            }
        }
        Ok(listing)
    }

    pub(super) async fn get(
        &self,
        kind: NodeKind,
        id: &NodeId,
    ) -> Result<Option<NodeStatus>, Error> {
        let key = node_key(kind, id);
        let mut response = self.read(&key).await?;
        match response.take_kvs().first() {
            None => Ok(None),
            Some(pair) => {
                parse_status(pair.value()).map_err(|why| Error::InvalidEntry { key, why })
            }
        }
    }

    /// Writes as the Go implementation does: reads the entry, then writes it on the condition that
    /// nobody has created or deleted it in between.
    pub(super) async fn put(
        &self,
        kind: NodeKind,
        status: &NodeStatus,
    ) -> Result<Option<NodeStatus>, Error> {
        let key = node_key(kind, &status.node_id);
        let value =
            serde_json::to_vec(status).expect("a node status has string keys, so it is JSON");
        for _ in 0..MAX_WRITE_ATTEMPTS {
            let response = self.read(&key).await?;
            let previous = response.kvs().first();
            let condition = if previous.is_some() { CompareOp::Greater } else { CompareOp::Equal };
            let txn = Txn::new()
                .when([Compare::mod_revision(key.as_str(), condition, 0)])
                .and_then([TxnOp::put(key.as_str(), value.as_slice(), None)]);
            let response = self
                .call("put", |mut client| {
                    let txn = txn.clone();
                    async move { client.txn(txn).await }
                })
                .await?;
            if response.succeeded() {
                return Ok(previous.and_then(|pair| parse_status(pair.value()).ok().flatten()));
            }
        }
        Err(Error::EntryContended { key })
    }

    /// Writes the entry of a node. Returns false if there is one already.
    pub(super) async fn create(&self, kind: NodeKind, status: &NodeStatus) -> Result<bool, Error> {
        let key = node_key(kind, &status.node_id);
        let value = serde_json::to_vec(status).map_err(Error::invalid_entry(&key))?;
        let txn = Txn::new()
            .when([Compare::mod_revision(key.as_str(), CompareOp::Equal, 0)])
            .and_then([TxnOp::put(key.as_str(), value, None)]);
        let response = self.call("put", |mut client| {
            let txn = txn.clone();
            async move { client.txn(txn).await }
        });
        Ok(response.await?.succeeded())
    }

    pub(super) async fn read_entry<T: DeserializeOwned>(
        &self,
        name: &str,
    ) -> Result<Option<T>, Error> {
        let key = format!("{KEY_PREFIX}/{name}");
        let response = self.read(&key).await?;
        let Some(pair) = response.kvs().first() else { return Ok(None) };
        serde_json::from_slice(pair.value()).map(Some).map_err(Error::invalid_entry(key))
    }

    /// See [`super::Registry::update_entry`]. Uses compare-and-swap on the revision of the entry.
    pub(super) async fn update_entry<T: Serialize + DeserializeOwned>(
        &self,
        name: &str,
        change: impl Fn(Option<T>) -> T,
    ) -> Result<T, Error> {
        let key = format!("{KEY_PREFIX}/{name}");
        for _ in 0..MAX_WRITE_ATTEMPTS {
            let response = self.read(&key).await?;
            let entry = response.kvs().first();
            let new_value =
                change(entry.and_then(|entry| serde_json::from_slice(entry.value()).ok()));
            let bytes = serde_json::to_vec(&new_value).map_err(Error::invalid_entry(&key))?;
            let revision = entry.map_or(0, |entry| entry.mod_revision());
            let txn = Txn::new()
                .when([Compare::mod_revision(key.as_str(), CompareOp::Equal, revision)])
                .and_then([TxnOp::put(key.as_str(), bytes, None)]);
            let response = self
                .call("put", |mut client| {
                    let txn = txn.clone();
                    async move { client.txn(txn).await }
                })
                .await?;
            if response.succeeded() {
                return Ok(new_value);
            }
        }
        Err(Error::EntryContended { key })
    }

    /// Reads the entries in which running TiDB servers describe themselves.
    pub(super) async fn tidb_servers(&self) -> Result<Vec<TidbServer>, Error> {
        let list = |mut client: Client| async move {
            client.get("/tidb/server/info/", Some(GetOptions::new().with_prefix())).await
        };
        let response = self.call("list", list).await?;
        Ok(response
            .kvs()
            .iter()
            .filter_map(|pair| serde_json::from_slice(pair.value()).ok())
            .collect())
    }

    /// Lists the first keys with a prefix, without that prefix.
    pub(super) async fn names_under(&self, prefix: &'static str) -> Result<Vec<String>, Error> {
        const MAX_NAMES: i64 = 100;
        let list = |mut client: Client| async move {
            client
                .get(
                    prefix,
                    Some(GetOptions::new().with_prefix().with_keys_only().with_limit(MAX_NAMES)),
                )
                .await
        };
        let response = self.call("list", list).await?;
        let names =
            response.kvs().iter().filter_map(|pair| pair.key_str().ok()?.strip_prefix(prefix));
        Ok(names.map(str::to_owned).collect())
    }

    async fn read(&self, key: &str) -> Result<etcd_client::GetResponse, Error> {
        self.call("get", |mut client| {
            let key = key.to_owned();
            async move { client.get(key, None).await }
        })
        .await
    }

    /// Takes a node's name with a new lease of etcd. Returns the id of the lease.
    pub(super) async fn claim(
        &self,
        kind: NodeKind,
        holder: &LeaseHolder,
        ttl: Duration,
    ) -> Result<i64, Error> {
        let key = format!("{KEY_PREFIX}/{}/{}/{}", LEASE_FOLDER, kind.folder(), holder.node_id);
        let value = serde_json::to_vec(holder).map_err(Error::invalid_entry(&key))?;
        let seconds = i64::try_from(ttl.as_secs()).unwrap_or(i64::MAX).max(1);
        for _ in 0..MAX_WRITE_ATTEMPTS {
            let response = self.read(&key).await?;
            let existing = response.kvs().first();
            // An unreadable value does not block the claim.
            let other =
                existing.and_then(|kv| serde_json::from_slice::<LeaseHolder>(kv.value()).ok());
            if let Some(other) = other.filter(|other| !holder.may_replace(other)) {
                return Err(LeaseHolder::name_in_use(&other));
            }
            let revision = existing.map_or(0, |kv| kv.mod_revision());
            let lease = self
                .call("lease", |mut client| async move { client.lease_grant(seconds, None).await })
                .await?;
            let txn = Txn::new()
                .when([Compare::mod_revision(key.as_str(), CompareOp::Equal, revision)])
                .and_then([TxnOp::put(
                    key.as_str(),
                    value.as_slice(),
                    Some(PutOptions::new().with_lease(lease.id())),
                )]);
            let response = self
                .call("claim", |mut client| {
                    let txn = txn.clone();
                    async move { client.txn(txn).await }
                })
                .await?;
            if response.succeeded() {
                return Ok(lease.id());
            }
            self.release(lease.id()).await?;
        }
        Err(Error::EntryContended { key })
    }

    /// Renews a lease. Returns false if it has expired.
    pub(super) async fn renew(&self, lease: i64) -> Result<bool, Error> {
        self.call("renew", |mut client| async move {
            let (mut keeper, mut answers) = match client.lease_keep_alive(lease).await {
                // The library reports an expired lease in this way.
                Err(etcd_client::Error::LeaseKeepAliveError(_)) => return Ok(false),
                opened => opened?,
            };
            keeper.keep_alive().await?;
            let answer = answers.message().await?;
            Ok(answer.is_some_and(|answer| answer.ttl() > 0))
        })
        .await
    }

    pub(super) async fn release(&self, lease: i64) -> Result<(), Error> {
        let revoked = self.call("release", |mut client| async move {
            match client.lease_revoke(lease).await {
                // The lease may have expired already.
                Err(etcd_client::Error::GRpcStatus(status)) if status.code() == Code::NotFound => {
                    Ok(())
                }
                other => other.map(|_| ()),
            }
        });
        revoked.await
    }

    pub(super) async fn live_nodes(&self, kind: NodeKind) -> Result<Vec<LeaseHolder>, Error> {
        let prefix = format!("{KEY_PREFIX}/{}/{}/", LEASE_FOLDER, kind.folder());
        let response = self
            .call("list", |mut client| {
                let prefix = prefix.clone();
                async move { client.get(prefix, Some(GetOptions::new().with_prefix())).await }
            })
            .await?;
        Ok(response.kvs().iter().filter_map(|kv| serde_json::from_slice(kv.value()).ok()).collect())
    }

    /// Runs an operation with retries. Retrying is safe: a put writes the same bytes again, and an
    /// unused lease expires.
    pub(super) async fn call<T, F, Fut>(&self, operation: &'static str, send: F) -> Result<T, Error>
    where
        F: Fn(Client) -> Fut,
        Fut: Future<Output = Result<T, etcd_client::Error>>,
    {
        let mut attempts =
            Attempts::new(Duration::from_millis(50), Duration::from_secs(1), OPERATION_TIMEOUT);
        let mut failures = 0;
        loop {
            let (endpoint, endpoint_count) = self.current_endpoint();
            // Boxed, because the client's futures are large.
            let attempt = Box::pin(async { send(self.client(&endpoint).await?).await });
            let (why, is_fatal) = match timeout(CALL_TIMEOUT, attempt).await {
                Ok(Ok(answer)) => return Ok(answer),
                Ok(Err(error)) => {
                    let why = match &error {
                        etcd_client::Error::GRpcStatus(status) => status_text(status),
                        other => other.to_string(),
                    };
                    (why, !is_transient(&error))
                }
                Err(_) => (format!("no answer within {CALL_TIMEOUT:?}"), false),
            };
            self.switch_endpoint(&endpoint);
            failures += 1;
            let tried_all = failures % endpoint_count == 0;
            if is_fatal || (tried_all && !attempts.wait(Duration::ZERO).await) {
                let endpoint = endpoint.url.clone();
                let waited = attempts.elapsed();
                return Err(Error::EtcdFailed { operation, endpoint, waited, why });
            }
        }
    }

    /// The endpoint to use, and the number of endpoints.
    fn current_endpoint(&self) -> (Arc<Endpoint>, usize) {
        let endpoints = self.endpoints.lock();
        (
            Arc::clone(&endpoints.all[endpoints.current_index % endpoints.all.len()]),
            endpoints.all.len(),
        )
    }

    /// Switches to the next endpoint, unless another task has already done so.
    fn switch_endpoint(&self, failed: &Arc<Endpoint>) {
        *failed.client.lock() = None;
        let mut endpoints = self.endpoints.lock();
        let index = endpoints.current_index % endpoints.all.len();
        if Arc::ptr_eq(&endpoints.all[index], failed) {
            endpoints.current_index = (index + 1) % endpoints.all.len();
        }
    }

    async fn client(&self, endpoint: &Endpoint) -> Result<Client, etcd_client::Error> {
        let known = endpoint.client.lock().clone();
        let client = match known {
            Some(client) => client,
            None => {
                let mut options = ConnectOptions::new().with_connect_timeout(CONNECT_TIMEOUT);
                if let Some(tls) = &self.tls {
                    options = options.with_tls(tls.client_tls());
                }
                let client = Client::connect([&endpoint.url], Some(options)).await?;
                *endpoint.client.lock() = Some(client.clone());
                client
            }
        };
        if self.claim_member_refresh() {
            self.add_members(client.clone()).await;
        }
        Ok(client)
    }

    /// Returns true if the caller should refresh the member list. Restarts the interval then, so
    /// that only one task refreshes.
    fn claim_member_refresh(&self) -> bool {
        let mut endpoints = self.endpoints.lock();
        let is_due =
            endpoints.members_read_at.is_none_or(|last| last.elapsed() >= MEMBERS_INTERVAL);
        if is_due {
            endpoints.members_read_at = Some(Instant::now());
        }
        is_due
    }

    /// Adds newly discovered etcd members to the endpoints. Former members are never removed,
    /// because calling one costs only a failed attempt.
    async fn add_members(&self, mut client: Client) {
        let members = match timeout(CALL_TIMEOUT, Box::pin(client.member_list())).await {
            Ok(Ok(members)) => members,
            Ok(Err(error)) => return tracing::debug!(%error, "etcd does not name its members"),
            Err(_) => return,
        };
        let mut endpoints = self.endpoints.lock();
        for url in members.members().iter().flat_map(|member| member.client_urls()) {
            let Ok(url) = normalize_url(url, self.tls.is_some()) else { continue };
            if endpoints.all.iter().all(|known| known.url != url) {
                tracing::info!(%url, "found another member of etcd");
                endpoints.all.push(Endpoint::new(url));
            }
        }
    }
}

fn node_key(kind: NodeKind, id: &NodeId) -> String {
    format!("{KEY_PREFIX}/{}/{id}", kind.folder())
}

/// Parses the entry of a node. JSON `null` means no node, as in the Go implementation.
fn parse_status(value: &[u8]) -> Result<Option<NodeStatus>, String> {
    serde_json::from_slice(value).map_err(|e| e.to_string())
}

fn is_transient(error: &etcd_client::Error) -> bool {
    match error {
        etcd_client::Error::IoError(_) | etcd_client::Error::TransportError(_) => true,
        etcd_client::Error::GRpcStatus(status) => !matches!(
            status.code(),
            Code::InvalidArgument
                | Code::Unauthenticated
                | Code::PermissionDenied
                | Code::Unimplemented
        ),
        _ => false,
    }
}
