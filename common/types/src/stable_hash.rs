//! A hash that is stable across processes and releases, for values that are persisted.

use std::hash::Hasher as _;

use siphasher::sip::SipHasher13;

/// Hashes the concatenation of `parts` using SipHash-1-3 with an all-zero key.
///
/// Neither `DefaultHasher` nor the bytes that `Hash` feeds it are stable across Rust releases. A
/// caller that persists the result must therefore define its own byte layout, and pin a known
/// result in a test.
pub fn stable_hash(parts: &[&[u8]]) -> u64 {
    let mut hasher = SipHasher13::new();
    for part in parts {
        hasher.write(part);
    }
    hasher.finish()
}
