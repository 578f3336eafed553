//! Speculatively decodes the rows of upcoming records on worker threads.
//!
//! The correct decoding plan for a record is known only when the interpreter reaches it, so the
//! workers use the newest plan of each table. If a DDL invalidates that guess, or a row is invalid,
//! the interpreter decodes those rows again.
//!
//! If a worker is still busy with the next record, the interpreter decodes a later record instead
//! of waiting.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};

use binlog_proto::PrewriteBody;
use binlog_proto::binlog::{PrewriteValue, TableMutation};
use binlog_types::TableId;
use bytes::Bytes;
use parking_lot::Mutex;
use prost::Message as _;
use rayon_core::{ThreadPool, ThreadPoolBuilder};

use super::mutation::{DecodedRows, decode_rows};
use super::plans::{Plans, PlansByTable};

/// The minimum total size of the records. Below it, waking the workers costs more than they save.
const MIN_BYTES: usize = 256 << 10;
/// Records smaller than this are not worth handing to a worker.
const MIN_RECORD_BYTES: usize = 1 << 10;
/// The maximum number of workers. The interpreter's thread still handles each row, so more workers
/// would only wait for it.
const MAX_THREADS: usize = 3;

/// The pool of workers. `None` on a machine with one core.
static THREADS: LazyLock<Option<ThreadPool>> = LazyLock::new(|| {
    let cores =
        std::thread::available_parallelism().ok().map(usize::from).filter(|cores| *cores > 1)?;
    ThreadPoolBuilder::new()
        .num_threads((cores - 1).min(MAX_THREADS))
        .thread_name(|at| format!("decode-{at}"))
        .build()
        .ok()
});

/// A speculative result: a transaction, and the decoded rows of each mutation. An entry is `None`
/// if the table had no plan, or decoding failed.
type Guess = (PrewriteValue, Vec<Option<DecodedRows>>);

/// The records of one message, which the threads and the interpreter decode together.
#[derive(Debug, Default)]
struct Work {
    plans: Arc<PlansByTable>,
    records: Vec<Record>,
    /// The index of the first record that no thread has claimed.
    next: AtomicUsize,
}

#[derive(Debug)]
struct Record {
    /// The encoded `PrewriteValue`. Its address identifies the record, and holding the bytes keeps
    /// that address from being reused.
    value: Bytes,
    guess: OnceLock<Mutex<Option<Guess>>>,
}

impl Work {
    /// Claims the next record, and decodes it. Returns false if no record is left.
    fn decode_next(&self) -> bool {
        let index = self.next.fetch_add(1, Ordering::Relaxed);
        let Some(record) = self.records.get(index) else { return false };
        self.decode(record);
        true
    }

    /// Decodes a record, or waits for the thread that is already decoding it.
    fn decode<'a>(&self, record: &'a Record) -> &'a Mutex<Option<Guess>> {
        record
            .guess
            .get_or_init(|| Mutex::new(decode_with_newest_plans(&self.plans, &record.value)))
    }
}

#[derive(Debug, Default)]
pub(super) struct DecodedAhead {
    work: Arc<Work>,
    /// The index of each record in `work`, keyed by the address and length of its bytes.
    indexes: HashMap<(usize, usize), usize>,
}

impl DecodedAhead {
    pub(super) fn start_if_worthwhile<'a>(
        plans: &Plans,
        payloads: impl Iterator<Item = &'a Bytes>,
    ) -> Option<Self> {
        let large = payloads.filter(|payload| payload.len() >= MIN_RECORD_BYTES);
        let values = Vec::from_iter(
            large.filter_map(|payload| PrewriteBody::decode(payload.clone()).ok()?.prewrite_value),
        );
        if values.len() < 2 || values.iter().map(Bytes::len).sum::<usize>() < MIN_BYTES {
            return None;
        }
        let threads = THREADS.as_ref()?;
        Some(Self::new(plans, values).start_workers(threads))
    }

    fn new(plans: &Plans, values: Vec<Bytes>) -> Self {
        let indexes = values.iter().map(address_and_len).zip(0..).collect();
        let records =
            values.into_iter().map(|value| Record { value, guess: OnceLock::new() }).collect();
        let work = Work { plans: Arc::clone(&plans.by_table), records, next: AtomicUsize::new(0) };
        DecodedAhead { work: Arc::new(work), indexes }
    }

    fn start_workers(self, threads: &ThreadPool) -> Self {
        let work = Arc::downgrade(&self.work);
        threads.spawn_broadcast(
            move |_| while work.upgrade().is_some_and(|work| work.decode_next()) {},
        );
        self
    }

    /// Takes the workers' result for a `prewrite_value`. If there is none, decodes the protobuf
    /// message, but not its rows.
    pub(super) fn take(&mut self, value: &Bytes) -> Result<Guess, prost::DecodeError> {
        match self.take_guess(value) {
            Some(guess) => Ok(guess),
            None => Ok((PrewriteValue::decode(value.clone())?, Vec::new())),
        }
    }

    fn take_guess(&mut self, value: &Bytes) -> Option<Guess> {
        let record = self.work.records.get(self.indexes.remove(&address_and_len(value))?)?;
        while record.guess.get().is_none() && self.work.decode_next() {}
        let guess = self.work.decode(record).lock().take();
        if self.indexes.is_empty() {
            // Free the message now, because the next one may arrive much later.
            self.work = Arc::default();
        }
        guess
    }
}

fn address_and_len(bytes: &Bytes) -> (usize, usize) {
    (bytes.as_ptr().addr(), bytes.len())
}

fn decode_with_newest_plans(plans: &PlansByTable, value: &[u8]) -> Option<Guess> {
    // Copy the bytes first. All records of a message share one reference count, and the threads
    // would contend on it for each text value.
    let value = PrewriteValue::decode(Bytes::copy_from_slice(value)).ok()?;
    let decode = |mutation: &TableMutation| {
        let plan = plans.newest(TableId(mutation.table_id))?;
        let mut changes = Vec::with_capacity(mutation.sequence.len());
        decode_rows(&plan, mutation, |kind| changes.push(kind)).ok()?;
        Some(DecodedRows { plan, changes })
    };
    let rows = value.mutations.iter().map(decode).collect();
    Some((value, rows))
}

#[cfg(test)]
mod tests {
    use binlog_types::SchemaVersion;

    use super::*;
    use crate::encode::{Mutation, insert_row};
    use crate::interpret::tests::{database, ddl, dml, interpret, job, row, table};
    use crate::meta::job_type;
    use crate::{ColumnType, Interpreter, Start, TableBuilder, Value};

    #[test]
    fn results_are_the_same_across_a_ddl_and_an_invalid_row() {
        let old = table(10, "t", 2);
        let new = TableBuilder::new(TableId(10), "t", SchemaVersion(3))
            .column("id", ColumnType::bigint());
        let new = new
            .column("v", ColumnType::varchar(20))
            .column("w", ColumnType::int())
            .primary_key(&["id"])
            .build();
        let insert = |id| dml(2, 10, vec![insert_row(&old, id, &row(id, "a")).unwrap()]);
        let wide = insert_row(&new, 4, &[row(4, "b"), vec![Some(Value::Int(7))]].concat()).unwrap();
        let invalid = Mutation::Insert(Bytes::from_static(b"\xfe"));
        let records =
            [insert(2), dml(2, 10, vec![invalid]), ddl(101), insert(3), dml(3, 10, vec![wide])];
        let [plain, guessed] = [false, true].map(|guesses| {
            let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(2)));
            let create = job(100, job_type::CREATE_TABLE, 10, 2, Some(&old));
            let objects =
                [vec![database()], create, job(101, job_type::ADD_COLUMN, 10, 3, Some(&new))];
            interpreter.add_schema_objects(objects.concat(), SchemaVersion(3)).unwrap();
            interpret(&mut interpreter, 21, &insert(1)).unwrap();
            if guesses {
                let values =
                    records.iter().filter_map(|body| body.prewrite_value.clone()).collect();
                interpreter.ahead = DecodedAhead::new(&interpreter.plans, values);
                let work = &interpreter.ahead.work;
                let has_rows =
                    |record: &&Record| work.decode(record).lock().as_ref().unwrap().1[0].is_some();
                assert_eq!(work.records.iter().filter(has_rows).count(), 3);
            }
            let results = Vec::from_iter(
                records.iter().zip(28..).map(|(body, ts)| interpret(&mut interpreter, ts, body)),
            );
            let error = results[1].as_ref().unwrap_err().to_string();
            assert!(error.contains("unknown datum flag 0xfe"), "{error}");
            assert!(interpreter.ahead.work.records.is_empty());
            format!("{results:?}")
        });
        assert!(plain.contains("Int(7)"), "{plain}");
        assert_eq!(plain, guessed);
    }

    #[test]
    fn each_record_gets_its_own_rows_whether_the_threads_run_or_are_blocked() {
        let table = table(10, "t", 2);
        let insert = |id| dml(2, 10, vec![insert_row(&table, id, &row(id, "a")).unwrap()]);
        let records = Vec::from_iter((0..500).map(insert));
        let results = |threads: Option<&ThreadPool>| {
            let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(2)));
            let objects = [vec![database()], job(100, job_type::CREATE_TABLE, 10, 2, Some(&table))];
            interpreter.add_schema_objects(objects.concat(), SchemaVersion(2)).unwrap();
            if let Some(threads) = threads {
                let values =
                    records.iter().filter_map(|body| body.prewrite_value.clone()).collect();
                interpreter.ahead =
                    DecodedAhead::new(&interpreter.plans, values).start_workers(threads);
            }
            // A reader may skip records.
            let read = records.iter().zip(21..).filter(|(_, ts)| ts % 7 != 0);
            Vec::from_iter(
                read.map(|(body, ts)| {
                    format!("{:?}", interpret(&mut interpreter, ts, body).unwrap())
                }),
            )
        };
        let plain = results(None);
        let threads = ThreadPoolBuilder::new().num_threads(3).build().unwrap();
        for _ in 0..10 {
            assert_eq!(results(Some(&threads)), plain);
        }
        let gate = Arc::new(Mutex::new(()));
        let _closed = gate.lock();
        let shared = Arc::clone(&gate);
        threads.spawn_broadcast(move |_| drop(shared.lock()));
        assert_eq!(results(Some(&threads)), plain);
    }
}
