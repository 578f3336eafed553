//! The playground's directory and executable.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};

use super::PlaygroundOptions;

/// Paths of a playground.
#[derive(Debug)]
pub(crate) struct PlaygroundPaths {
    /// Holds all files of the playground.
    pub(crate) dir: PathBuf,
    /// This executable, which is also pump, drainer and reparo: the first argument names the
    /// program.
    pub(crate) executable: PathBuf,
}

impl PlaygroundPaths {
    /// Creates the directory.
    pub(crate) fn prepare(options: &PlaygroundOptions) -> anyhow::Result<Self> {
        let executable = std::env::current_exe().context("find this program")?;
        let dir = match &options.dir {
            Some(dir) => create_empty_dir(dir)?,
            None => tempfile::Builder::new().prefix("tidb-binlog-playground-").tempdir()?.keep(),
        };
        Ok(PlaygroundPaths { dir, executable })
    }

    /// A file of the playground.
    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.dir.join(name)
    }

    /// The registry of the embedded cluster.
    pub(crate) fn cluster(&self) -> PathBuf {
        self.file("cluster")
    }

    /// The database that the drainer writes to.
    pub(crate) fn replica(&self) -> PathBuf {
        self.file("replica.sqlite")
    }
}

fn create_empty_dir(dir: &Path) -> anyhow::Result<PathBuf> {
    fs::create_dir_all(dir).with_context(|| format!("create {}", dir.display()))?;
    let used =
        fs::read_dir(dir).with_context(|| format!("read {}", dir.display()))?.next().is_some();
    if used {
        bail!("{} is not empty: name another directory", dir.display());
    }
    // The programs get this path as an argument, so it must be absolute.
    dir.canonicalize().with_context(|| format!("resolve {}", dir.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_used_directory_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        assert!(create_empty_dir(&dir.path().join("new/deep")).is_ok());
        fs::write(dir.path().join("mine"), "").unwrap();
        assert!(create_empty_dir(dir.path()).unwrap_err().to_string().contains("not empty"));
    }
}
