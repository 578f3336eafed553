//! The steps of a staged scenario that run reparo.

use anyhow::{Context as _, Result, ensure};
use binlog_testkit::SqlClient;
use binlog_types::Ts;

use crate::site::{Site, reparo};

/// `step` is `FLAGS => CODES`.
pub(super) fn undo(site: &Site, (after, through): (Ts, Ts), step: &str) -> Result<()> {
    let source = site.source.client();
    let (flags, codes) = step.split_once(" => ").unwrap_or((step, "0"));
    let mut words = vec![format!("-after-tso={after}"), format!("-stop={through}")];
    words.extend(flags.split_whitespace().map(|flag| match flag {
        "-into" => format!("-into={}", source.url()),
        _ => flag.to_owned(),
    }));
    let output = site.reparo_output("undo", &words)?;
    let code = output.status.code().unwrap_or(-1).to_string();
    let report = String::from_utf8_lossy(&output.stderr);
    ensure!(codes.split([',', ' ']).any(|allowed| allowed == code), "exit code {code}:\n{report}");
    if flags.split_whitespace().any(|flag| flag == "-into") {
        return Ok(());
    }
    source.run_script(&String::from_utf8(output.stdout)?)
}

/// Undoes the first DDL above `after`.
pub(crate) fn undo_ddl(site: &Site, after: Ts, user: &str) -> Result<()> {
    let range = [format!("-after-tso={after}"), format!("-stop={}", site.source.now()?)];
    let activity = site.reparo("activity", &range)?;
    let mut words = activity.split_whitespace().skip_while(|word| *word != "-txn");
    let commit_ts = words.nth(1).with_context(|| format!("no undo is offered:\n{activity}"))?;
    let into = site.source.client().url().replace("root", user);
    site.reparo("undo", &["-with-ddl", "-txn", commit_ts, "-into", &into]).map(drop)
}

pub(super) fn restore(site: &Site, destination: SqlClient) -> Result<()> {
    let source = site.source.client();
    let folder = tempfile::tempdir()?;
    let backup = folder.path().join("backup").display().to_string();
    reparo(&["backup", "-live", &source.url(), "-out", &backup])?;
    let mut flags = vec![
        format!("-full-backup={backup}"),
        "-before=latest".to_owned(),
        format!("-into={}", destination.url()),
    ];
    for database in source.databases()?.iter().filter(|name| name.starts_with("case")) {
        destination.sql(&format!("SET foreign_key_checks = 0; DROP DATABASE `{database}`"))?;
        flags.push(format!("-db={database}"));
    }
    site.reparo("restore", &flags).map(drop)
}
