//! Adds a checksum line to a small text file, and verifies it. Without a checksum, a flipped bit
//! would turn a number into another valid number.
//!
//! The checksum covers all other lines. A file without a checksum is accepted, because the Go
//! implementation and our earlier versions write none, and because an operator deletes the line to
//! edit the file.

const JSON_START: &str = "  \"checksum\": \"crc32c ";
const TOML_START: &str = "# checksum: crc32c ";

/// A file does not match its checksum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the checksum does not match: the file is damaged, or somebody has edited it. If its content \
     is right, delete the line with the checksum"
)]
pub struct Mismatch;

/// Adds the checksum as the first member of a JSON object. The object must have one member on each
/// line.
pub fn add_to_json(object: &str) -> String {
    let Some(members) = object.strip_prefix("{\n") else { return object.to_owned() };
    format!("{{\n{JSON_START}{:08x}\",\n{members}", crc32c::crc32c(object.as_bytes()))
}

/// Adds the checksum as a comment at the end. `text` must end with a line break.
pub fn add_to_toml(text: &str) -> String {
    format!(
        "{text}{TOML_START}{:08x} (delete this line if you edit the file)\n",
        crc32c::crc32c(text.as_bytes())
    )
}

/// Checks the checksum of a file, if it has one.
///
/// # Errors
/// When it does not match.
pub fn verify(file: &[u8]) -> Result<(), Mismatch> {
    let mut stored = None;
    let mut computed = 0;
    for line in file.split_inclusive(|byte| *byte == b'\n') {
        match [JSON_START, TOML_START].iter().find_map(|start| line.strip_prefix(start.as_bytes()))
        {
            Some(rest) => stored = Some(rest),
            None => computed = crc32c::crc32c_append(computed, line),
        }
    }
    match stored {
        Some(rest) if !rest.starts_with(format!("{computed:08x}").as_bytes()) => Err(Mismatch),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edited_file_is_accepted_only_without_its_checksum() {
        let json = "{\n  \"a\": \"one\"\n}";
        let toml = "a = \"one\"\n";
        for (plain, file) in [(json, add_to_json(json)), (toml, add_to_toml(toml))] {
            assert_eq!(verify(file.as_bytes()), Ok(()));
            assert_eq!(verify(file.replace("one", "two").as_bytes()), Err(Mismatch));
            let other_lines: String =
                file.split_inclusive('\n').filter(|line| !line.contains("checksum")).collect();
            assert_eq!((other_lines.as_str(), verify(plain.as_bytes())), (plain, Ok(())));
        }
    }
}
