//! Uploads the binlogs to the archive, behind the watermark.

pub(crate) mod control;
pub(crate) mod settings;
pub(crate) mod uploads;
