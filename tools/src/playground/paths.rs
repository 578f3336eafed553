//! The playground's directory, executable and addresses.

use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};

use super::PlaygroundOptions;

/// How many pumps there are.
pub(crate) const PUMPS: usize = 2;

/// Paths and addresses of a playground.
#[derive(Debug)]
pub(crate) struct PlaygroundPaths {
    /// Holds all files of the playground.
    pub(crate) dir: PathBuf,
    /// `host:port` of each pump.
    pub(crate) pumps: Vec<String>,
    /// `host:port` of the drainer.
    pub(crate) drainer: String,
    /// This executable, which is also pump, drainer and reparo: the first argument names the
    /// program.
    pub(crate) executable: PathBuf,
}

impl PlaygroundPaths {
    /// Creates the directory and reserves the addresses.
    pub(crate) fn prepare(options: &PlaygroundOptions) -> anyhow::Result<Self> {
        let executable = std::env::current_exe().context("find this program")?;
        let dir = match &options.dir {
            Some(dir) => create_empty_dir(dir)?,
            None => tempfile::Builder::new().prefix("tidb-binlog-playground-").tempdir()?.keep(),
        };
        let mut ports = free_ports(PUMPS + 1)?.into_iter().map(|port| format!("127.0.0.1:{port}"));
        let pumps = ports.by_ref().take(PUMPS).collect();
        let drainer = ports.next().context("one more port")?;
        Ok(PlaygroundPaths { dir, pumps, drainer, executable })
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

/// Finds ports that are free now. Keeps all listeners open until the end, so that the ports are
/// distinct.
fn free_ports(count: usize) -> anyhow::Result<Vec<u16>> {
    let listeners: Vec<TcpListener> = (0..count)
        .map(|_| TcpListener::bind("127.0.0.1:0"))
        .collect::<Result<_, _>>()
        .context("find free ports")?;
    listeners.iter().map(|l| Ok(l.local_addr()?.port())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_differ() {
        let mut ports = free_ports(8).unwrap();
        ports.sort_unstable();
        ports.dedup();
        assert_eq!(ports.len(), 8);
    }

    #[test]
    fn a_used_directory_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        assert!(create_empty_dir(&dir.path().join("new/deep")).is_ok());
        fs::write(dir.path().join("mine"), "").unwrap();
        assert!(create_empty_dir(dir.path()).unwrap_err().to_string().contains("not empty"));
    }
}
