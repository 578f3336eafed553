//! A hash for values that outlive the process.

use std::hash::Hasher as _;

use siphasher::sip::SipHasher13;

/// Hashes the concatenation of `parts`, with SipHash-1-3 and a key of zeros.
///
/// A new Rust may change `DefaultHasher`, and the bytes that `Hash` gives it. So a caller whose
/// result is stored lays out its bytes itself, and pins a result in a test.
pub fn stable_hash(parts: &[&[u8]]) -> u64 {
    let mut hasher = SipHasher13::new();
    for part in parts {
        hasher.write(part);
    }
    hasher.finish()
}
