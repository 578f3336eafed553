//! Generates the payloads of prewrite binlogs, in TiDB's encoding.
//!
//! The store's costs are dominated by zstd, whose speed depends on the data. The default payload
//! therefore imitates sysbench's `oltp_write_only`: the same table, statements and value
//! distributions. The benchmark `compress` compares it with a recording of the real thing.

use binlog_proto::binlog::{Binlog, BinlogType, MutationType, PrewriteValue, TableMutation};
use binlog_proto::prewrite_body;
use bytes::Bytes;
use prost::Message as _;
use prost::encoding::encode_varint;
use rand::rngs::SmallRng;
use rand::{Rng as _, RngExt as _, SeedableRng as _};

/// The flags that precede a value in TiDB's row format 1.
const VARINT: u8 = 0x08;
const COMPACT_BYTES: u8 = 0x02;

/// The range of sysbench's columns `id` and `k`.
const TABLE_ROWS: u64 = 1_000_000;
/// sysbench's columns `c` and `pad` are groups of 11 random digits, separated by hyphens.
const GROUP_BYTES: usize = 12;
const C_BYTES: usize = 10 * GROUP_BYTES - 1;
const PAD_BYTES: usize = 5 * GROUP_BYTES - 1;
/// The approximate size of an encoded row.
const ROW_BYTES: usize = C_BYTES + PAD_BYTES + 22;

/// What the rows of a transaction look like.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum PayloadKind {
    /// Updates, deletes and inserts of sysbench's rows.
    Sysbench,
    /// One row that is half random bytes and half one repeated character.
    Synthetic,
}

/// Generates transactions of about the same size. The same seed gives the same bytes.
pub(crate) struct Payloads {
    kind: PayloadKind,
    size: usize,
    rng: SmallRng,
    /// The position in sysbench's cycle of statements, which continues across transactions.
    statement: usize,
    /// The id that the last DELETE removed, which the next INSERT uses.
    deleted_id: u64,
    /// By how much the last transaction was too long.
    excess: usize,
}

impl Payloads {
    pub(crate) fn new(kind: PayloadKind, seed: u64, size: usize) -> Self {
        let rng = SmallRng::seed_from_u64(seed);
        Payloads { kind, size: size.max(64), rng, statement: 0, deleted_id: 0, excess: 0 }
    }

    /// The prewrite binlog of the next transaction.
    pub(crate) fn prewrite(&mut self, start_ts: u64) -> Binlog {
        let mutation = match self.kind {
            PayloadKind::Sysbench => self.sysbench_rows(),
            PayloadKind::Synthetic => self.synthetic_row(start_ts),
        };
        let mutations = vec![TableMutation { table_id: 100, ..mutation }];
        let value = PrewriteValue { schema_version: 1, mutations };
        Binlog {
            tp: BinlogType::Prewrite as i32,
            start_ts: start_ts as i64,
            prewrite_key: Some(key(start_ts)),
            prewrite_value: Some(value.encode_to_vec().into()),
            ..Binlog::default()
        }
    }

    /// The payload that the store keeps for the next transaction.
    pub(crate) fn payload(&mut self, start_ts: u64) -> Bytes {
        prewrite_body(&self.prewrite(start_ts)).encode_to_vec().into()
    }

    /// Runs sysbench's statements in turn, until the transactions so far have their average size.
    fn sysbench_rows(&mut self) -> TableMutation {
        let mut out = Vec::with_capacity(self.size + 2 * ROW_BYTES);
        let mut changes = Vec::with_capacity(self.size / ROW_BYTES + 1);
        while out.is_empty() || self.excess + out.len() < self.size {
            changes.push((self.put_statement(&mut out), out.len()));
        }
        self.excess = (self.excess + out.len() - self.size).min(2 * ROW_BYTES);
        let mut rest = Bytes::from(out);
        let total = rest.len();
        let mut mutation = TableMutation::default();
        for (change, end) in changes {
            let rows = match change {
                MutationType::Insert => &mut mutation.inserted_rows,
                MutationType::Update => &mut mutation.updated_rows,
                _ => &mut mutation.deleted_rows,
            };
            rows.push(rest.split_to(rest.len() - (total - end)));
            mutation.sequence.push(change as i32);
        }
        mutation
    }

    /// Appends the row images of the next statement.
    fn put_statement(&mut self, out: &mut Vec<u8>) -> MutationType {
        let row = Row::random(&mut self.rng);
        self.statement += 1;
        match self.statement % 4 {
            1 => {
                row.put(out);
                Row { k: row.k + 1, ..row }.put(out);
                MutationType::Update
            }
            2 => {
                row.put(out);
                Row { c: digits(&mut self.rng), ..row }.put(out);
                MutationType::Update
            }
            3 => {
                self.deleted_id = row.id;
                row.put(out);
                MutationType::DeleteRow
            }
            _ => {
                // An inserted row starts with its handle, in place of the primary key column.
                put_int(self.deleted_id, out);
                row.put_values(out);
                MutationType::Insert
            }
        }
    }

    fn synthetic_row(&mut self, start_ts: u64) -> TableMutation {
        let mut value = vec![b'x'; self.size];
        self.rng.fill_bytes(&mut value[..self.size / 2]);
        let mut row = Vec::with_capacity(self.size + 32);
        put_int(start_ts, &mut row);
        put_text(2, &value, &mut row);
        TableMutation {
            inserted_rows: vec![row.into()],
            sequence: vec![MutationType::Insert as i32],
            ..TableMutation::default()
        }
    }
}

/// A row of sysbench's table.
#[derive(Clone, Copy)]
struct Row {
    id: u64,
    k: u64,
    c: [u8; C_BYTES],
    pad: [u8; PAD_BYTES],
}

impl Row {
    fn random(rng: &mut SmallRng) -> Self {
        let [id, k] = [(); 2].map(|()| rng.random_range(1..=TABLE_ROWS));
        Row { id, k, c: digits(rng), pad: digits(rng) }
    }

    /// Appends each column as its id and its value.
    fn put(&self, out: &mut Vec<u8>) {
        put_int(1, out);
        put_int(self.id, out);
        self.put_values(out);
    }

    /// Appends all columns except the primary key.
    fn put_values(&self, out: &mut Vec<u8>) {
        put_int(2, out);
        put_int(self.k, out);
        put_text(3, &self.c, out);
        put_text(4, &self.pad, out);
    }
}

/// Groups of random digits. The clients share the CPUs with the store, so this must be cheap.
fn digits<const N: usize>(rng: &mut SmallRng) -> [u8; N] {
    let mut text = [0; N];
    rng.fill_bytes(&mut text);
    for byte in &mut text {
        *byte = b'0' + ((u16::from(*byte) * 10) >> 8) as u8;
    }
    text.iter_mut().skip(GROUP_BYTES - 1).step_by(GROUP_BYTES).for_each(|byte| *byte = b'-');
    text
}

/// Appends a non-negative integer, zigzag-encoded.
fn put_int(value: u64, out: &mut Vec<u8>) {
    out.push(VARINT);
    encode_varint(value << 1, out);
}

fn put_text(column_id: u64, text: &[u8], out: &mut Vec<u8>) {
    put_int(column_id, out);
    out.push(COMPACT_BYTES);
    encode_varint((text.len() as u64) << 1, out);
    out.extend_from_slice(text);
}

/// The key of the transaction's row in TiKV.
pub(crate) fn key(start_ts: u64) -> Bytes {
    let mut key = b"t\x80\0\0\0\0\0\0\x64_r".to_vec();
    key.extend_from_slice(&(start_ts ^ 1 << 63).to_be_bytes());
    key.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payloads_have_the_requested_size_on_average() {
        for kind in [PayloadKind::Sysbench, PayloadKind::Synthetic] {
            for size in [1024, 16_384, 1 << 20] {
                let mut payloads = Payloads::new(kind, 1, size);
                let total: usize = (1..=20).map(|start| payloads.payload(start).len()).sum();
                let ratio = total as f64 / 20.0 / size as f64;
                assert!((0.95..1.1).contains(&ratio), "{kind:?}, {size} bytes: {ratio}");
            }
        }
    }
}
