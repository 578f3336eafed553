//! Encodes keys in the memcomparable form, which PD uses for the boundaries of regions. TiKV's
//! stores take keys without this encoding.

const GROUP_BYTES: usize = 8;
const FULL_GROUP_MARKER: u8 = 0xff;

/// Encodes a key in groups of eight bytes. The last group is padded with zeros. After each group
/// comes `0xff` minus the number of zeros.
pub(super) fn encode(key: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity((key.len() / GROUP_BYTES + 1) * (GROUP_BYTES + 1));
    let (groups, rest) = key.as_chunks::<GROUP_BYTES>();
    for group in groups {
        out.extend_from_slice(group);
        out.push(FULL_GROUP_MARKER);
    }
    out.extend_from_slice(rest);
    out.resize(out.len() + GROUP_BYTES - rest.len(), 0);
    // The padding is at most eight, so the cast is safe.
    out.push(FULL_GROUP_MARKER - (GROUP_BYTES - rest.len()) as u8);
    out
}

/// Decodes a key. `None` if it is not in this form.
pub(super) fn decode(encoded: &[u8]) -> Option<Vec<u8>> {
    let mut key = Vec::with_capacity(encoded.len());
    let (groups, []) = encoded.as_chunks::<{ GROUP_BYTES + 1 }>() else { return None };
    let mut groups = groups.iter();
    while let Some((&marker, group)) = groups.next()?.split_last() {
        let padding = usize::from(FULL_GROUP_MARKER - marker);
        let (bytes, zeros) = group.split_at_checked(GROUP_BYTES.checked_sub(padding)?)?;
        if zeros.iter().any(|byte| *byte != 0) {
            return None;
        }
        key.extend_from_slice(bytes);
        if padding > 0 {
            return groups.next().is_none().then_some(key);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn encoded_keys_keep_their_order_and_can_be_decoded() {
        let keys: Vec<Vec<u8>> =
            ["", "a", "a\0", "abcdefg", "abcdefgh", "abcdefgh\0", "abcdefghi", "b"]
                .map(|key| key.as_bytes().to_vec())
                .to_vec();
        let encoded: Vec<Vec<u8>> = keys.iter().map(|key| encode(key)).collect();
        assert!(encoded.is_sorted());
        for (key, encoded) in keys.iter().zip(&encoded) {
            assert_eq!(decode(encoded).as_ref(), Some(key));
        }
        // Taken from a request of a real client.
        assert_eq!(encode(b"m"), b"m\0\0\0\0\0\0\0\xf8");
    }

    #[test]
    fn malformed_keys_are_refused() {
        for bad in [&b""[..], b"m", b"m\0\0\0\0\0\0\0\xf0", b"m\0\0\0\0\0\0x\xf8", b"abcdefgh\xff"]
        {
            assert_eq!(decode(bad), None, "{bad:?}");
        }
        assert_eq!(decode(&[encode(b"m"), encode(b"m")].concat()), None);
    }
}
