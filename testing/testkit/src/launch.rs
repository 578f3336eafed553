//! Starts a pump or a drainer. The caller decides what to wait for, because tests also start nodes
//! that must fail, or kill them during startup.

use std::path::{Path, PathBuf};

use crate::process::Process;

/// The command line of a pump or a drainer: its address, its cluster and its data directory,
/// followed by the test's own flags.
#[derive(Debug)]
#[must_use]
pub struct Launch {
    program: PathBuf,
    port: u16,
    flags: Vec<String>,
}

impl Launch {
    /// A node of the cluster whose PD is at `pd_url`.
    pub fn with_pd(program: impl AsRef<Path>, pd_url: &str, data_dir: impl AsRef<Path>) -> Self {
        Self::new(program.as_ref(), data_dir.as_ref()).flags(&[&format!("-pd-urls={pd_url}")])
    }

    /// A node of the embedded cluster in the directory `cluster`.
    pub fn embedded(program: impl AsRef<Path>, cluster: &Path, data_dir: impl AsRef<Path>) -> Self {
        Self::new(program.as_ref(), data_dir.as_ref()).path("-cluster-dir", cluster)
    }

    fn new(program: &Path, data_dir: &Path) -> Self {
        let launch = Launch { program: program.to_owned(), port: 0, flags: Vec::new() };
        launch.path("-data-dir", data_dir)
    }

    /// Listens on this port of 127.0.0.1. By default, the operating system chooses one.
    pub fn port(self, port: u16) -> Self {
        Launch { port, ..self }
    }

    /// Appends flags.
    pub fn flags(mut self, flags: &[&str]) -> Self {
        self.flags.extend(flags.iter().map(|flag| (*flag).to_owned()));
        self
    }

    /// Appends a flag whose value is a path.
    pub fn path(self, flag: &str, path: &Path) -> Self {
        self.flags(&[&format!("{flag}={}", path.display())])
    }

    /// Starts the node with these additional environment variables.
    ///
    /// # Errors
    /// When the program cannot be started.
    pub fn start(self, env: &[(&str, &str)]) -> anyhow::Result<Process> {
        let address = format!("-addr=127.0.0.1:{}", self.port);
        Process::start_with_env(self.program, std::iter::once(address).chain(self.flags), env)
    }
}
