//! Makes hostile bytes from real ones. It needs no other crate, so the tests of every crate can
//! include it.

/// Lengths, counts and timestamps that decoders tend to get wrong: as bytes, as varints and as
/// text.
const EXTREMES: [&[u8]; 14] = [
    &[0; 8],
    &[0xff; 8],
    &[0xff, 0xff, 0xff, 0x7f],
    &[0x7f, 0xff, 0xff, 0xff],
    &[0x80, 0, 0, 0, 0, 0, 0, 0],
    &[0xff, 0xff, 0xff, 0xff, 0x0f],
    &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f],
    &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x01],
    b"-1",
    b"4294967295",
    b"9223372036854775807",
    b"-9223372036854775808",
    b"18446744073709551615",
    "é€".as_bytes(),
];

/// The same seed gives the same bytes.
pub(crate) struct Mutator(u64);

impl Mutator {
    /// Takes the seed from `BINLOG_SEED`, and prints it. Without one, a long run takes it from the
    /// clock. A short run always has the same one, so that it does not fail by chance.
    #[allow(clippy::print_stdout, reason = "so that a run can be repeated")]
    pub(crate) fn new() -> Self {
        let is_long = ["BINLOG_TEST_LONG", "BINLOG_FUZZ_SECONDS"]
            .iter()
            .any(|name| std::env::var_os(name).is_some());
        let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().subsec_nanos().into();
        let given = std::env::var("BINLOG_SEED").ok().and_then(|seed| seed.parse().ok());
        let seed = given.unwrap_or(if is_long { now } else { 1 });
        println!("to repeat this run: BINLOG_SEED={seed}");
        Mutator(seed)
    }

    /// A number below `end`, or 0. The generator is SplitMix64.
    pub(crate) fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) as usize % end.max(1)
    }

    /// Random bytes, or one of the samples with up to four changes.
    pub(crate) fn next(&mut self, samples: &[Vec<u8>]) -> Vec<u8> {
        if self.below(8) == 0 {
            return (0..self.below(200)).map(|_| self.below(256) as u8).collect();
        }
        let mut bytes = samples[self.below(samples.len())].clone();
        let most_changes = 1 + self.below(4);
        for _ in 0..=self.below(most_changes) {
            let other = &samples[self.below(samples.len())];
            self.change(&mut bytes, other);
        }
        bytes
    }

    fn change(&mut self, bytes: &mut Vec<u8>, other: &[u8]) {
        let at = self.below(bytes.len());
        let rest = &bytes[at..];
        let extreme = EXTREMES[self.below(EXTREMES.len())];
        let piece = &other[self.below(other.len())..];
        let piece = &piece[..piece.len().min(1 + self.below(40))];
        // How many bytes go, and what takes their place.
        let (at, length, new) = match self.below(16) {
            0..=3 => (at, 1, vec![self.below(256) as u8]),
            4..=6 => (at, 1, vec![rest.first().unwrap_or(&0) ^ (1 << self.below(8))]),
            7 | 8 => (at, extreme.len(), extreme.to_vec()),
            9 => (at, 1, extreme.to_vec()),
            10 => {
                let start = rest.iter().take_while(|byte| !byte.is_ascii_digit()).count();
                let digits = rest[start..].iter().take_while(|byte| byte.is_ascii_digit()).count();
                (at + start, digits, extreme.to_vec())
            }
            11 => (at, rest.len(), Vec::new()),
            12 => (at, 1 + self.below(16), Vec::new()),
            13 => (at, 0, piece.to_vec()),
            14 => (at, piece.len(), piece.to_vec()),
            // A long repetition finds recursion without a limit.
            _ => {
                let most_doublings = self.below(15);
                (
                    at,
                    0,
                    rest[..rest.len().min(1 + self.below(8))]
                        .repeat(1 << self.below(most_doublings)),
                )
            }
        };
        bytes.splice(at..bytes.len().min(at + length), new);
    }
}
