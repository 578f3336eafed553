//! The flags of `./dev chaos`.

use clap::{Parser, ValueEnum as _, value_parser};

use crate::plan::Kind;

/// Runs pumps, a drainer and reparo under load, and breaks them and their network at random. Then
/// checks that nothing is lost. See docs/design/chaos.md.
#[derive(Clone, Debug, Parser)]
#[command(bin_name = "./dev chaos")]
pub(crate) struct Options {
    /// End after this many minutes of faults. The checks take extra time
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u64).range(1..100_000))]
    pub(crate) minutes: u64,
    /// End after this many kills with SIGKILL
    #[arg(long, conflicts_with = "minutes", value_parser = value_parser!(u64).range(1..))]
    pub(crate) kills: Option<u64>,
    /// Repeat the faults and the rows of an earlier run [default: BINLOG_SEED, or a random one]
    #[arg(long, default_value_t = default_seed(), hide_default_value = true)]
    pub(crate) seed: u64,
    /// Use only these faults, separated by commas [default: all]
    #[arg(long, value_delimiter = ',')]
    faults: Vec<Kind>,
    /// How many faults begin in a minute, at most
    #[arg(long, default_value_t = 60, value_parser = value_parser!(u32).range(1..=6000))]
    pub(crate) rate: u32,
    /// How many DDLs or groups of transactions the source runs in a second, at most
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u32).range(1..))]
    pub(crate) load: u32,
}

fn default_seed() -> u64 {
    std::env::var("BINLOG_SEED")
        .ok()
        .and_then(|text| text.parse().ok())
        .unwrap_or_else(rand::random)
}

impl Options {
    pub(crate) fn kinds(&self) -> Vec<Kind> {
        let all = Kind::value_variants().iter().copied();
        all.filter(|kind| self.faults.is_empty() || self.faults.contains(kind)).collect()
    }

    /// The flags that repeat this run.
    pub(crate) fn flags(&self) -> Vec<String> {
        let length = self
            .kills
            .map_or(format!("--minutes={}", self.minutes), |kills| format!("--kills={kills}"));
        let mut flags = vec![length, format!("--seed={}", self.seed)];
        flags.extend([format!("--rate={}", self.rate), format!("--load={}", self.load)]);
        if !self.faults.is_empty() {
            let names: Vec<String> = self.faults.iter().map(Kind::to_string).collect();
            flags.push(format!("--faults={}", names.join(",")));
        }
        flags
    }
}
