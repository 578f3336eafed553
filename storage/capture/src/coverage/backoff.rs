//! Exponential backoff between attempts to subscribe to a region.

use std::time::Duration;

use binlog_types::Backoff;

const FIRST: Duration = Duration::from_millis(50);
const MAX: Duration = Duration::from_secs(2);

/// Returns the backoff after `failures` failures: 50 ms, doubling with each failure up to 2 s.
///
/// Jitter derived from `region` shortens it by up to half, so that regions that failed together do
/// not all retry at once.
pub(super) fn retry_pause(failures: u32, region: u64) -> Duration {
    let mut backoff = Backoff::new(FIRST, MAX);
    let full = (0..failures.min(10)).fold(FIRST, |_, _| backoff.next_pause());
    // The upper bits of this product are evenly distributed, even for consecutive region IDs.
    let random = region.wrapping_add(u64::from(failures)).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
    full - full.mul_f64(0.5 * random as f64 / f64::from(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_and_differ_between_regions() {
        for region in 0..1000 {
            for (failures, full) in
                [(1, 50), (2, 100), (5, 800), (6, 1600), (7, 2000), (u32::MAX, 2000)]
            {
                let full = Duration::from_millis(full);
                assert!((full / 2..=full).contains(&retry_pause(failures, region)));
            }
        }
        let shorter =
            (0..1000).filter(|region| retry_pause(7, *region) < MAX.mul_f64(0.75)).count();
        assert!((400..600).contains(&shorter), "{shorter}");
    }
}
