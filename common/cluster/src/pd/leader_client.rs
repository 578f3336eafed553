//! Finds PD's leader, and retries calls across leader changes.

use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use binlog_proto::pdpb;
use binlog_proto::pdpb::{
    ErrorType, GetMembersRequest, GetMembersResponse, RequestHeader, ResponseHeader,
};
use binlog_types::{ClusterId, TlsConfig};
use parking_lot::Mutex;
use tokio::time::timeout;
use tonic::transport::Channel;
use tonic::{Code, Response, Status};
use tracing::{debug, info};

use crate::Error;
use crate::attempts::Attempts;
use crate::endpoint::{channel, normalize_url, normalize_urls};
use crate::tls::Tls;

pub(super) type PdGrpcClient = pdpb::pd_client::PdClient<Channel>;

/// The timeout of a single call to one PD server.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// The total timeout of a call, including retries.
const TOTAL_TIMEOUT: Duration = Duration::from_secs(10);

/// Starts the backoff and the total timeout of a call to PD.
pub(super) fn attempts() -> Attempts {
    Attempts::new(Duration::from_millis(50), Duration::from_secs(1), TOTAL_TIMEOUT)
}

/// PD's leader, with a connection to it.
#[derive(Clone)]
pub(super) struct Leader {
    pub(super) url: String,
    pub(super) grpc: PdGrpcClient,
}

/// Calls PD's leader. All clones of a [`PdClient`](super::PdClient) share one.
pub(crate) struct LeaderClient {
    cluster_id: ClusterId,
    tls: Option<Arc<Tls>>,
    members: Mutex<Vec<String>>,
    /// Locked while a task looks for the leader, so that the others wait for its result.
    leader: tokio::sync::Mutex<LastLeader>,
}

/// The last known leader.
struct LastLeader {
    leader: Option<Leader>,
    /// A call to the leader has failed, so the next call looks for the leader again.
    has_failed: bool,
}

impl fmt::Debug for LeaderClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LeaderClient")
            .field("cluster_id", &self.cluster_id)
            .field("members", &self.members)
            .finish()
    }
}

impl LeaderClient {
    pub(super) async fn connect(urls: &[String], tls: &TlsConfig) -> Result<Self, Error> {
        let tls = Tls::load(tls)?;
        let mut members = normalize_urls(urls, tls.is_some())?;
        let mut attempts = attempts();
        loop {
            match Box::pin(find_leader(&mut members, tls.as_deref(), None)).await {
                Ok((cluster_id, leader)) => {
                    info!(%cluster_id, leader = %leader.url, members = ?members, "found PD");
                    let leader = LastLeader { leader: Some(leader), has_failed: false };
                    let members = Mutex::new(members);
                    let leader = tokio::sync::Mutex::new(leader);
                    return Ok(LeaderClient { cluster_id, tls, members, leader });
                }
                Err(error) => {
                    if !attempts.wait(Duration::ZERO).await {
                        return Err(error);
                    }
                    debug!(%error, "looking for PD's leader");
                }
            }
        }
    }

    pub(super) fn cluster_id(&self) -> ClusterId {
        self.cluster_id
    }

    pub(super) fn tls(&self) -> Option<&Tls> {
        self.tls.as_deref()
    }

    pub(super) fn header(&self) -> RequestHeader {
        RequestHeader { cluster_id: self.cluster_id.0, sender_id: 0 }
    }

    pub(super) fn member_urls(&self) -> Vec<String> {
        self.members.lock().clone()
    }

    /// Returns the leader. If it is not known, asks each member once.
    pub(super) async fn leader(&self) -> Result<Leader, Error> {
        let mut last_leader = self.leader.lock().await;
        if let Some(leader) = &last_leader.leader
            && !last_leader.has_failed
        {
            return Ok(leader.clone());
        }
        let mut members = self.member_urls();
        let search = find_leader(&mut members, self.tls.as_deref(), Some(self.cluster_id));
        let result = Box::pin(search).await;
        *self.members.lock() = members;
        let previous = last_leader.leader.take();
        let (_, leader) = result?;
        // Log only a change of the leader. PD may refuse calls although it has a leader, for
        // example until the first store has joined.
        if previous.is_none_or(|previous| previous.url != leader.url) {
            info!(leader = %leader.url, "PD has a leader again");
        }
        *last_leader = LastLeader { leader: Some(leader.clone()), has_failed: false };
        Ok(leader)
    }

    /// Notes that a call to the leader at `url` has failed, so that the next call looks for the
    /// leader again. Does nothing if another task has already found another leader.
    pub(super) async fn note_failure(&self, url: &str) {
        let mut last_leader = self.leader.lock().await;
        if last_leader.leader.as_ref().is_some_and(|leader| leader.url == url) {
            last_leader.has_failed = true;
        }
    }

    /// Calls the leader. Retries, following leader changes, until the call succeeds or times out.
    pub(super) async fn call<R, Fut>(
        &self,
        call: &'static str,
        send: impl Fn(PdGrpcClient) -> Fut,
        header_of: fn(&R) -> Option<&ResponseHeader>,
    ) -> Result<R, Error>
    where
        Fut: Future<Output = Result<Response<R>, Status>>,
    {
        let mut attempts = attempts();
        loop {
            let error = match self.leader().await {
                Err(error) => error,
                Ok(leader) => {
                    let answer = timeout(CALL_TIMEOUT, Box::pin(send(leader.grpc.clone()))).await;
                    let answer =
                        answer.unwrap_or_else(|_| Err(no_answer())).map(Response::into_inner);
                    let error = match answer {
                        Ok(answer) => {
                            match self.header_error(call, &leader.url, header_of(&answer)) {
                                None => return Ok(answer),
                                Some(error) => error,
                            }
                        }
                        Err(status) => {
                            let is_fatal = status.code() == Code::Unimplemented;
                            let error = call_error(call, &leader.url, attempts.elapsed(), status);
                            if is_fatal {
                                return Err(error);
                            }
                            error
                        }
                    };
                    self.note_failure(&leader.url).await;
                    error
                }
            };
            if !error.is_retryable() || !attempts.wait(Duration::ZERO).await {
                return Err(error);
            }
            debug!(%error, "calling PD again");
        }
    }

    /// The error in the header of an answer, if any.
    pub(super) fn header_error(
        &self,
        call: &'static str,
        endpoint: &str,
        header: Option<&ResponseHeader>,
    ) -> Option<Error> {
        header_error(call, endpoint, header?, self.cluster_id)
    }
}

pub(super) fn no_answer() -> Status {
    Status::deadline_exceeded(format!("no answer within {CALL_TIMEOUT:?}"))
}

pub(super) fn call_error(
    call: &'static str,
    endpoint: &str,
    waited: Duration,
    status: Status,
) -> Error {
    Error::CallFailed { call, endpoint: endpoint.to_owned(), waited, status: Box::new(status) }
}

fn header_error(
    call: &'static str,
    endpoint: &str,
    header: &ResponseHeader,
    expected: ClusterId,
) -> Option<Error> {
    let error = header.error.as_ref().filter(|error| error.r#type() != ErrorType::Ok);
    if let Some(error) = error {
        let message = format!("{}: {}", error.r#type().as_str_name(), error.message);
        return Some(Error::PdRefused { call, endpoint: endpoint.to_owned(), message });
    }
    let actual = ClusterId(header.cluster_id);
    (actual != expected).then(|| Error::WrongCluster {
        endpoint: endpoint.to_owned(),
        expected,
        actual,
    })
}

/// Asks the members for the leader, one after the other. Also adds unknown members from the answers
/// to `members`.
async fn find_leader(
    members: &mut Vec<String>,
    tls: Option<&Tls>,
    expected_cluster: Option<ClusterId>,
) -> Result<(ClusterId, Leader), Error> {
    let urls = members.join(",");
    let mut last_error = String::from("there is no address");
    for url in members.clone() {
        let (grpc, answer) = match fetch_member_list(&url, tls).await {
            Ok(answer) => answer,
            Err(error) => {
                last_error = error.to_string();
                continue;
            }
        };
        let header = answer.header.clone().unwrap_or_default();
        let cluster_id = ClusterId(header.cluster_id);
        let expected = expected_cluster.unwrap_or(cluster_id);
        if let Some(error) = header_error("GetMembers", &url, &header, expected) {
            if !error.is_retryable() {
                return Err(error);
            }
            last_error = error.to_string();
            continue;
        }
        let normalize_urls = |urls: &[String]| -> Vec<String> {
            urls.iter().filter_map(|url| normalize_url(url, tls.is_some()).ok()).collect()
        };
        for member_url in
            answer.members.iter().flat_map(|member| normalize_urls(&member.client_urls))
        {
            if !members.contains(&member_url) {
                members.push(member_url);
            }
        }
        let Some(leader) = &answer.leader else {
            last_error = format!("{url} knows no leader");
            continue;
        };
        let leader_urls = normalize_urls(&leader.client_urls);
        if leader_urls.contains(&url) {
            return Ok((cluster_id, Leader { url, grpc }));
        }
        for leader_url in leader_urls {
            // Probe the leader: it may have died without the other members noticing yet.
            match fetch_member_list(&leader_url, tls).await {
                Ok((grpc, _)) => return Ok((cluster_id, Leader { url: leader_url, grpc })),
                Err(error) => last_error = error.to_string(),
            }
        }
    }
    Err(Error::NoPdLeader { urls, last_error })
}

async fn fetch_member_list(
    url: &str,
    tls: Option<&Tls>,
) -> Result<(PdGrpcClient, GetMembersResponse), Error> {
    // A list of regions with long keys exceeds the default of 4 MiB.
    let mut grpc = PdGrpcClient::new(channel(url, tls)?).max_decoding_message_size(usize::MAX);
    let call = grpc.get_members(GetMembersRequest { header: None });
    let answer = timeout(CALL_TIMEOUT, call)
        .await
        .unwrap_or_else(|_| Err(no_answer()))
        .map_err(|status| call_error("GetMembers", url, Duration::ZERO, status))?;
    Ok((grpc, answer.into_inner()))
}
