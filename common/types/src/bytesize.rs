//! Parses and formats sizes in bytes, such as `42 MiB`.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer};

/// A number of bytes.
///
/// As text, `42 MB` is decimal, `42 MiB` is binary, and a number without a unit is in bytes. Case
/// and whitespace are ignored, and an empty string means 0. The Go implementation uses the same
/// rules.
///
/// # Examples
/// ```
/// use binlog_types::ByteSize;
///
/// assert_eq!("42 MiB".parse(), Ok(ByteSize::mib(42)));
/// assert_eq!("42 MB".parse(), Ok(ByteSize(42_000_000)));
/// assert_eq!(ByteSize::gib(2).to_string(), "2.0 GiB");
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ByteSize(pub u64);

/// The text is not a size.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid size {0:?}: write a number and an optional unit, for example 10GiB, 512 MB or 4096"
)]
pub struct ParseByteSizeError(String);

impl ByteSize {
    /// `n` MiB.
    pub const fn mib(n: u64) -> Self {
        ByteSize(n << 20)
    }
    /// `n` GiB.
    pub const fn gib(n: u64) -> Self {
        ByteSize(n << 30)
    }
}

impl FromStr for ByteSize {
    type Err = ParseByteSizeError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let invalid_size = || ParseByteSizeError(text.to_owned());
        let size = text.trim().to_ascii_lowercase();
        if size.is_empty() {
            return Ok(ByteSize(0));
        }
        let number_len =
            size.find(|c: char| !c.is_ascii_digit() && !".,".contains(c)).unwrap_or(size.len());
        let (number, unit) = size.split_at(number_len);
        let number: f64 = number.replace(',', "").parse().map_err(|_| invalid_size())?;
        let unit_bytes: u64 = match unit.trim() {
            "" | "b" => 1,
            "k" | "kb" => 1_000,
            "m" | "mb" => 1_000_000,
            "g" | "gb" => 1_000_000_000,
            "t" | "tb" => 1_000_000_000_000,
            "ki" | "kib" => 1 << 10,
            "mi" | "mib" => 1 << 20,
            "gi" | "gib" => 1 << 30,
            "ti" | "tib" => 1 << 40,
            _ => return Err(invalid_size()),
        };
        let bytes = number * unit_bytes as f64;
        if bytes.is_finite() && bytes >= 0.0 && bytes < u64::MAX as f64 {
            Ok(ByteSize(bytes as u64))
        } else {
            Err(invalid_size())
        }
    }
}

impl fmt::Display for ByteSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const UNITS: [&str; 5] = ["B", "KiB", "MiB", "GiB", "TiB"];
        let mut value = self.0 as f64;
        let mut unit = 0;
        while value >= 1024.0 && unit + 1 < UNITS.len() {
            value /= 1024.0;
            unit += 1;
        }
        if unit == 0 { write!(f, "{} B", self.0) } else { write!(f, "{value:.1} {}", UNITS[unit]) }
    }
}

impl<'de> Deserialize<'de> for ByteSize {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum NumberOrText {
            Number(u64),
            Text(String),
        }
        match NumberOrText::deserialize(deserializer)? {
            NumberOrText::Number(bytes) => Ok(ByteSize(bytes)),
            NumberOrText::Text(text) => text.parse().map_err(serde::de::Error::custom),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_follow_the_original() {
        for (text, bytes) in [
            ("42 MB", 42_000_000),
            ("42 mib", 44_040_192),
            ("4096", 4096),
            ("", 0),
            ("1.5k", 1500),
            ("10GiB", 10 << 30),
        ] {
            assert_eq!(text.parse(), Ok(ByteSize(bytes)), "{text:?}");
        }
        for bad in ["x", "1 parsec", "-1", "1e400", "MB"] {
            assert_eq!(bad.parse::<ByteSize>(), Err(ParseByteSizeError(bad.to_owned())));
        }
    }
}
