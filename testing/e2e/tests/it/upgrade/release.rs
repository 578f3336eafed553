//! The two releases.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Result, anyhow, ensure};
use binlog_e2e::program;

use crate::support::output_of;

#[derive(Clone, Copy, Debug)]
pub(super) enum Release {
    Earlier,
    Today,
}

impl Release {
    /// The directory of the programs.
    pub(super) fn dir(self) -> PathBuf {
        match self {
            Release::Earlier => {
                std::env::var_os("BINLOG_EARLIER").expect("run ./dev test --upgrade").into()
            }
            Release::Today => program("tools").parent().unwrap().to_owned(),
        }
    }

    pub(super) fn program(self, name: &str) -> PathBuf {
        self.dir().join(name)
    }

    /// Runs a program to its end, in UTC. Returns all its output.
    pub(super) fn run(self, name: &str, args: &[&str]) -> Result<String> {
        let output = Command::new(self.program(name)).args(args).env("TZ", "UTC").output()?;
        let (out, err) = output_of(output).map_err(|why| anyhow!("{self:?} {name}: {why}"))?;
        Ok(out + &err)
    }

    /// With the same programs on both sides, the tests would show nothing.
    pub(super) fn expect_two() -> Result<()> {
        let earlier = Release::Earlier.run("pump", &["-V"])?;
        ensure!(earlier != Release::Today.run("pump", &["-V"])?, "both releases are {earlier}");
        Ok(())
    }
}
