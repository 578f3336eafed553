//! Uploads binlogs to the archive, trailing the watermark.
//!
//! `uploads` is the background task, and `settings` is its configuration. Through `control`, GC
//! tells the task which binlogs have expired, and a closing pump requests the final upload.

pub(crate) mod control;
pub(crate) mod settings;
pub(crate) mod uploads;
