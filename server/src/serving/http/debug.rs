//! Debugging endpoints: look up a single binlog, and trigger GC.

use std::fmt::Write as _;

use axum::extract::{Path, State};
use axum::response::Response;
use binlog_proto::binlog::{Binlog, BinlogType, MutationType, PrewriteValue};
use binlog_proto::kvrpcpb::{MvccInfo, Op};
use binlog_proto::{PrewriteBody, decode_extra};
use binlog_storage::LookupResult;
use binlog_types::Ts;
use bytes::Bytes;
use prost::Message;

use super::text::text;
use crate::context::SharedContext;

/// Shown instead of the rows if a transaction is too large for this endpoint.
const ROWS_TOO_LARGE: &str =
    "\n\n PrewriteValue: \n<more than 4 MiB: `binlog-tools dump-range` shows it after the commit>";

/// `GET /debug/binlog/{ts}`: shows the prewrite with this start_ts, or the commit with this
/// commit_ts.
pub(super) async fn binlog(
    State(context): State<SharedContext>,
    Path(ts): Path<String>,
) -> Response {
    let Ok(ts) = ts.parse::<i64>().map(|ts| ts as u64) else {
        return text(format!("invalid parameter ts: {ts}"));
    };
    let store = context.store.clone();
    let read_records = move || -> Result<Vec<(Option<Bytes>, String)>, String> {
        let records = store.lookup(Ts::new(ts)).map_err(|error| error.to_string())?;
        let to_text = |record| {
            let DecodedRecord { binlog, omits_rows } = decode_record(record)?;
            let mut out = to_compact_text(&binlog);
            if omits_rows {
                out.push_str(ROWS_TOO_LARGE);
            }
            Ok((binlog.prewrite_key, out))
        };
        records.into_iter().map(to_text).collect()
    };
    let read_error = |reason: &str| text(format!("fail read binlog by ts: {ts}: {reason}"));
    match tokio::task::spawn_blocking(read_records).await {
        Ok(Ok(records)) if records.is_empty() => read_error("leveldb: not found"),
        Ok(Ok(records)) => {
            let mut out = Vec::new();
            for (key, mut record) in records {
                if let Some(key) = key.filter(|key| !key.is_empty()) {
                    push_mvcc_info(&context, &key, &mut record).await;
                }
                out.push(record);
            }
            text(out.join("\n\n"))
        }
        Ok(Err(reason)) => read_error(&reason),
        Err(_) => read_error("the pump is shutting down"),
    }
}

/// Appends what TiKV knows about the transaction's primary key.
async fn push_mvcc_info(context: &SharedContext, key: &[u8], out: &mut String) {
    let Some(outcomes) = &context.outcomes else { return };
    match outcomes.tikv.mvcc_get_by_key(key).await {
        Ok(info) => {
            out.push_str("\n\n GetMvccByEncodedKey: \n");
            push_versions(out, &info);
        }
        Err(error) => {
            let _ = write!(out, "GetMvccByEncodedKey failed: {error}");
        }
    }
}

/// `POST /debug/gc/trigger`: starts GC, unless it is running.
pub(super) async fn trigger_gc(State(context): State<SharedContext>) -> Response {
    text(if context.gc.request() { "trigger gc success\n" } else { "gc is working\n" })
}

struct DecodedRecord {
    binlog: Binlog,
    /// Whether the rows are left out, because they are too large.
    omits_rows: bool,
}

/// Reconstructs the message that TiDB sent.
fn decode_record(record: LookupResult) -> Result<DecodedRecord, String> {
    let add_body = |payload: Bytes, head: Binlog| {
        let body = PrewriteBody::decode(payload).map_err(|e| e.to_string())?;
        let binlog = Binlog {
            prewrite_value: body.prewrite_value,
            ddl_query: body.ddl_query,
            ddl_job_id: body.ddl_job_id,
            ddl_schema_state: body.ddl_schema_state,
            ..head
        };
        Ok(DecodedRecord { binlog, omits_rows: false })
    };
    let decode_key = |extra: &[u8]| {
        decode_extra(extra).map(|key| key.map(|key| key.to_vec().into())).map_err(|e| e.to_string())
    };
    match record {
        LookupResult::Prewrite { prewrite, payload_complete, .. } => {
            let prewrite_key = Some(prewrite.key);
            let head =
                Binlog { start_ts: prewrite.start_ts.as_i64(), prewrite_key, ..Binlog::default() };
            if payload_complete {
                add_body(prewrite.payload, head)
            } else {
                Ok(DecodedRecord { binlog: head, omits_rows: true })
            }
        }
        LookupResult::Commit(commit) => {
            let binlog = Binlog {
                tp: BinlogType::Commit as i32,
                start_ts: commit.start_ts.as_i64(),
                commit_ts: commit.commit_ts.as_i64(),
                prewrite_key: decode_key(&commit.extra)?,
                ..Binlog::default()
            };
            Ok(DecodedRecord { binlog, omits_rows: false })
        }
        LookupResult::Record(fragments) => {
            let (Some(first_fragment), Some(last_fragment)) = (fragments.first(), fragments.last())
            else {
                return Err("a record without fragments".to_owned());
            };
            let head = Binlog {
                tp: if first_fragment.fake { BinlogType::Rollback } else { BinlogType::Commit }
                    as i32,
                start_ts: first_fragment.start_ts.as_i64(),
                commit_ts: first_fragment.commit_ts.as_i64(),
                prewrite_key: decode_key(&first_fragment.extra)?,
                ..Binlog::default()
            };
            if !last_fragment.last {
                return Ok(DecodedRecord { binlog: head, omits_rows: true });
            }
            let payloads: Vec<&[u8]> =
                fragments.iter().map(|fragment| fragment.payload.as_ref()).collect();
            add_body(payloads.concat().into(), head)
        }
        other => Err(format!("{other}")),
    }
}

/// Formats the message like Go's compact text format: without zero values, and with a space after
/// each field.
fn to_compact_text(binlog: &Binlog) -> String {
    let mut out = format!("tp:{} ", binlog.tp().as_str_name());
    push_field(&mut out, "start_ts", binlog.start_ts);
    push_field(&mut out, "commit_ts", binlog.commit_ts);
    push_quoted(&mut out, "prewrite_key", binlog.prewrite_key.as_deref());
    push_quoted(&mut out, "ddl_query", binlog.ddl_query.as_deref());
    push_field(&mut out, "ddl_job_id", binlog.ddl_job_id);
    push_field(&mut out, "ddl_schema_state", i64::from(binlog.ddl_schema_state));
    if let Some(value) = binlog.prewrite_value.as_ref().filter(|value| !value.is_empty()) {
        out.push_str("\n\n PrewriteValue: \n");
        match PrewriteValue::decode(value.as_ref()) {
            Ok(value) => push_rows(&mut out, &value),
            Err(_) => out.push_str("<Unmarshallable>"),
        }
    }
    out
}

fn push_rows(out: &mut String, value: &PrewriteValue) {
    push_field(out, "schema_version", value.schema_version);
    for mutation in &value.mutations {
        out.push_str("mutations:<");
        push_field(out, "table_id", mutation.table_id);
        for (name, rows) in [
            ("inserted_rows", &mutation.inserted_rows),
            ("updated_rows", &mutation.updated_rows),
            ("deleted_pks", &mutation.deleted_pks),
            ("deleted_rows", &mutation.deleted_rows),
        ] {
            for row in rows {
                push_quoted(out, name, Some(row));
            }
        }
        for kind in &mutation.sequence {
            match MutationType::try_from(*kind) {
                // Writing to a String cannot fail.
                Ok(kind) => {
                    let _ = write!(out, "sequence:{} ", kind.as_str_name());
                }
                Err(_) => {
                    let _ = write!(out, "sequence:{kind} ");
                }
            }
        }
        out.push_str("> ");
    }
}

/// Formats TiKV's answer as Go prints it: `info:<lock:<…> writes:<…> values:<…> >`.
fn push_versions(out: &mut String, info: &MvccInfo) {
    out.push_str("info:<");
    if let Some(lock) = &info.lock {
        out.push_str("lock:<");
        push_op(out, lock.r#type);
        push_field(out, "start_ts", lock.start_ts);
        push_bytes(out, "primary", &lock.primary);
        push_bytes(out, "short_value", &lock.short_value);
        out.push_str("> ");
    }
    for write in &info.writes {
        out.push_str("writes:<");
        push_op(out, write.r#type);
        push_field(out, "start_ts", write.start_ts);
        push_field(out, "commit_ts", write.commit_ts);
        push_bytes(out, "short_value", &write.short_value);
        out.push_str("> ");
    }
    for value in &info.values {
        out.push_str("values:<");
        push_field(out, "start_ts", value.start_ts);
        push_bytes(out, "value", &value.value);
        out.push_str("> ");
    }
    out.push_str("> ");
}

fn push_op(out: &mut String, op: i32) {
    match Op::try_from(op) {
        Ok(Op::Put) => {}
        Ok(op) => out.push_str(&format!("type:{} ", op.as_str_name())),
        Err(_) => out.push_str(&format!("type:{op} ")),
    }
}

fn push_field<N: Default + PartialEq + std::fmt::Display>(out: &mut String, name: &str, value: N) {
    if value != N::default() {
        let _ = write!(out, "{name}:{value} ");
    }
}

fn push_bytes(out: &mut String, name: &str, bytes: &[u8]) {
    if !bytes.is_empty() {
        push_quoted(out, name, Some(bytes));
    }
}

/// Formats bytes as protobuf's text format does: printable ASCII as it is, everything else in
/// octal.
fn push_quoted(out: &mut String, name: &str, bytes: Option<&[u8]>) {
    let Some(bytes) = bytes else { return };
    let _ = write!(out, "{name}:\"");
    for &byte in bytes {
        match byte {
            b'\n' => out.push_str("\\n"),
            b'\r' => out.push_str("\\r"),
            b'\t' => out.push_str("\\t"),
            b'"' | b'\\' => {
                out.push('\\');
                out.push(char::from(byte));
            }
            0x20..0x7f => out.push(char::from(byte)),
            _ => {
                let _ = write!(out, "\\{byte:03o}");
            }
        }
    }
    out.push_str("\" ");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_gos() {
        let binlog = Binlog {
            tp: BinlogType::Commit as i32,
            start_ts: 5,
            commit_ts: 7,
            prewrite_key: Some(Bytes::from_static(b"t\x80\"k")),
            ..Binlog::default()
        };
        use binlog_proto::kvrpcpb::{MvccLock, MvccWrite};
        let info = MvccInfo {
            lock: Some(MvccLock {
                r#type: Op::Lock as i32,
                start_ts: 9,
                primary: "k".into(),
                ..Default::default()
            }),
            writes: vec![MvccWrite {
                r#type: 0,
                start_ts: 5,
                commit_ts: 7,
                short_value: "v".into(),
            }],
            ..Default::default()
        };
        let mut out = String::new();
        push_versions(&mut out, &info);
        assert_eq!(
            out,
            "info:<lock:<type:Lock start_ts:9 primary:\"k\" > writes:<start_ts:5 commit_ts:7 \
             short_value:\"v\" > > "
        );
        assert_eq!(
            to_compact_text(&binlog),
            "tp:Commit start_ts:5 commit_ts:7 prewrite_key:\"t\\200\\\"k\" "
        );
        let mutation = binlog_proto::binlog::TableMutation {
            table_id: 9,
            inserted_rows: vec!["r".into()],
            sequence: vec![MutationType::Insert as i32],
            ..Default::default()
        };
        let value = PrewriteValue { schema_version: 3, mutations: vec![mutation] }.encode_to_vec();
        let with = |value: Vec<u8>| Binlog { prewrite_value: Some(value.into()), ..binlog.clone() };
        let head = to_compact_text(&binlog) + "\n\n PrewriteValue: \n";
        let rows = "schema_version:3 mutations:<table_id:9 inserted_rows:\"r\" sequence:Insert > ";
        assert_eq!(to_compact_text(&with(value)), format!("{head}{rows}"));
        assert_eq!(to_compact_text(&with(vec![0xff])), format!("{head}<Unmarshallable>"));
    }
}
