//! Finds the common name in the subject of an X.509 certificate.

use x509_cert::der::oid::db::rfc4519::COMMON_NAME;
use x509_cert::der::{Decode as _, Reader as _, SliceReader};
use x509_cert::name::RelativeDistinguishedName;

/// Returns the first common name of a subject. `names` is the content of the subject's sequence, as
/// `webpki` gives it.
pub(super) fn find(names: &[u8]) -> Option<String> {
    let mut names = SliceReader::new(names).ok()?;
    while !names.is_finished() {
        let name = RelativeDistinguishedName::decode(&mut names).ok()?;
        if let Some(attribute) = name.iter().find(|attribute| attribute.oid == COMMON_NAME) {
            return String::from_utf8(attribute.value.value().to_vec()).ok();
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    const SEQUENCE: u8 = 0x30;

    fn wrap(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
        let content = parts.concat();
        let mut out = vec![tag];
        match u8::try_from(content.len()) {
            Ok(short @ 0..=0x7f) => out.push(short),
            Ok(long) => out.extend([0x81, long]),
            Err(_) => panic!("too long for a test"),
        }
        out.extend(content);
        out
    }

    fn name(oid: &[u8], text: &str) -> Vec<u8> {
        let attribute = wrap(SEQUENCE, &[&wrap(6, &[oid]), &wrap(0x0c, &[text.as_bytes()])]);
        wrap(0x31, &[&attribute])
    }

    #[test]
    fn the_subjects_common_name_is_found() {
        let subject =
            [name(&[0x55, 0x04, 0x0a], "PingCAP"), name(COMMON_NAME.as_bytes(), "binlog")].concat();
        assert_eq!(find(&subject).as_deref(), Some("binlog"));
        assert_eq!(find(&[]), None);
        assert_eq!(find(&name(&[0x55, 0x04, 0x0a], "PingCAP")), None);
    }

    #[test]
    fn torn_bytes_have_no_name() {
        let subject = name(COMMON_NAME.as_bytes(), "binlog");
        for end in 0..subject.len() {
            assert_eq!(find(&subject[..end]), None, "{end}");
        }
        assert_eq!(find(&[0x31, 0x84, 0xff, 0xff, 0xff, 0xff]), None);
    }
}
