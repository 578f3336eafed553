//! Formats an error together with its chain of causes.

use binlog_types::message_without_values;

/// Joins the messages of an error and its causes with colons. Skips a cause whose message is
/// already included. Omits row values if they are hidden ([`binlog_types::hide_values`]).
pub fn error_text(error: &anyhow::Error) -> String {
    let mut text = error.to_string();
    for cause in error.chain().skip(1).map(ToString::to_string) {
        if !text.contains(&cause) {
            text = format!("{text}: {cause}");
        }
    }
    message_without_values(&text).into_owned()
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    #[derive(Debug, thiserror::Error)]
    enum Error {
        #[error("cannot read {path}: {source}")]
        WithCause { path: &'static str, source: io::Error },
        #[error("cannot read {path}")]
        WithoutCause { path: &'static str, source: io::Error },
    }

    #[test]
    fn each_cause_is_named_once() {
        let path = "pump.toml";
        let source = || io::Error::other("disk full");
        for error in [
            Error::WithCause { path, source: source() },
            Error::WithoutCause { path, source: source() },
        ] {
            let error = anyhow::Error::new(error).context("start the pump");
            assert_eq!(error_text(&error), "start the pump: cannot read pump.toml: disk full");
        }
    }
}
