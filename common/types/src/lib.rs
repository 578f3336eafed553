//! Types shared by all crates: timestamps, stream ranges, gaps and record fragments, IDs, byte
//! sizes, clocks and TLS configuration. This crate is the bottom layer of the workspace, and does
//! no I/O.
//!
//! TiDB represents start_ts, commit_ts, schema versions, and table and job IDs as plain integers.
//! Here each has its own newtype, so that the compiler rejects a mix-up. Stream ranges are
//! half-open: `(after, through]`.
//!
//! `ts` defines stream positions and ranges, on which most other modules build. `time` parses and
//! formats timestamps for users. `gap` describes ranges in which binlogs may be missing, and
//! `doubt` describes suspect tables, which may be inconsistent with the upstream.
//!
//! The glossary in CONTRIBUTING.md explains the terms.
//!
//! ```
//! use binlog_types::{CommitTs, Range, Ts, utc};
//!
//! // A TSO is a physical time in milliseconds, plus a logical counter.
//! let ts = Ts::compose(1_700_000_000_000, 3);
//! assert_eq!(utc(ts), "2023-11-14T22:13:20.000Z");
//!
//! // A range excludes its start and includes its end, so consecutive ranges never overlap.
//! let last_minute = Range { after: ts.minus_millis(60_000).into(), through: CommitTs::from(ts) };
//! assert!(last_minute.contains(last_minute.through));
//! assert!(!last_minute.contains(last_minute.after));
//! ```

mod action;
mod backoff;
mod bytesize;
mod clock;
mod doubt;
mod fragment;
mod gap;
mod hidden_values;
mod ids;
mod known_pumps;
mod relative_time;
mod ssl_mode;
mod stable_hash;
mod time;
mod tls;
mod transaction_id;
mod ts;
#[doc(hidden)]
pub mod varint;
mod zone;

pub use action::{ActionEntry, ActionResult};
#[doc(hidden)]
pub use backoff::Backoff;
pub use bytesize::{ByteSize, ParseByteSizeError};
pub use clock::{Clock, ClockHandle, ManualClock, SystemClock};
pub use doubt::{Doubt, DoubtCause};
pub use fragment::Fragment;
pub use gap::{Gap, GapReason, SourceGap};
pub use hidden_values::{
    HIDDEN_VALUE, hide_values, hides_values, message_without_values, server_message_without_values,
    value_for_message,
};
pub use ids::{ClusterId, JobId, NodeId, ParseNodeIdError, SchemaVersion, StoreUuid, TableId};
pub use known_pumps::{KnownPumps, REGISTRATION_TS_KEY};
#[doc(hidden)]
pub use relative_time::{absolute_time, relative_time};
#[doc(hidden)]
pub use ssl_mode::SslMode;
#[doc(hidden)]
pub use stable_hash::stable_hash;
pub use time::{
    Retention, TimeParseError, capped_seconds, is_plausible_ts, local_time, output_zone,
    parse_retention, parse_ts, parse_zone, set_output_zone, time_in_zone, utc, with_date,
};
pub use tls::TlsConfig;
pub use transaction_id::TransactionId;
pub use ts::{CommitTs, Range, RecordId, StartTs, Ts};
pub use zone::Zone;
