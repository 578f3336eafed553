//! Debezium and python-mysql-replication, as clients of MySQL's binlog. `./dev test --long`
//! installs them.
#![expect(clippy::missing_errors_doc, reason = "every function fails if the client does")]

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use serde_json::Value;
use tempfile::NamedTempFile;

use crate::fixtures::testdata_dir;
use crate::process::{Process, wait_until};
use crate::sql_client::SqlClient;
use crate::sql_server::cache;

/// A running client.
#[derive(Debug)]
pub struct Follower {
    process: Process,
    changes: NamedTempFile,
}

impl Follower {
    /// Starts Debezium with the settings of the manual, and waits for the end of its snapshot.
    pub fn debezium(port: u16) -> anyhow::Result<Self> {
        let guide = std::fs::read_to_string(testdata_dir().join("../docs/mysql-binlog.md"))?;
        let settings = guide
            .split("```")
            .find_map(|block| block.strip_prefix("properties"))
            .context("no settings")?;
        let settings = settings.replace("10.0.0.7", "127.0.0.1").replace("3309", &port.to_string());
        let mut follower =
            Self::start(r#"exec java -cp "$0/jars/*" "$1/Follow.java" "$2" >"$3""#, &settings)?;
        follower.process.wait_for_output("Connected to binlog", Duration::from_secs(180))?;
        Ok(follower)
    }

    /// Starts python-mysql-replication at the beginning of the last file.
    pub fn python(port: u16) -> anyhow::Result<Self> {
        Self::start(
            r#"PYTHONPATH="$0/python" exec python3 "$1/follow.py" "$2" >"$3""#,
            &port.to_string(),
        )
    }

    fn start(command: &str, argument: &str) -> anyhow::Result<Self> {
        let changes = NamedTempFile::new()?;
        let paths = [
            cache().join("clients"),
            testdata_dir().join("../testing/testkit/clients"),
            changes.path().into(),
        ];
        let [installed, sources, output] = paths.map(|path| path.display().to_string());
        Ok(Follower {
            process: Process::start(
                "bash",
                ["-c", command, &installed, &sources, argument, &output],
            )?,
            changes,
        })
    }

    /// Waits until its changes add up to the rows that a server has in these columns. A lost or
    /// doubled one never does.
    pub fn expect(
        &mut self,
        server: &SqlClient,
        table: &str,
        columns: &[&str],
    ) -> anyhow::Result<()> {
        let expected = server.sql(&format!("SELECT {} FROM {table}", columns.join(", ")))?;
        let mut difference = BTreeMap::<String, i64>::new();
        wait_until(Duration::from_secs(60), || {
            difference.clear();
            expected.lines().for_each(|row| *difference.entry(row.to_owned()).or_default() -= 1);
            let text = std::fs::read_to_string(&self.changes).unwrap_or_default();
            let changes = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
            for change in changes
                .filter(|change| change["source"]["table"].as_str() == table.rsplit('.').next())
            {
                for (row, sign) in [(&change["before"], -1), (&change["after"], 1)]
                    .into_iter()
                    .filter(|(row, _)| row.is_object())
                {
                    let values = columns.iter().map(|name| {
                        row[name]
                            .as_str()
                            .map_or(row[name].to_string().to_uppercase(), str::to_owned)
                    });
                    *difference.entry(Vec::from_iter(values).join("\t")).or_default() += sign;
                }
            }
            difference.retain(|_, count| *count != 0);
            difference.is_empty() || !self.process.is_running()
        });
        let first = Vec::from_iter(difference.iter().take(10));
        ensure!(
            !expected.is_empty() && first.is_empty(),
            "{}\n{table} differs: {first:?}",
            self.process.output()
        );
        Ok(())
    }
}
