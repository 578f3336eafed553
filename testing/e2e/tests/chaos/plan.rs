//! The faults of a seed, in their order.

use std::fmt;
use std::time::Duration;

use clap::ValueEnum;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::part::Part::{self, *};
use crate::part::{DATABASES, ON_SIMULATED_DISK, ON_SMALL_DISK, PUMPS};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Kind {
    /// SIGKILL for a pump
    KillPump,
    /// SIGKILL for the drainer
    KillDrainer,
    /// SIGKILL for reparo, during a restore
    KillReparo,
    /// SIGKILL for PD's etcd; PD is down meanwhile
    KillPd,
    /// SIGKILL for the destination of the drainer or of reparo
    KillMariadb,
    /// TiDB leaves prewrites without an outcome
    CrashTidb,
    /// SIGTERM for a pump or the drainer
    Stop,
    /// SIGSTOP for a pump, the drainer, reparo or a MariaDB
    Suspend,
    /// No packet passes between two parts, or between one part and all others
    Partition,
    /// The same in one direction
    OneWay,
    /// Data arrives up to 4 seconds late, in one direction
    Delay,
    /// All connections of a part break
    Reset,
    /// PD's clock jumps minutes forward, or seconds back
    ClockJump,
    /// The drainer's destination is read-only
    ReadOnly,
    /// The drainer loses PD, and a second one starts with its name
    SecondDrainer,
    /// A pump loses power: what it has not synced is lost, torn or reordered
    PowerFailure,
    /// The syncs of a pump fail with EIO; then it loses power
    FailingDisk,
    /// The syncs of a pump hang
    SlowDisk,
    /// The disk of a pump has no free byte
    FullDisk,
}

impl Kind {
    pub(crate) fn is_kill(self) -> bool {
        self <= Kind::KillMariadb
    }

    fn weight(self) -> usize {
        match self {
            Kind::KillPump => 60,
            Kind::KillDrainer => 40,
            Kind::KillReparo | Kind::KillMariadb => 20,
            Kind::KillPd | Kind::PowerFailure => 10,
            Kind::Partition | Kind::OneWay | Kind::Delay | Kind::Suspend => 8,
            Kind::CrashTidb | Kind::Stop | Kind::Reset => 5,
            Kind::FailingDisk | Kind::SlowDisk | Kind::FullDisk => 3,
            Kind::ClockJump | Kind::ReadOnly => 2,
            Kind::SecondDrainer => 1,
        }
    }

    fn targets(self) -> Vec<Part> {
        match self {
            Kind::KillPump => PUMPS.into(),
            Kind::KillDrainer | Kind::SecondDrainer => vec![Drainer],
            Kind::KillReparo => vec![Reparo],
            Kind::KillPd | Kind::ClockJump => vec![Pd],
            Kind::KillMariadb => DATABASES.into(),
            Kind::CrashTidb => vec![Tidb],
            Kind::ReadOnly => vec![Replica],
            Kind::PowerFailure | Kind::FailingDisk | Kind::SlowDisk => vec![ON_SIMULATED_DISK],
            Kind::FullDisk => vec![ON_SMALL_DISK],
            Kind::Stop => vec![Pump0, Pump1, Pump2, Drainer],
            Kind::Suspend => vec![Pump0, Pump1, Pump2, Drainer, Reparo, Replica, Restored],
            Kind::Partition | Kind::OneWay | Kind::Delay => {
                vec![Tidb, Pump0, Pump1, Pump2, Drainer, Drainer, Reparo]
            }
            Kind::Reset => vec![Pd, Tikv, Replica, Restored, Pump0, Pump1, Pump2, Drainer],
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Fault {
    pub(crate) kind: Kind,
    pub(crate) part: Part,
    /// For a fault of the network: the senders and their receivers.
    pub(crate) links: Vec<(Part, Part)>,
    /// How long it lasts.
    pub(crate) length: Duration,
    /// The milliseconds of a delay or of a clock jump.
    pub(crate) millis: i64,
    /// The time until the next fault.
    pub(crate) pause: Duration,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:<15}", self.kind)?;
        let links: Vec<String> =
            self.links.iter().map(|(from, to)| format!("{from}>{to}")).collect();
        f.write_str(&if links.is_empty() { self.part.to_string() } else { links.join(" ") })?;
        if self.millis != 0 {
            write!(f, " by {} ms", self.millis)?;
        }
        if !self.length.is_zero() {
            write!(f, " for {:.1} s", self.length.as_secs_f64())?;
        }
        Ok(())
    }
}

/// Endless faults. Each kind comes once at the start.
pub(crate) struct Plan {
    rng: SmallRng,
    /// The kinds that have not come yet.
    missing: Vec<Kind>,
    /// Each kind as often as its weight says.
    weighted: Vec<Kind>,
    mean_pause: Duration,
}

impl Plan {
    pub(crate) fn new(seed: u64, mut kinds: Vec<Kind>, per_minute: u32) -> Self {
        let mut rng = SmallRng::seed_from_u64(seed ^ 0xfa_17);
        kinds.shuffle(&mut rng);
        let weighted = kinds.iter().flat_map(|kind| vec![*kind; kind.weight()]).collect();
        Plan { rng, missing: kinds, weighted, mean_pause: Duration::from_secs(60) / per_minute }
    }

    pub(crate) fn has_had_each_kind(&self) -> bool {
        self.missing.is_empty()
    }

    pub(crate) fn next_fault(&mut self) -> Fault {
        let rng = &mut self.rng;
        let kind = self.missing.pop().unwrap_or_else(|| one_of(&self.weighted, rng));
        let part = one_of(&kind.targets(), rng);
        let length = Duration::from_millis(match kind {
            Kind::CrashTidb | Kind::Reset | Kind::ClockJump => 0,
            Kind::SecondDrainer => rng.random_range(14_000..20_000),
            _ if kind.is_kill() || matches!(kind, Kind::Stop | Kind::PowerFailure) => {
                rng.random_range(0..800)
            }
            // Longer than the leases and the keepalives of the programs.
            _ if rng.random_bool(0.1) => rng.random_range(12_000..25_000),
            _ => rng.random_range(500..6_000),
        });
        let millis = match kind {
            Kind::Delay => one_of(&[20, 200, 1000, 4000], rng),
            Kind::ClockJump => one_of(&[-3000, 10_000, 700_000], rng),
            _ => 0,
        };
        let links = match kind {
            Kind::Partition | Kind::OneWay | Kind::Delay => {
                let peers = if rng.random_bool(0.3) {
                    part.peers()
                } else {
                    vec![one_of(&part.peers(), rng)]
                };
                let both = kind == Kind::Partition;
                let outgoing = rng.random_bool(0.5);
                let from = peers.iter().filter(|_| both || outgoing).map(|peer| (part, *peer));
                from.chain(peers.iter().filter(|_| both || !outgoing).map(|peer| (*peer, part)))
                    .collect()
            }
            Kind::SecondDrainer => vec![(Drainer, Pd), (Pd, Drainer)],
            _ => Vec::new(),
        };
        // Faults often come at the same moment, and sometimes leave time to catch up.
        let pause = self.mean_pause.mul_f64(-rng.random_range(0.001..1.0f64).ln());
        Fault { kind, part, links, length, millis, pause }
    }
}

fn one_of<T: Copy>(choices: &[T], rng: &mut SmallRng) -> T {
    choices[rng.random_range(0..choices.len())]
}
