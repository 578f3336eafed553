//! Reads user-supplied configuration files.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use parking_lot::Mutex;

/// Parsing needs many times the size of a file in memory.
const MAX_MIB: u64 = 32;

/// Reads a configuration file. The content of a pipe, as from `<(…)`, is cached, so that it can be
/// read more than once.
///
/// # Errors
/// If the file cannot be read, or is too large.
pub fn read_user_file(path: &Path) -> io::Result<Vec<u8>> {
    static PIPES: Mutex<BTreeMap<PathBuf, Vec<u8>>> = Mutex::new(BTreeMap::new());
    if let Some(bytes) = PIPES.lock().get(path) {
        return Ok(bytes.clone());
    }
    let bytes = read_limited(path)?;
    if !path.is_file() {
        PIPES.lock().insert(path.to_owned(), bytes.clone());
    }
    Ok(bytes)
}

pub(crate) fn read_limited(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take((MAX_MIB << 20) + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_MIB << 20 {
        return Err(io::Error::other(format!(
            "it has more than {MAX_MIB} MiB, the limit for a configuration file"
        )));
    }
    Ok(bytes)
}

/// Makes a path absolute, and expands a leading `~/`, which shells do not expand after `=` or
/// inside quotes.
pub fn user_path(text: &str) -> PathBuf {
    match (text.strip_prefix("~/"), std::env::home_dir()) {
        (Some(rest), Some(home)) => home.join(rest),
        _ => std::path::absolute(text).unwrap_or_else(|_| text.into()),
    }
}
