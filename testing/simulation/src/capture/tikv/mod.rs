//! A small model of TiKV and PD, as the change feed shows them.
//!
//! - `regions`: regions that split, merge and move, and PD, which learns of it later;
//! - `transactions`: concurrent transactions of all kinds, some of which are abandoned;
//! - `feed`: the subscriptions of one pump, and the order in which messages arrive;
//! - `wire`: the encoding of these messages.

pub(super) mod feed;
pub(super) mod regions;
pub(crate) mod transactions;
pub(super) mod wire;

use std::collections::BTreeMap;
use std::time::Duration;

use binlog_capture::{Images, KeyRange, everything};
use rand::RngExt as _;
use rand::rngs::SmallRng;

use self::regions::{Regions, encode};
use self::transactions::{Key, Transactions};
use crate::rows::{Change, Value};

pub(super) const STORES: u64 = 3;

#[derive(Debug)]
pub(crate) struct Tikv {
    pub(crate) regions: Regions,
    pub(crate) transactions: Transactions,
    /// The stores that do not answer, and when they return.
    pub(super) down: BTreeMap<u64, Duration>,
    /// Keys of rows, of indexes and of the schema.
    pub(crate) keys: Vec<Key>,
    /// What the pumps capture.
    pub(super) ranges: Vec<KeyRange>,
    /// The keys whose changes the pumps must return, each with its place in `keys`.
    captured_keys: BTreeMap<Key, u8>,
}

impl Tikv {
    pub(super) fn new(rng: &mut SmallRng) -> Self {
        let table = |id: u8| [b"t\x80\0\0\0\0\0\0".as_slice(), &[id]].concat();
        let row = |n: u8| [table(n % 5).as_slice(), b"_r\x80\0\0\0\0\0\0", &[n]].concat();
        let index = |n: u8| [table(n % 5).as_slice(), b"_i\x80\0\0\0\0\0\0\x01", &[n]].concat();
        let schema = |n: u8| [b"mDB:".as_slice(), &[n]].concat();
        let keys: Vec<Key> =
            (0..40).map(row).chain((0..8).map(index)).chain((0..4).map(schema)).collect();
        let ranges = match rng.random_range(0..3) {
            0 => [1, 4].map(KeyRange::of_table).to_vec(),
            _ => everything(),
        };
        let is_captured = |key: &Key| {
            let encoded = encode(key);
            let is_index = key.get(9..11) == Some(b"_i");
            !is_index && ranges.iter().any(|range| range.start <= encoded && encoded < range.end)
        };
        let captured_keys =
            keys.iter().cloned().zip(0..).filter(|(key, _)| is_captured(key)).collect();
        let regions = Regions::new();
        let transactions = Transactions::new();
        Tikv { regions, transactions, down: BTreeMap::new(), keys, ranges, captured_keys }
    }

    /// Converts the change of a key to one of a row. `None`: the pumps do not capture the key.
    pub(super) fn row_change(&self, key: &[u8], images: &Images) -> Option<Change> {
        let key = *self.captured_keys.get(key)?;
        let value = |image: &Option<Box<[u8]>>| {
            image.as_ref().map(|bytes| Value { unique: key, other: bytes[0] })
        };
        Some(Change { key, old: value(&images.old), new: value(&images.new) })
    }
}
