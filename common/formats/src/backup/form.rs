//! Detects how a dump escapes backslashes and represents NULL. Dumpling has options for both, but
//! does not record them.
//!
//! By default, Dumpling never writes a raw newline or a doubled quote in a string, and uses only a
//! few escapes. In CSV it quotes everything except numbers and NULL. See `escapeSQL` and
//! `escapeCSV` in <https://github.com/pingcap/tidb/blob/v6.5.0/dumpling/export/sql_type.go>.

use std::collections::BTreeSet;
use std::io::{self, BufRead, Read as _};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use crate::backup::byte_source;
use crate::backup::error::Error;
use crate::backup::files::DataFile;

/// TiDB's largest row has 120 MiB, and takes twice that in hexadecimal digits.
const DEFAULT_MAX_ROW_BYTES: usize = 256 << 20;
const DEFAULT_NULL: &[u8] = b"\\N";
/// The maximum length of a NULL marker.
const MAX_NULL_BYTES: usize = 64;
// The characters that Dumpling writes after a backslash.
const CSV_ESCAPES: &[u8] = b"0rn\\\"";
const SQL_ESCAPES: &[u8] = b"0rn\\'\"Z";

/// How the values in a dump are encoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DumpForm {
    /// Whether a backslash starts an escape sequence. If `None` (unknown), Dumpling's default is
    /// assumed.
    pub has_escapes: Option<bool>,
    /// The representation of NULL in CSV. If `None` (unknown), `\N` is assumed.
    pub null: Option<Vec<u8>>,
    /// The maximum row size. A longer row is an error.
    pub max_row_bytes: usize,
}

impl Default for DumpForm {
    fn default() -> Self {
        DumpForm { has_escapes: None, null: None, max_row_bytes: DEFAULT_MAX_ROW_BYTES }
    }
}

/// What the files that were read so far reveal about the dump's form.
#[derive(Debug, Default)]
struct Evidence {
    has_escapes: Option<bool>,
    /// Unquoted CSV values that are not numbers: the first two, and any usual NULL marker.
    null_candidates: BTreeSet<Vec<u8>>,
    has_quotes: bool,
}

impl DumpForm {
    /// Detects `has_escapes` and `null` where they are `None`. Reads only as much of the files as
    /// it needs, and adds that amount to `bytes_read`.
    ///
    /// # Errors
    /// If a file cannot be read, or if the representation of NULL cannot be determined.
    pub fn complete<'a>(
        mut self,
        files: impl IntoIterator<Item = &'a DataFile>,
        bytes_read: &Arc<AtomicU64>,
    ) -> Result<Self, Error> {
        let mut evidence = Evidence { has_escapes: self.has_escapes, ..Evidence::default() };
        let mut last_csv = None;
        for file in files {
            let needs_null = file.is_csv && self.null.is_none();
            if !evidence.is_conclusive(needs_null) {
                let mut bytes = byte_source::open(&file.location, None, Arc::clone(bytes_read))?;
                evidence
                    .read(&mut bytes, file.is_csv, needs_null, self.max_row_bytes)
                    .map_err(Error::reading(&file.location))?;
                if needs_null {
                    last_csv = Some(file);
                }
            }
        }
        if let Some(file) = last_csv {
            let why = "its values have no quotes, so it does not show what stands for NULL. Give \
                       Dumpling's --csv-null-value as -backup-null";
            self.null = Some(evidence.null().ok_or_else(|| Error::invalid(&file.location, why))?);
        }
        Ok(DumpForm { has_escapes: evidence.has_escapes, ..self })
    }

    pub(crate) fn escapes(&self) -> bool {
        self.has_escapes.unwrap_or(true)
    }

    pub(crate) fn null_word(&self) -> &[u8] {
        self.null.as_deref().unwrap_or(DEFAULT_NULL)
    }
}

pub(crate) fn too_long(limit: usize) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!(
            "a row or statement has more than {limit} bytes; -backup-max-row sets the limit for \
             rows"
        ),
    )
}

impl Evidence {
    fn is_conclusive(&self, needs_null: bool) -> bool {
        self.has_escapes.is_some() && (!needs_null || self.null_candidates.contains(DEFAULT_NULL))
    }

    /// Chooses the NULL marker. Returns `None` if the files are ambiguous.
    fn null(&self) -> Option<Vec<u8>> {
        let may_be_null = |word: &Vec<u8>| word.is_empty() || word.eq_ignore_ascii_case(b"null");
        if self.null_candidates.contains(DEFAULT_NULL) {
            return Some(DEFAULT_NULL.to_vec());
        }
        match self.null_candidates.first() {
            Some(word)
                if self.null_candidates.len() == 1 && (self.has_quotes || may_be_null(word)) =>
            {
                Some(word.clone())
            }
            _ => (!self.null_candidates.iter().any(may_be_null)).then(|| DEFAULT_NULL.to_vec()),
        }
    }

    fn read(
        &mut self,
        file: &mut impl BufRead,
        is_csv: bool,
        needs_null: bool,
        limit: usize,
    ) -> io::Result<()> {
        let mut bytes = file.bytes().peekable();
        let mut word = Vec::new();
        let mut was_quoted = false;
        while !self.is_conclusive(needs_null)
            && let Some(byte) = bytes.next().transpose()?
        {
            match byte {
                b'"' if is_csv => {
                    self.read_string(&mut bytes, byte, CSV_ESCAPES, limit)?;
                    self.has_quotes = true;
                    was_quoted = true;
                }
                b',' | b'\n' if is_csv => {
                    let is_number =
                        str::from_utf8(&word).is_ok_and(|text| text.parse::<f64>().is_ok());
                    let is_kept = self.null_candidates.len() < 2
                        || word.is_empty()
                        || word == DEFAULT_NULL
                        || word.eq_ignore_ascii_case(b"null");
                    if !was_quoted && !is_number && is_kept {
                        self.null_candidates.insert(word.clone());
                    }
                    word.clear();
                    was_quoted = false;
                }
                b'\r' => {}
                _ if is_csv => {
                    word.push(byte);
                    word.truncate(MAX_NULL_BYTES);
                }
                b'\'' | b'"' => self.read_string(&mut bytes, byte, SQL_ESCAPES, limit)?,
                b'`' => skip_through(&mut bytes, b"`")?,
                b'/' if take(&mut bytes, b'*') => skip_through(&mut bytes, b"*/")?,
                b'-' if take(&mut bytes, b'-') => skip_through(&mut bytes, b"\n")?,
                b'#' => skip_through(&mut bytes, b"\n")?,
                _ => {}
            }
        }
        Ok(())
    }

    /// Reads a string after its opening quote, and notes whether it proves or rules out backslash
    /// escapes. `escapes` lists the characters that may follow a backslash.
    fn read_string(
        &mut self,
        bytes: &mut Bytes<impl Iterator<Item = io::Result<u8>>>,
        quote: u8,
        escapes: &[u8],
        limit: usize,
    ) -> io::Result<()> {
        for _ in 0..limit {
            let Some(byte) = bytes.next().transpose()? else { return Ok(()) };
            let has_escapes = match byte {
                b'\\' if self.has_escapes != Some(false) => match bytes.next().transpose()? {
                    Some(escaped) if !escapes.contains(&escaped) => Some(false),
                    // Without escapes, this quote would end the value, or be doubled.
                    Some(escaped) if escaped == quote => {
                        let next = bytes.peek().and_then(|next| next.as_ref().ok());
                        let value_continues =
                            next.is_some_and(|next| !b",)\r\n".contains(next) && *next != quote);
                        value_continues.then_some(true)
                    }
                    _ => None,
                },
                b'\n' | b'\r' | 0 => Some(false),
                _ if byte == quote => {
                    let is_doubled = take(bytes, quote);
                    if !is_doubled {
                        return Ok(());
                    }
                    Some(false)
                }
                _ => None,
            };
            self.has_escapes = self.has_escapes.or(has_escapes);
        }
        Err(too_long(limit))
    }
}

type Bytes<I> = std::iter::Peekable<I>;

fn take(bytes: &mut Bytes<impl Iterator<Item = io::Result<u8>>>, wanted: u8) -> bool {
    bytes.next_if(|byte| byte.as_ref().is_ok_and(|byte| *byte == wanted)).is_some()
}

/// Skips past the next occurrence of `end`, which must be one or two bytes long.
fn skip_through(
    bytes: &mut Bytes<impl Iterator<Item = io::Result<u8>>>,
    end: &[u8],
) -> io::Result<()> {
    while let Some(byte) = bytes.next().transpose()? {
        if end.first() == Some(&byte) && end.get(1).is_none_or(|second| take(bytes, *second)) {
            break;
        }
    }
    Ok(())
}
