//! Converts errors into gRPC statuses.
//!
//! A Go pump returns the code `Unknown` and a message for every failed call, and TiDB matches on
//! some of these messages, so `binlog.Pump` does the same. Our own service uses specific codes and
//! typed details.

use axum::http::{HeaderValue, Response};
use binlog_proto::store::error_detail::Kind;
use binlog_proto::store::{NotOnline, NotYet, Purged, SchemaNotYet, WrongCluster, WrongStore};
use binlog_proto::typed_status;
use binlog_storage::Error;
use binlog_types::{ClusterId, CommitTs, Gap, SchemaVersion, StartTs, StoreUuid};
use tonic::{Code, Status};

use crate::serving::request_body::oversize_text;

/// The request is for another cluster. Uses the Go implementation's message.
pub(super) fn wrong_cluster(requested: u64, own_cluster: ClusterId, code: Code) -> Status {
    let text = format!("cluster ID are mismatch, {requested} vs {own_cluster}");
    typed_status(code, text, Kind::WrongCluster(WrongCluster { requested, own: own_cluster.0 }))
}

/// The pump does not accept prewrites in its current state. Uses the Go implementation's message.
pub(super) fn not_online(state: &'static str) -> Status {
    typed_status(
        Code::Unknown,
        format!("no online: {state}"),
        Kind::NotOnline(NotOnline { state: state.to_owned() }),
    )
}

/// The prewrite has no primary key, so the pump cannot ask TiKV for the outcome.
pub(super) fn without_key(start_ts: StartTs) -> Status {
    Status::unknown(format!(
        "the prewrite binlog of transaction {start_ts} has no prewrite_key: without it, the pump \
         cannot ask TiKV for the outcome"
    ))
}

/// The pump's store has changed since the client last read from it.
pub(super) fn wrong_store(requested: &[u8], own_store: StoreUuid) -> Status {
    let text = format!(
        "the pump has another store than before ({own_store}): its data directory was restored or \
         replaced, so binlogs that were already read may be missing or different here"
    );
    let detail =
        WrongStore { requested: requested.to_vec().into(), own: own_store.0.to_vec().into() };
    typed_status(Code::FailedPrecondition, text, Kind::WrongStore(detail))
}

/// The range starts below the safe point, up to which binlogs are deleted.
pub(super) fn purged(safe_point: CommitTs) -> Status {
    let text = format!("binlogs at or below {safe_point} are purged");
    typed_status(Code::OutOfRange, text, Kind::Purged(Purged { safe_point: safe_point.raw() }))
}

/// The range ends above the watermark, up to which binlogs are complete.
pub(super) fn not_yet(through: CommitTs, watermark: CommitTs) -> Status {
    let text = format!("binlogs are complete up to {watermark}, not yet up to {through}");
    typed_status(Code::Unavailable, text, Kind::NotYet(NotYet { watermark: watermark.raw() }))
}

/// The schema history does not contain the wanted version or job yet.
pub(super) fn schema_not_yet(wanted: &str, known: SchemaVersion) -> Status {
    let text = format!(
        "the schema history is complete up to version {known}; {wanted} has not arrived yet"
    );
    typed_status(
        Code::Unavailable,
        text,
        Kind::SchemaNotYet(SchemaNotYet { known_version: known.0 }),
    )
}

pub(super) fn stopping() -> Status {
    Status::unavailable("the pump is shutting down")
}

/// Binlogs are missing in the range, and the client did not accept this gap.
pub(super) fn gap(gap: &Gap) -> Status {
    let text = format!("binlogs are missing in {}: {}", gap.range, gap.reason);
    typed_status(Code::DataLoss, text, Kind::Gap(gap.into()))
}

/// Converts an error of the store to a status of our own service.
pub(super) fn from_store_error(error: &Error) -> Status {
    use binlog_storage::ErrorKind as K;
    if let Error::Purged { safe_point } = error {
        return purged(*safe_point);
    }
    let code = match error.kind() {
        K::Closed | K::Unavailable => Code::Unavailable,
        K::Invalid => Code::InvalidArgument,
        K::Corrupted => Code::DataLoss,
        K::NoSpace => Code::ResourceExhausted,
        K::Purged => Code::OutOfRange,
        K::Internal => Code::Internal,
    };
    Status::new(code, error.to_string())
}

/// Replaces tonic's error for an oversize message with that of grpc-go, which the Go implementation
/// uses. TiDB looks for the code `ResourceExhausted` and the text `received message larger than
/// max`. This is the only place that depends on tonic's error messages.
pub(crate) fn use_original_oversize_error<B>(mut response: Response<B>) -> Response<B> {
    let headers = response.headers_mut();
    if headers.get("grpc-status").is_none_or(|code| code != "11" && code != "8") {
        return response;
    }
    let sizes = headers
        .get("grpc-message")
        .and_then(|message| message.to_str().ok())
        .and_then(|message| parse_oversize(&message.replace("%20", " ")));
    if let Some((size, limit)) = sizes {
        let text = oversize_text(size, limit);
        if let Ok(value) = HeaderValue::from_str(&text.replace(' ', "%20")) {
            headers.insert("grpc-status", HeaderValue::from_static("8"));
            headers.insert("grpc-message", value);
        }
    }
    response
}

/// Reads the size of the message and the limit from tonic's text.
fn parse_oversize(text: &str) -> Option<(String, String)> {
    if let Some((_, rest)) = text.split_once("decoded message length too large: found ") {
        let (size, limit) = rest.split_once(" bytes, the limit is: ")?;
        return Some((size.to_owned(), limit.trim_end_matches(" bytes").to_owned()));
    }
    // A compressed message: its full size is not known.
    let (_, rest) = text.split_once("Error decompressing: size limit, of ")?;
    let (limit, _) = rest.split_once(" bytes")?;
    Some((format!("over {limit}"), limit.to_owned()))
}
