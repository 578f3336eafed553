//! Runs SQL in a MariaDB, MySQL or TiDB, and reads its contents.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use binlog_types::Ts;

use crate::{DatabaseContents, Row, TableContents};

/// Connects to a server on 127.0.0.1 as `root`, with MariaDB's client.
#[derive(Clone, Copy, Debug)]
pub struct SqlClient {
    port: u16,
    snapshot: Option<Ts>,
}

impl SqlClient {
    /// A client of the server on this local port.
    pub fn new(port: u16) -> Self {
        SqlClient { port, snapshot: None }
    }

    /// A client that reads a TiDB as it was at this moment.
    pub fn at(self, snapshot: Ts) -> Self {
        SqlClient { snapshot: Some(snapshot), ..self }
    }

    /// The server's port on 127.0.0.1.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// The URL for SQL clients.
    pub fn url(&self) -> String {
        format!("mysql://root@127.0.0.1:{}/", self.port)
    }

    /// Runs statements, in UTC and without an SQL mode. Returns the selected rows, one on each
    /// line, with tabs between the columns.
    ///
    /// # Errors
    /// The server's message about the first statement that fails.
    pub fn sql(&self, statements: &str) -> anyhow::Result<String> {
        let snapshot =
            self.snapshot.map(|ts| format!(", tidb_snapshot='{ts}'")).unwrap_or_default();
        let session = format!("--init-command=SET time_zone='+00:00', sql_mode=''{snapshot}");
        let options =
            ["--skip-column-names", "--default-character-set=utf8mb4", "--max-allowed-packet=1G"];
        self.run(&[&options[..], &[&session]].concat(), statements)
    }

    /// Runs a script as a user does, with the defaults of the client and the server.
    ///
    /// # Errors
    /// The server's message about the first statement that fails.
    pub fn run_script(&self, script: &str) -> anyhow::Result<()> {
        self.run(&[], script).map(drop)
    }

    fn run(&self, options: &[&str], statements: &str) -> anyhow::Result<String> {
        let mut client = Command::new("mariadb")
            .args(["--no-defaults", "--host=127.0.0.1", "--protocol=tcp", "--user=root", "--batch"])
            // A handshake would take longer than most statements.
            .arg("--skip-ssl")
            .args(options)
            .arg(format!("--port={}", self.port))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .context("the client mariadb is not installed; run ./dev setup test")?;
        let mut stdin = client.stdin.take().context("no standard input")?;
        let text = statements.as_bytes().to_vec();
        let writer = std::thread::spawn(move || stdin.write_all(&text));
        let output = client.wait_with_output()?;
        // If a statement fails, the client stops reading, and the write fails, too.
        let _ = writer.join();
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr).trim());
        Ok(String::from_utf8(output.stdout)?)
    }

    /// The names of all databases, except those of the server itself.
    ///
    /// # Errors
    /// When the server fails.
    pub fn databases(&self) -> anyhow::Result<Vec<String>> {
        let query = format!(
            "SELECT HEX(schema_name) FROM information_schema.schemata WHERE {}",
            is_users("schema_name")
        );
        self.sql(&query)?.lines().map(text).collect()
    }

    /// Database, table, name and type of each column in those databases. A type looks like
    /// `int(5) zerofill`.
    pub(crate) fn columns(&self) -> anyhow::Result<Vec<[String; 4]>> {
        let query = format!(
            "SELECT HEX(table_schema), HEX(table_name), HEX(column_name), HEX(column_type) \
             FROM information_schema.columns WHERE {}",
            is_users("table_schema")
        );
        let column = |line: &str| {
            let parts: Vec<String> = line.split('\t').map(text).collect::<anyhow::Result<_>>()?;
            parts.try_into().ok().context("a column without a type")
        };
        self.sql(&query)?.lines().map(column).collect()
    }

    /// The contents of all tables in these databases, in the form of the captures.
    ///
    /// # Errors
    /// When the server fails.
    pub fn dump(&self, schemas: &[&str]) -> anyhow::Result<DatabaseContents> {
        let mut dump = DatabaseContents::default();
        for schema in schemas {
            let names = self.sql(&format!(
                "SELECT HEX(table_name) FROM information_schema.tables \
                 WHERE table_schema = {} AND table_type = 'BASE TABLE';",
                quote(schema)
            ))?;
            for name in names.lines() {
                let table = text(name)?;
                let contents =
                    self.dump_table(schema, &table).with_context(|| format!("{schema}.{table}"))?;
                dump.tables.insert(((*schema).to_owned(), table), contents);
            }
        }
        Ok(dump)
    }

    /// The contents of all databases, except those of the server, drainer and reparo.
    ///
    /// # Errors
    /// When the server fails.
    pub fn dump_all(&self) -> anyhow::Result<DatabaseContents> {
        let databases = self.databases()?;
        let names = databases.iter().map(String::as_str);
        self.dump(&names.filter(|name| !name.starts_with("tidb_binlog")).collect::<Vec<_>>())
    }

    /// The rows of all views, by database and name. `None`: the view cannot be read.
    ///
    /// # Errors
    /// When the server fails.
    pub fn dump_views(&self) -> anyhow::Result<BTreeMap<(String, String), Option<TableContents>>> {
        let query = format!(
            "SELECT HEX(table_schema), HEX(table_name) FROM information_schema.tables WHERE \
             table_type = 'VIEW' AND {}",
            is_users("table_schema")
        );
        let mut views = BTreeMap::new();
        for line in self.sql(&query)?.lines() {
            let (schema, view) = line.split_once('\t').context("a view without a name")?;
            let schema = text(schema)?;
            let view = text(view)?;
            let rows = self.dump_table(&schema, &view).ok();
            views.insert((schema, view), rows);
        }
        Ok(views)
    }

    fn dump_table(&self, schema: &str, table: &str) -> anyhow::Result<TableContents> {
        let described = self.sql(&format!(
            "SELECT HEX(column_name), data_type FROM information_schema.columns \
             WHERE table_schema = {} AND table_name = {} \
             AND (column_name <> 'my_row_id' OR extra NOT LIKE '%INVISIBLE%') \
             ORDER BY ordinal_position;",
            quote(schema),
            quote(table)
        ))?;
        let mut columns = Vec::new();
        let mut shown = Vec::new();
        for line in described.lines() {
            let (name, kind) = line.split_once('\t').context("a column without type")?;
            let name = text(name)?;
            let quoted = identifier(&name);
            // Hex needs no escapes, and cannot be mistaken for NULL, which is `-`.
            shown.push(match kind {
                "binary" | "varbinary" | "tinyblob" | "blob" | "mediumblob" | "longblob" => {
                    format!("IF({quoted} IS NULL, '-', HEX(CONCAT('0x', HEX({quoted}))))")
                }
                "bit" => {
                    format!("IF({quoted} IS NULL, '-', HEX(CONCAT(CAST({quoted} AS UNSIGNED))))")
                }
                // TiDB truncates a vector that becomes text implicitly.
                "vector" => format!("IF({quoted} IS NULL, '-', HEX(VEC_AS_TEXT({quoted})))"),
                _ => format!(
                    "IF({quoted} IS NULL, '-', HEX(CONVERT(CONCAT({quoted}) USING utf8mb4)))"
                ),
            });
            columns.push(name);
        }
        let query = format!(
            "SELECT {} FROM {}.{};",
            shown.join(", "),
            identifier(schema),
            identifier(table)
        );
        let mut rows: Vec<Row> = Vec::new();
        for line in self.sql(&query)?.split_terminator('\n') {
            let row = line
                .split('\t')
                .map(|value| if value == "-" { Ok(None) } else { unhex(value).map(Some) });
            rows.push(row.collect::<anyhow::Result<_>>()?);
        }
        Ok(TableContents::new(columns, rows))
    }
}

/// A condition: this column does not name a database of the server itself.
fn is_users(column: &str) -> String {
    format!(
        "LOWER({column}) NOT IN ('mysql', 'information_schema', 'performance_schema', \
         'metrics_schema', 'sys')"
    )
}

fn quote(text: &str) -> String {
    format!(
        "CONVERT(0x{} USING utf8mb4)",
        text.bytes().map(|byte| format!("{byte:02x}")).collect::<String>()
    )
}

fn identifier(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

fn unhex(hex: &str) -> anyhow::Result<Vec<u8>> {
    ensure!(hex.len().is_multiple_of(2) && hex.is_ascii(), "no hex: {hex:?}");
    (0..hex.len()).step_by(2).map(|at| Ok(u8::from_str_radix(&hex[at..at + 2], 16)?)).collect()
}

fn text(hex: &str) -> anyhow::Result<String> {
    Ok(String::from_utf8(unhex(hex)?)?)
}
