//! The time and memory limits of one statement.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use crate::context::Context;
use crate::error::{SqlError, SqlResult};
use crate::result::Value;

/// A session's `max_execution_time` can only lower this.
const MAX_TIME: Duration = Duration::from_secs(30);
/// For the plan, the indexes, the groups, the keys of a sort, and the result together.
const MAX_MEMORY: usize = 256 << 20;
const MAX_VALUE_BYTES: usize = 1 << 20;
/// The parser limits the depth of a tree, but an alias puts one branch on top of another.
const MAX_DEPTH: usize = 400;
const STEPS_BETWEEN_CHECKS: usize = 1 << 14;

/// Counts what a statement uses. Only one thread does, but SQLite's callbacks must be `Send`.
pub(crate) struct Budget {
    deadline: Instant,
    interrupted: Arc<AtomicBool>,
    steps: AtomicUsize,
    memory: AtomicUsize,
    depth: AtomicUsize,
    /// Says where a limit has first cut a value.
    pub(crate) warning: OnceLock<SqlError>,
}

impl Budget {
    pub(crate) fn new(context: &Context<'_>) -> SqlResult<Arc<Self>> {
        let millis = context.setting("max_execution_time")?.parse().ok();
        let wanted = millis.filter(|millis| *millis > 0).map_or(MAX_TIME, Duration::from_millis);
        Ok(Self::lasting(wanted.min(MAX_TIME), Arc::clone(&context.interrupted)))
    }

    pub(crate) fn without_session() -> Arc<Self> {
        Self::lasting(MAX_TIME, Arc::default())
    }

    fn lasting(time: Duration, interrupted: Arc<AtomicBool>) -> Arc<Self> {
        let deadline = Instant::now() + time;
        Arc::new(Budget {
            deadline,
            interrupted,
            steps: 0.into(),
            memory: 0.into(),
            depth: 0.into(),
            warning: OnceLock::new(),
        })
    }

    /// Notes some work, and now and then checks the time. A step is about one byte that is read.
    pub(crate) fn work(&self, steps: usize) -> SqlResult<()> {
        if self.steps.fetch_add(steps, Relaxed) + steps < STEPS_BETWEEN_CHECKS {
            return Ok(());
        }
        self.steps.store(0, Relaxed);
        self.check_time()
    }

    pub(crate) fn check_time(&self) -> SqlResult<()> {
        let message = "Query execution was interrupted";
        if self.interrupted.load(Relaxed) {
            Err(SqlError::new(1317, message))
        } else if Instant::now() > self.deadline {
            let message = format!("{message}, maximum statement execution time exceeded");
            Err(SqlError::new(3024, message))
        } else {
            Ok(())
        }
    }

    /// Runs a step of a recursion, which needs as much stack as `levels` expressions.
    pub(crate) fn nested<T>(
        &self,
        levels: usize,
        step: impl FnOnce() -> SqlResult<T>,
    ) -> SqlResult<T> {
        let result = match self.depth.fetch_add(levels, Relaxed) {
            ..MAX_DEPTH => step(),
            _ => Err(SqlError::new(1436, "the query is nested too deeply")),
        };
        self.depth.fetch_sub(levels, Relaxed);
        result
    }

    /// Counts memory until the statement ends.
    pub(crate) fn keep(&self, bytes: usize) -> SqlResult<()> {
        if self.memory.fetch_add(bytes, Relaxed) + bytes > MAX_MEMORY {
            let limit = MAX_MEMORY >> 20;
            let message = format!("the query needs more than {limit} MiB; ask for fewer rows");
            return Err(SqlError::new(3170, message));
        }
        self.work(bytes)
    }

    pub(crate) fn lease(&self) -> Lease<'_> {
        Lease { budget: self, bytes: 0 }
    }
}

/// Memory that counts until this is dropped.
pub(crate) struct Lease<'a> {
    budget: &'a Budget,
    bytes: usize,
}

impl Lease<'_> {
    pub(crate) fn add(&mut self, bytes: usize) -> SqlResult<()> {
        self.bytes += bytes;
        self.budget.keep(bytes)
    }

    /// Counts `item`, and returns it.
    pub(crate) fn hold<T: MemorySize>(&mut self, item: T) -> SqlResult<T> {
        self.add(item.footprint())?;
        Ok(item)
    }

    /// Lets the memory count until the statement ends.
    pub(crate) fn keep(mut self) {
        self.bytes = 0;
    }
}

impl Drop for Lease<'_> {
    fn drop(&mut self) {
        self.budget.memory.fetch_sub(self.bytes, Relaxed);
    }
}

/// Something whose memory is counted.
pub(crate) trait MemorySize: Sized {
    fn heap_bytes(&self) -> usize;

    fn footprint(&self) -> usize {
        size_of::<Self>() + self.heap_bytes()
    }
}

impl MemorySize for Value {
    fn heap_bytes(&self) -> usize {
        match self {
            Value::Decimal(text) | Value::Text(text) => text.capacity(),
            Value::Bytes(bytes) => bytes.capacity(),
            _ => 0,
        }
    }
}

impl MemorySize for Option<Vec<u8>> {
    fn heap_bytes(&self) -> usize {
        self.as_ref().map_or(0, Vec::capacity)
    }
}

/// Fails if no value may be so long.
pub(crate) fn check_length(bytes: usize) -> SqlResult<()> {
    if bytes > MAX_VALUE_BYTES {
        let message = format!("a computed value is longer than {MAX_VALUE_BYTES} bytes");
        return Err(SqlError::new(1301, message));
    }
    Ok(())
}
