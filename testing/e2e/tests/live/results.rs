//! Notes the result of each live test in the file `$BINLOG_RESULTS`, so that a run can resume.
//!
//! A line has the test, its result, its seconds and `$BINLOG_COMMIT`, with tabs between them.
//! Several processes may share the file. Each test then runs in the one that reaches it first.

use std::fs::{File, TryLockError};
use std::io::Write as _;
use std::path::PathBuf;
use std::time::Instant;

use anyhow::{Result, bail, ensure};
use libtest_mimic::Completion;
use parking_lot::Mutex;

pub(crate) struct Results {
    file: Option<PathBuf>,
    /// Whether to leave out a test whose last result is a pass.
    resumes: bool,

    /// The locks of the tests that have failed here. They keep other processes from repeating them.
    failed: Mutex<Vec<File>>,
}

impl Results {
    pub(crate) fn new(file: Option<PathBuf>, resumes: bool) -> Self {
        Results { file, resumes, failed: Mutex::default() }
    }

    /// Runs `test`, unless it has passed before or belongs to another process.
    pub(crate) fn run(&self, name: &str, test: impl FnOnce() -> Result<()>) -> Result<Completion> {
        let Some(path) = &self.file else { return test().map(|()| Completion::Completed) };
        let locks = path.with_added_extension("locks");
        std::fs::create_dir_all(&locks)?;
        let lock = File::create(locks.join(name))?;
        match lock.try_lock() {
            Err(TryLockError::WouldBlock) => {
                return Ok(Completion::ignored_with("another process has it"));
            }
            locked => locked?,
        }
        let mut file = File::options().read(true).append(true).create(true).open(path)?;
        let text = std::io::read_to_string(&file)?;
        let last = text.lines().rev().find_map(|line| line.strip_prefix(name)?.strip_prefix('\t'));
        if self.resumes && last.is_some_and(|result| result.starts_with("passed")) {
            return Ok(Completion::ignored_with("has passed before"));
        }
        let began = Instant::now();
        let outcome = std::panic::catch_unwind(std::panic::AssertUnwindSafe(test));
        let result = outcome.unwrap_or_else(|_| bail!("the test has panicked"));
        let word = if result.is_ok() { "passed" } else { "failed" };
        let seconds = began.elapsed().as_secs();
        let commit = std::env::var("BINLOG_COMMIT").unwrap_or_default();
        file.write_all(format!("{name}\t{word}\t{seconds}\t{commit}\n").as_bytes())?;
        if result.is_err() {
            self.failed.lock().push(lock);
        }
        result.map(|()| Completion::Completed)
    }
}

pub(crate) fn only_a_later_run_repeats_a_failure() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let open = |resumes| Results::new(Some(folder.path().join("results")), resumes);
    let is_run = |name| -> Result<bool> {
        Ok(matches!(open(true).run(name, || Ok(()))?, Completion::Completed))
    };
    let first = open(false);
    first.run("bad", || Ok(()))?;
    first.run("good", || Ok(()))?;
    ensure!(first.run("bad", || bail!("a failure")).is_err());
    ensure!(!is_run("bad")?);
    drop(first);
    ensure!(is_run("bad")? && !is_run("bad")? && !is_run("good")?);
    Ok(())
}
