//! Encodes the first entry of an exported file, which names the store and the range of the records.
//!
//! It has the key of a record at commit_ts 0, which no scan reaches. Its value is [`checked`]:
//! store uuid ‖ after u64 ‖ through u64.

use binlog_types::{Range, StoreUuid};

use super::keys::LOG_KEY_LEN;
use super::{checked, meta};

pub(crate) const KEY: [u8; LOG_KEY_LEN] = [0; LOG_KEY_LEN];

pub(crate) fn encode(store: StoreUuid, range: Range) -> Vec<u8> {
    checked::encode(&[&store.0[..], &meta::encode_ranges(&[range])].concat())
}
