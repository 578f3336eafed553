//! Writers with several open transactions, which they commit in random order.

use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::fill::fill;
use crate::report::Report;
use crate::session::Session;

/// Open transactions of each writer.
const OPEN: usize = 8;

pub(super) fn run(session: &mut Session) -> anyhow::Result<Report> {
    let seed = session.options.seed;
    fill("fillrandomcommit", session, |writer| {
        let mut random = SmallRng::seed_from_u64(seed ^ (writer.number as u64) << 32);
        let mut open = Vec::new();
        loop {
            let more = writer.quota.take();
            if more {
                let (start, prewrite) = writer.new_prewrite();
                writer.write(vec![prewrite])?;
                open.push(start);
            } else if open.is_empty() {
                return Ok(());
            }
            if open.len() >= OPEN || !more {
                let commit =
                    writer.new_commit(open.swap_remove(random.random_range(0..open.len())));
                writer.write(vec![commit])?;
            }
        }
    })
}
