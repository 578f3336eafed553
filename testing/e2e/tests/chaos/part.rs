//! The parts of the cluster, and their addresses.

use std::fmt;
use std::net::{Ipv4Addr, SocketAddrV4};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    Tidb = 1,
    Pd,
    Tikv,
    /// The MariaDB that the drainer writes to.
    Replica,
    /// The MariaDB that reparo writes to.
    Restored,
    Pump0,
    Pump1,
    Pump2,
    Drainer,
    /// A drainer with the same name, on another machine.
    SecondDrainer,
    Reparo,
}

use Part::*;

pub(crate) const PUMPS: [Part; 3] = [Pump0, Pump1, Pump2];
pub(crate) const ON_SMALL_DISK: Part = Pump1;
pub(crate) const ON_SIMULATED_DISK: Part = Pump2;
pub(crate) const DATABASES: [Part; 2] = [Replica, Restored];
/// The parts that have a network namespace of their own.
pub(crate) const NODES: [Part; 6] = [Pump0, Pump1, Pump2, Drainer, SecondDrainer, Reparo];

impl Part {
    /// Where the other parts reach this one. The relay listens there.
    pub(crate) fn address(self) -> SocketAddrV4 {
        SocketAddrV4::new(Ipv4Addr::new(10, 1, 0, self as u8), 8200 + self as u16)
    }

    /// The address from which the part connects. `None`: it only accepts connections.
    pub(crate) fn own_ip(self) -> Option<Ipv4Addr> {
        match self {
            Tidb => Some(*self.address().ip()),
            _ => NODES.contains(&self).then(|| Ipv4Addr::new(10, 0, self as u8, 2)),
        }
    }

    /// The parts that this one has connections with. Empty for parts that only accept connections.
    pub(crate) fn peers(self) -> Vec<Part> {
        let others: &[Part] = match self {
            Tidb => &[Pd],
            Pump0 | Pump1 | Pump2 => &[Pd, Tikv, Tidb, Drainer, Reparo],
            Drainer | SecondDrainer => &[Pd, Tikv, Replica],
            Reparo => &[Pd, Tikv, Restored],
            Pd | Tikv | Replica | Restored => return Vec::new(),
        };
        others.iter().copied().chain(PUMPS).filter(|part| *part != self).collect()
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Replica => f.write_str("mariadb-of-drainer"),
            Restored => f.write_str("mariadb-of-reparo"),
            SecondDrainer => f.write_str("drainer2"),
            _ => f.write_str(&format!("{self:?}").to_lowercase()),
        }
    }
}
