//! The settings of a restore that only the program has. The library's settings cannot gain fields.

use binlog_formats::backup::DumpForm;
use binlog_recovery::Error;
use binlog_types::ByteSize;
use serde::Deserialize;
use toml::Value;

use crate::flag_values::{invalid, read_group};
use crate::flags::AUTO;

#[derive(Clone, Debug, Default)]
pub(crate) struct RunOptions {
    /// Tables in doubt do not make the restore fail.
    pub(crate) allow_doubts: bool,
    pub(crate) dump_form: DumpForm,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Flags {
    #[serde(default)]
    allow_doubts: bool,
    backup_escapes: Option<String>,
    backup_null: Option<String>,
    backup_max_row: Option<String>,
}

impl RunOptions {
    pub(crate) fn from_values(values: &Value) -> Result<Self, Error> {
        let flags: Flags = read_group(values)?;
        let has_escapes = match flags.backup_escapes.map(|text| text.to_ascii_lowercase()).as_deref() {
            None | Some(AUTO) => None,
            Some("true") => Some(true),
            Some("false") => Some(false),
            Some(other) => return invalid(format!("-backup-escapes {other}: use true, false or auto")),
        };
        let null = flags.backup_null.filter(|text| text != AUTO).map(String::into_bytes);
        let mut dump_form = DumpForm { has_escapes, null, ..DumpForm::default() };
        if let Some(text) = flags.backup_max_row {
            let size: ByteSize =
                text.parse().map_err(|error| Error::Config(format!("-backup-max-row: {error}")))?;
            dump_form.max_row_bytes = usize::try_from(size.0).unwrap_or(usize::MAX);
        }
        Ok(RunOptions { allow_doubts: flags.allow_doubts, dump_form })
    }
}
