//! Runs a private cluster of real PD, TiKV and TiDB servers, from programs that the user provides.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::str::FromStr;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use binlog_types::Ts;
use tempfile::TempDir;

use crate::tls::Authority;
use crate::{Process, SqlClient, free_port};

/// TiDB creates its own tables at its first start. With an unoptimised TiKV on a busy machine, that
/// takes minutes.
const START_TIMEOUT: Duration = Duration::from_secs(600);

/// By default, PD checks its regions every 10 ms, which is most of the load of an idle cluster.
const PD_CONFIG: &str = "
[schedule]
patrol-region-interval = '1s'
[replication]
max-replicas = 1
[dashboard]
enable-telemetry = false
";

/// By default, TiKV takes almost half of the memory, reserves 5 % of the disk, and needs 80 000
/// open files. Fewer threads make an idle store cheaper.
const TIKV_CONFIG: &str = r#"
[storage]
reserve-space = "0"
reserve-raft-space = "0"
[storage.block-cache]
capacity = "256MB"
[rocksdb]
max-open-files = 256
[raftdb]
max-open-files = 256
[raftstore]
capacity = "20GB"
store-pool-size = 1
apply-pool-size = 1
store-io-pool-size = 0
[server]
grpc-concurrency = 1
stats-concurrency = 0
"#;

/// Continues [`TIKV_CONFIG`] in tests, because some versions of TiKV compress their responses even
/// if the client does not ask for it.
const TIKV_GZIP: &str = "grpc-compression-type = 'gzip'\n";

const TIDB_CONFIG: &str = r#"
enable-telemetry = false
temp-dir = "temp"
tmp-storage-path = "spill"
[experimental]
allow-expression-index = true
"#;

/// A version of TiDB, such as 8.5.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TidbVersion(pub u32, pub u32);

impl FromStr for TidbVersion {
    type Err = anyhow::Error;

    /// Reads `6.5` or `v8.5.3-pre`.
    fn from_str(text: &str) -> anyhow::Result<Self> {
        let mut numbers = text.trim().trim_start_matches('v').split(['.', '-']).map(str::parse);
        match (numbers.next(), numbers.next()) {
            (Some(Ok(major)), Some(Ok(minor))) => Ok(TidbVersion(major, minor)),
            _ => anyhow::bail!("{text:?} is no version of TiDB, such as 6.5"),
        }
    }
}

/// The directory with `pd-server`, `tikv-server` and `tidb-server`, and perhaps `dumpling` and
/// `br`.
#[derive(Clone, Debug)]
pub struct TidbPrograms {
    dir: PathBuf,
    /// The version of `tidb-server`.
    pub version: TidbVersion,
}

impl TidbPrograms {
    /// The programs of `./dev test --cluster DIR`. `None`: no directory was given.
    ///
    /// # Errors
    /// When `tidb-server` does not tell its version.
    pub fn given() -> anyhow::Result<Option<Self>> {
        let Some(dir) = std::env::var_os("BINLOG_CLUSTER").map(PathBuf::from) else {
            return Ok(None);
        };
        let tidb = dir.join("tidb-server");
        let output =
            Command::new(&tidb).arg("-V").output().with_context(|| tidb.display().to_string())?;
        let text = String::from_utf8_lossy(&output.stdout);
        let release = text.lines().find_map(|line| line.strip_prefix("Release Version:"));
        let version = release
            .with_context(|| format!("tidb-server -V names no release:\n{text}"))?
            .parse()?;
        Ok(Some(TidbPrograms { dir, version }))
    }

    /// The path of a program. `None`: the directory does not have it.
    pub fn find(&self, name: &str) -> Option<PathBuf> {
        Some(self.dir.join(name)).filter(|path| path.is_file())
    }

    /// Whether this TiDB can send binlogs. Version 8.4 removed them:
    /// <https://docs.pingcap.com/tidb/stable/release-8.4.0/#removed-features>.
    pub fn has_binlogs(&self) -> bool {
        self.version < TidbVersion(8, 4)
    }
}

/// A server of a [`TidbCluster`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TidbPart {
    /// PD, with its etcd.
    Pd,
    /// The first store.
    Tikv,
    /// The SQL server.
    Tidb,
}

/// A TiDB that keeps its rows by itself, in unistore. It is a real destination, and needs no PD and
/// no TiKV.
#[derive(Debug)]
pub struct LoneTidb {
    /// Its client.
    pub client: SqlClient,
    _process: Process,
    _folder: TempDir,
}

impl LoneTidb {
    /// Starts it, and waits until it serves.
    ///
    /// # Errors
    /// When the server does not start.
    pub fn start(programs: &TidbPrograms) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        let port = free_port();
        let config = folder.path().join("tidb.toml");
        fs::write(&config, TIDB_CONFIG)?;
        let mut flags = tidb_flags(port);
        flags.extend([
            format!("--config={}", config.display()),
            "--store=unistore".to_owned(),
            "--path=data".to_owned(),
        ]);
        let mut process = Process::start(programs.dir.join("tidb-server"), &flags)?;
        process.wait_for_port(port, START_TIMEOUT)?;
        let client = SqlClient::new(port);
        // TiDB refuses snapshots until its GC has saved a safe point, and this one has no GC.
        client.sql(
            "INSERT IGNORE INTO mysql.tidb \
             VALUES ('tikv_gc_safe_point', '20200101-00:00:00 +0000', '')",
        )?;
        Ok(LoneTidb { client, _process: process, _folder: folder })
    }
}

/// A proxy can move a session only if TiDB has a key with which it signs the session's token.
fn session_token_config(dir: &Path) -> anyhow::Result<String> {
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ED25519)?;
    let certificate = rcgen::CertificateParams::default().self_signed(&key)?;
    let mut config = "[security]\n".to_owned();
    for (kind, pem) in [("cert", certificate.pem()), ("key", key.serialize_pem())] {
        let path = dir.join(format!("session-{kind}.pem"));
        fs::write(&path, pem)?;
        config += &format!("session-token-signing-{kind} = '{}'\n", path.display());
    }
    Ok(config)
}

/// Lets a TiDB listen only on 127.0.0.1.
fn tidb_flags(sql_port: u16) -> Vec<String> {
    vec![
        "--host=127.0.0.1".to_owned(),
        "--advertise-address=127.0.0.1".to_owned(),
        "--status-host=127.0.0.1".to_owned(),
        "--socket=socket".to_owned(),
        format!("-P={sql_port}"),
        format!("--status={}", free_port()),
    ]
}

/// One PD, one TiKV and one TiDB, which listen only on 127.0.0.1. They end when this value is
/// dropped.
#[derive(Debug)]
pub struct TidbCluster {
    /// By [`TidbPart`]. `None`: not started yet.
    processes: [Option<Process>; 3],
    /// The flags of each part.
    flags: [Vec<String>; 3],
    programs: TidbPrograms,
    scheme: &'static str,
    pd_port: u16,
    client: SqlClient,
    folder: TempDir,
}

impl TidbCluster {
    /// Starts PD and TiKV. If TiDB `sends_binlogs`, it needs a pump. So the caller starts it later,
    /// with [`Self::start`].
    ///
    /// # Errors
    /// When a server does not start.
    pub fn without_tidb(programs: &TidbPrograms, sends_binlogs: bool) -> anyhow::Result<Self> {
        Self::with_tls(programs, sends_binlogs, None)
    }

    /// Like [`Self::without_tidb`], but TiKV does not compress its responses, which is its default.
    ///
    /// # Errors
    /// When a server does not start.
    pub fn for_benchmarks(programs: &TidbPrograms, sends_binlogs: bool) -> anyhow::Result<Self> {
        Self::with_tikv_config(programs, sends_binlogs, None, TIKV_CONFIG)
    }

    /// Like [`Self::without_tidb`]. With an `authority`, all ports but that for SQL need one of its
    /// certificates: <https://docs.pingcap.com/tidb/stable/enable-tls-between-components/>.
    ///
    /// # Errors
    /// When a server does not start.
    pub fn with_tls(
        programs: &TidbPrograms,
        sends_binlogs: bool,
        authority: Option<&Authority>,
    ) -> anyhow::Result<Self> {
        let tikv_config = [TIKV_CONFIG, TIKV_GZIP].concat();
        Self::with_tikv_config(programs, sends_binlogs, authority, &tikv_config)
    }

    fn with_tikv_config(
        programs: &TidbPrograms,
        sends_binlogs: bool,
        authority: Option<&Authority>,
        tikv_config: &str,
    ) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        let scheme = if authority.is_some() { "https" } else { "http" };
        let tls = |name, keys| authority.map_or(Ok(String::new()), |ca| ca.settings(name, keys));
        let pd_tls = tls("pd", ["cacert-path", "cert-path", "key-path"])?;
        let tikv_tls = tls("tikv", ["ca-path", "cert-path", "key-path"])?;
        let tidb_tls = tls("tidb", ["cluster-ssl-ca", "cluster-ssl-cert", "cluster-ssl-key"])?;
        let config = |name: &str, text: &str| -> anyhow::Result<String> {
            let path = folder.path().join(format!("{name}.toml"));
            fs::write(&path, text)?;
            Ok(format!("--config={}", path.display()))
        };
        let data_dir = |name: &str| format!("--data-dir={}", folder.path().join(name).display());
        let pd_port = free_port();
        let sql_port = free_port();
        let pd = vec![
            config("pd", &format!("{PD_CONFIG}[security]\n{pd_tls}"))?,
            data_dir("pd"),
            "--name=pd".to_owned(),
            format!("--client-urls={scheme}://127.0.0.1:{pd_port}"),
            format!("--peer-urls={scheme}://127.0.0.1:{}", free_port()),
        ];
        let tikv = vec![
            config("tikv", &format!("{tikv_config}[security]\n{tikv_tls}"))?,
            data_dir("tikv"),
            format!("--pd-endpoints=127.0.0.1:{pd_port}"),
            format!("--addr=127.0.0.1:{}", free_port()),
            format!("--status-addr=127.0.0.1:{}", free_port()),
        ];
        // Binlogs do not depend on regions, and a region for each table keeps TiKV busy.
        let text = if sends_binlogs {
            format!("split-table = false{TIDB_CONFIG}[binlog]\nenable = true\n")
        } else {
            TIDB_CONFIG.to_owned()
        };
        let text = text + &session_token_config(folder.path())? + &tidb_tls;
        let mut tidb = tidb_flags(sql_port);
        tidb.extend([
            config("tidb", &text)?,
            "--store=tikv".to_owned(),
            format!("--path=127.0.0.1:{pd_port}"),
        ]);
        let mut cluster = TidbCluster {
            processes: [None, None, None],
            flags: [pd, tikv, tidb],
            programs: programs.clone(),
            scheme,
            pd_port,
            client: SqlClient::new(sql_port),
            folder,
        };
        cluster.start(TidbPart::Pd)?;
        cluster.start(TidbPart::Tikv)?;
        Ok(cluster)
    }

    /// Starts a server with its existing data, and waits until it serves. If it runs, it is killed
    /// first.
    ///
    /// # Errors
    /// When the server does not start.
    pub fn start(&mut self, part: TidbPart) -> anyhow::Result<()> {
        self.kill9(part);
        let name = ["pd-server", "tikv-server", "tidb-server"][part as usize];
        let mut process = Process::start(self.programs.dir.join(name), &self.flags[part as usize])?;
        match part {
            TidbPart::Pd => process.wait_for_output("leader is ready to serve", START_TIMEOUT)?,
            TidbPart::Tikv => process.wait_for_output("TiKV is ready to serve", START_TIMEOUT)?,
            TidbPart::Tidb => {
                process.wait_for_port(self.client.port(), START_TIMEOUT)?;
                // The tests compare with old snapshots.
                self.client.sql("SET GLOBAL tidb_gc_life_time = '24h'")?;
                // TiDB refuses snapshots and FLASHBACK until its GC has saved a safe point.
                let saved = "SELECT 1 FROM mysql.tidb WHERE variable_name = 'tikv_gc_safe_point'";
                let has_safe_point =
                    |_: &Process| self.client.sql(saved).is_ok_and(|rows| !rows.is_empty());
                process.wait_for(START_TIMEOUT, "safe point of GC", has_safe_point)?;
            }
        }
        self.processes[part as usize] = Some(process);
        Ok(())
    }

    /// Starts one more TiDB server. Stop it gently, or the next DDL waits for it.
    ///
    /// # Errors
    /// When the server does not start.
    pub fn start_second_tidb(&self) -> anyhow::Result<(Process, SqlClient)> {
        let port = free_port();
        // Of two flags with one name, the later one counts.
        let flags = [self.flags[TidbPart::Tidb as usize].clone(), tidb_flags(port)].concat();
        let mut process = Process::start(self.programs.dir.join("tidb-server"), &flags)?;
        process.wait_for_port(port, START_TIMEOUT)?;
        Ok((process, SqlClient::new(port)))
    }

    /// Starts one more TiKV store, with its data in the directory `name`. The same name starts it
    /// again on `ports`, which are those for clients and for its status.
    ///
    /// # Errors
    /// When the server does not start.
    pub fn start_store(&self, name: &str, ports: [u16; 2]) -> anyhow::Result<Process> {
        let is_shared = |flag: &&String| flag.starts_with("--config") || flag.starts_with("--pd");
        let mut flags =
            Vec::from_iter(self.flags[TidbPart::Tikv as usize].iter().filter(is_shared).cloned());
        flags.extend([
            format!("--data-dir={}", self.folder.path().join(name).display()),
            format!("--addr=127.0.0.1:{}", ports[0]),
            format!("--status-addr=127.0.0.1:{}", ports[1]),
        ]);
        let mut process = Process::start(self.programs.dir.join("tikv-server"), &flags)?;
        process.wait_for_output("TiKV is ready to serve", START_TIMEOUT)?;
        Ok(process)
    }

    /// Kills a server, like a crash.
    pub fn kill9(&mut self, part: TidbPart) {
        self.processes[part as usize] = None;
    }

    /// The process id of a server, unless it is down.
    pub fn pid(&self, part: TidbPart) -> Option<u32> {
        self.processes[part as usize].as_ref().map(Process::pid)
    }

    /// `HOST:PORT` of PD.
    pub fn pd_address(&self) -> String {
        format!("127.0.0.1:{}", self.pd_port)
    }

    /// The URL of PD, for `-pd-urls`.
    pub fn pd_url(&self) -> String {
        format!("{}://{}", self.scheme, self.pd_address())
    }

    /// A client of TiDB.
    pub fn client(&self) -> SqlClient {
        self.client
    }

    /// A timestamp above that of every transaction that has committed.
    ///
    /// # Errors
    /// When TiDB does not answer.
    pub fn now(&self) -> anyhow::Result<Ts> {
        let answer = self.client.sql("BEGIN; SELECT @@tidb_current_ts; ROLLBACK")?;
        let ts: u64 =
            answer.trim().parse().with_context(|| format!("{answer:?} is no timestamp"))?;
        ensure!(ts > 0, "TiDB has begun no transaction");
        Ok(Ts::new(ts))
    }

    /// Runs Dumpling or BR, and returns its output.
    ///
    /// # Errors
    /// When the program fails.
    pub fn run_tool(program: &Path, args: &[String]) -> anyhow::Result<String> {
        let mut process = Process::start(program, args)?;
        let status = process.wait(START_TIMEOUT)?;
        ensure!(
            status.success(),
            "{} ended with {status}:\n{}",
            program.display(),
            process.output()
        );
        Ok(process.output())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_as_numbers() {
        let version = |text: &str| text.parse::<TidbVersion>().unwrap();
        assert_eq!(version(" v8.5.3-pre"), TidbVersion(8, 5));
        assert!(version("6.5") < version("v6.7.0-alpha") && version("9.0") < version("10.0"));
        let error = "None".parse::<TidbVersion>().unwrap_err();
        assert!(error.to_string().contains("is no version of TiDB"), "{error}");
    }
}
