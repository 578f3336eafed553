//! Types that all crates share: timestamps, ranges, gaps and fragments of the stream, ids, sizes,
//! clocks and TLS settings. This crate does no I/O.
//!
//! The glossary in CONTRIBUTING.md explains the terms.
//!
//! `ts` defines positions and ranges in the stream, and most other files build on it. `time`
//! converts timestamps from and to the text that users see. `gap` and `doubt` describe data that
//! may be missing or wrong.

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
pub use ts::{CommitTs, Range, RecordId, StartTs, Ts};
pub use zone::Zone;
