//! CPU time, written bytes and memory of a process, from `/proc`.

use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, Instant};

use anyhow::Context as _;

/// The resource usage of a process over an interval.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Usage {
    /// Wall-clock time.
    pub(crate) elapsed: Duration,
    /// CPU seconds of all threads, user and system.
    pub(crate) cpu: f64,
    /// Bytes that the process sent to storage (`write_bytes` in `/proc/PID/io`).
    pub(crate) written: u64,
    /// Peak resident memory in bytes.
    pub(crate) peak: u64,
}

#[derive(Clone, Copy, Debug)]
struct Counters {
    cpu: f64,
    written: u64,
    peak: u64,
}

/// Measures a process from [`Meter::start`] on.
#[derive(Debug)]
pub(crate) struct Meter {
    pid: Option<u32>,
    begun: Instant,
    before: Counters,
    threads_before: BTreeMap<String, f64>,
}

impl Meter {
    /// Measures `pid`, or this process.
    pub(crate) fn start(pid: Option<u32>) -> anyhow::Result<Self> {
        // "5" resets the peak to the memory in use now. Without permission, the peak is that since
        // the process started.
        let _ = fs::write(format!("{}/clear_refs", dir(pid)), "5");
        let threads_before = cpu_by_thread(pid)?;
        Ok(Meter { pid, before: counters(pid)?, threads_before, begun: Instant::now() })
    }

    /// CPU seconds since the start, by thread name without its number. Threads that have ended are
    /// summed up under `ended threads`.
    pub(crate) fn cpu_by_thread(&self) -> anyhow::Result<BTreeMap<String, f64>> {
        let mut seconds = cpu_by_thread(self.pid)?;
        for (name, cpu) in &mut seconds {
            *cpu = (*cpu - self.threads_before.get(name).copied().unwrap_or(0.0)).max(0.0);
        }
        let rest = self.usage()?.cpu - seconds.values().sum::<f64>();
        seconds.insert("ended threads".to_owned(), rest.max(0.0));
        Ok(seconds)
    }

    /// What the process used since the start.
    pub(crate) fn usage(&self) -> anyhow::Result<Usage> {
        let elapsed = self.begun.elapsed();
        let now = counters(self.pid)?;
        Ok(Usage {
            elapsed,
            cpu: now.cpu - self.before.cpu,
            written: now.written - self.before.written,
            peak: now.peak,
        })
    }
}

fn dir(pid: Option<u32>) -> String {
    pid.map_or_else(|| "/proc/self".to_owned(), |pid| format!("/proc/{pid}"))
}

fn counters(pid: Option<u32>) -> anyhow::Result<Counters> {
    let dir = dir(pid);
    let read = |name: &str| {
        fs::read_to_string(format!("{dir}/{name}")).with_context(|| format!("read {dir}/{name}"))
    };
    let labelled = |text: &str, label: &str| {
        let line = text.lines().find_map(|l| l.strip_prefix(label).map(str::to_owned));
        line.and_then(|l| l.split_whitespace().next().and_then(|n| n.parse::<u64>().ok()))
            .unwrap_or(0)
    };
    Ok(Counters {
        cpu: cpu_of(&read("stat")?),
        written: labelled(&read("io")?, "write_bytes:"),
        peak: labelled(&read("status")?, "VmHWM:") << 10,
    })
}

/// Fields of `stat` after the command's closing parenthesis: the state is the first, utime and
/// stime the 12th and 13th.
fn fields(stat: &str) -> Vec<&str> {
    stat.rsplit(')').next().unwrap_or("").split_whitespace().collect()
}

fn cpu_of(stat: &str) -> f64 {
    let fields = fields(stat);
    let ticks = |i: usize| fields.get(i).and_then(|f| f.parse::<u64>().ok()).unwrap_or(0);
    (ticks(11) + ticks(12)) as f64 / rustix::param::clock_ticks_per_second() as f64
}

fn cpu_by_thread(pid: Option<u32>) -> anyhow::Result<BTreeMap<String, f64>> {
    let mut seconds = BTreeMap::new();
    let tasks = format!("{}/task", dir(pid));
    for task in fs::read_dir(&tasks).with_context(|| format!("read {tasks}"))? {
        // A thread may end between the listing and this read.
        let Ok(stat) = fs::read_to_string(task?.path().join("stat")) else { continue };
        let name = stat
            .split_once('(')
            .and_then(|(_, rest)| rest.rsplit_once(')'))
            .map_or("", |(name, _)| name);
        let name = name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '-');
        *seconds.entry(name.to_owned()).or_insert(0.0) += cpu_of(&stat);
    }
    Ok(seconds)
}

/// Whether a child process has exited. Its statistics stay readable until it is reaped.
pub(crate) fn has_ended(pid: u32) -> anyhow::Result<bool> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))
        .context("read the state of a child process")?;
    Ok(fields(&stat).first() == Some(&"Z"))
}

/// CPU seconds of `pid`, or of this process, since it started.
pub(crate) fn cpu_seconds(pid: Option<u32>) -> anyhow::Result<f64> {
    Ok(counters(pid)?.cpu)
}

/// The peak resident memory of `pid`, or of this process, since its start or its last [`Meter`].
pub(crate) fn peak_bytes(pid: Option<u32>) -> anyhow::Result<u64> {
    Ok(counters(pid)?.peak)
}

/// The bytes read by this process and its exited children, including page cache hits.
pub(crate) fn read_bytes() -> anyhow::Result<u64> {
    let counters = fs::read_to_string("/proc/self/io")?;
    let bytes = counters.lines().find_map(|line| line.strip_prefix("rchar: "));
    Ok(bytes.context("/proc/self/io has no rchar")?.parse()?)
}
