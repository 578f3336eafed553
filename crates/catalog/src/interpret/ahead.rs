//! Decodes the rows of coming records on several cores.
//!
//! Only the interpreter knows which plan is right for a record, once it gets there. So the threads guess the newest plan of
//! each table. If a DDL makes the guess wrong, or a row is invalid, the interpreter decodes those rows again.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use binlog_proto::PrewriteBody;
use binlog_proto::binlog::{PrewriteValue, TableMutation};
use binlog_types::TableId;
use bytes::Bytes;
use prost::Message as _;
use rayon::prelude::*;
use rayon::{ThreadPool, ThreadPoolBuilder};

use super::mutation::{DecodedRows, decode_rows};
use super::plans::Plans;

/// For less than this, waking the threads costs more than they save.
const MIN_BYTES: usize = 256 << 10;
/// The same for one record.
const MIN_RECORD_BYTES: usize = 1 << 10;
/// The interpreter's own thread still handles each row, so more threads would only wait for it.
const MAX_THREADS: usize = 4;

/// `None` with one core.
static THREADS: LazyLock<Option<ThreadPool>> = LazyLock::new(|| {
    let cores = std::thread::available_parallelism().ok().map(usize::from).filter(|cores| *cores > 1)?;
    ThreadPoolBuilder::new()
        .num_threads(cores.min(MAX_THREADS))
        .thread_name(|at| format!("decode-{at}"))
        .build()
        .ok()
});

/// A transaction, and the rows of each of its mutations that had a plan.
type Guess = (PrewriteValue, Vec<Option<DecodedRows>>);

/// The guesses, by the place of their encoded bytes. It keeps those bytes, so that no others can take that place.
#[derive(Debug, Default)]
pub(super) struct DecodedAhead(HashMap<(usize, usize), (Bytes, Guess)>);

impl DecodedAhead {
    pub(super) fn if_worthwhile<'a>(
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
        Some(THREADS.as_ref()?.install(|| Self::new(plans, values)))
    }

    fn new(plans: &Plans, values: Vec<Bytes>) -> Self {
        let entry = |value: Bytes| guess(plans, &value).map(|guess| (place(&value), (value, guess)));
        DecodedAhead(values.into_par_iter().filter_map(entry).collect())
    }

    /// Takes the guess for a `prewrite_value`. Without one, it decodes only the message.
    pub(super) fn take(&mut self, value: &Bytes) -> Result<Guess, prost::DecodeError> {
        match self.0.remove(&place(value)) {
            Some((_, guess)) => Ok(guess),
            None => Ok((PrewriteValue::decode(value.clone())?, Vec::new())),
        }
    }
}

fn place(bytes: &Bytes) -> (usize, usize) {
    (bytes.as_ptr().addr(), bytes.len())
}

fn guess(plans: &Plans, value: &[u8]) -> Option<Guess> {
    // The records of a message share one reference count, for which the threads would fight at each text.
    let value = PrewriteValue::decode(Bytes::copy_from_slice(value)).ok()?;
    let decode = |mutation: &TableMutation| {
        let plan = plans.newest(TableId(mutation.table_id))?;
        let mut changes = Vec::with_capacity(mutation.sequence.len());
        decode_rows(plan, mutation, |kind| changes.push(kind)).ok()?;
        Some(DecodedRows { plan: Arc::clone(plan), changes })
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
        let new = TableBuilder::new(TableId(10), "t", SchemaVersion(3)).column("id", ColumnType::bigint());
        let new = new
            .column("v", ColumnType::varchar(20))
            .column("w", ColumnType::int())
            .primary_key(&["id"])
            .build();
        let insert = |id| dml(2, 10, vec![insert_row(&old, id, &row(id, "a")).unwrap()]);
        let wide = insert_row(&new, 4, &[row(4, "b"), vec![Some(Value::Int(7))]].concat()).unwrap();
        let invalid = Mutation::Insert(Bytes::from_static(b"\xfe"));
        let records = [insert(2), dml(2, 10, vec![invalid]), ddl(101), insert(3), dml(3, 10, vec![wide])];
        let [plain, guessed] = [false, true].map(|guesses| {
            let mut interpreter = Interpreter::new(Start::Version(SchemaVersion(2)));
            let create = job(100, job_type::CREATE_TABLE, 10, 2, Some(&old));
            let objects = [vec![database()], create, job(101, job_type::ADD_COLUMN, 10, 3, Some(&new))];
            interpreter.add_schema_objects(objects.concat(), SchemaVersion(3)).unwrap();
            interpret(&mut interpreter, 21, &insert(1)).unwrap();
            if guesses {
                let values = records.iter().filter_map(|body| body.prewrite_value.clone()).collect();
                interpreter.ahead = DecodedAhead::new(&interpreter.plans, values);
                assert_eq!(
                    interpreter.ahead.0.values().filter(|(_, (_, rows))| rows[0].is_some()).count(),
                    3
                );
            }
            let results = Vec::from_iter(
                records.iter().zip(28..).map(|(body, ts)| interpret(&mut interpreter, ts, body)),
            );
            assert!(results[1].is_err() && interpreter.ahead.0.is_empty());
            format!("{results:?}")
        });
        assert!(plain.contains("Int(7)"), "{plain}");
        assert_eq!(plain, guessed);
    }
}
