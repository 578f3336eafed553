//! Runs a private etcd.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::time::Duration;

use anyhow::Context as _;
use tempfile::TempDir;

use crate::servers::{cache, ensure_test_is_marked};
use crate::{Authority, Process, free_port};

/// A real etcd with its own data directory. It ends when this value is dropped.
#[derive(Debug)]
pub struct Etcd {
    url: String,
    port: u16,
    health_port: u16,
    args: Vec<String>,
    process: Process,
    data: TempDir,
}

impl Etcd {
    /// Starts an etcd. It is the one that `./dev` has unpacked, or else that of the PATH.
    ///
    /// # Errors
    /// When etcd does not start.
    pub fn start() -> anyhow::Result<Self> {
        Self::start_members(1, &[], "http").map(|mut members| members.remove(0))
    }

    /// Like [`Self::start`], but with TLS. Clients need a certificate of this authority.
    ///
    /// # Errors
    /// When etcd does not start.
    pub fn start_tls(authority: &Authority) -> anyhow::Result<Self> {
        let own = authority.issue("etcd", "etcd")?;
        let mut tls = vec!["--client-cert-auth".to_owned()];
        for (name, path) in
            [("cert-file", &own.cert), ("key-file", &own.key), ("trusted-ca-file", &authority.ca())]
        {
            tls.push(format!("--{name}={}", path.display()));
        }
        Self::start_members(1, &tls, "https").map(|mut members| members.remove(0))
    }

    /// Starts a cluster of three members.
    ///
    /// # Errors
    /// When etcd does not start.
    pub fn start_three() -> anyhow::Result<Vec<Self>> {
        Self::start_members(3, &[], "http")
    }

    fn start_members(count: usize, more: &[String], scheme: &str) -> anyhow::Result<Vec<Self>> {
        let mut last = None;
        // Try again if another process has taken a free port.
        for _ in 0..3 {
            match Self::try_members(count, more, scheme) {
                Ok(members) => return Ok(members),
                Err(error) => last = Some(error),
            }
        }
        Err(last.context("no attempt was made")?)
    }

    fn try_members(count: usize, more: &[String], scheme: &str) -> anyhow::Result<Vec<Self>> {
        let peers: Vec<String> =
            (0..count).map(|_| format!("http://127.0.0.1:{}", free_port())).collect();
        let named: Vec<String> =
            peers.iter().enumerate().map(|(n, peer)| format!("m{n}={peer}")).collect();
        let mut members = Vec::new();
        for (n, peer) in peers.iter().enumerate() {
            let data = tempfile::tempdir()?;
            let port = free_port();
            let health_port = free_port();
            let url = format!("{scheme}://127.0.0.1:{port}");
            let mut args = vec![
                format!("--name=m{n}"),
                format!("--data-dir={}", data.path().join("etcd").display()),
                format!("--listen-client-urls={url}"),
                format!("--advertise-client-urls={url}"),
                // Report the health without TLS.
                format!("--listen-metrics-urls=http://127.0.0.1:{health_port}"),
                format!("--listen-peer-urls={peer}"),
                format!("--initial-advertise-peer-urls={peer}"),
                format!("--initial-cluster={}", named.join(",")),
                "--logger=zap".to_owned(),
            ];
            if count == 1 {
                // A single member waits for an election, too, by default for up to a second.
                args.extend(
                    ["--heartbeat-interval=50", "--election-timeout=250"].map(String::from),
                );
            }
            args.extend_from_slice(more);
            let process = launch(&args)?;
            members.push(Etcd { url, port, health_port, args, process, data });
        }
        // A member becomes healthy only after the others have started.
        for member in &mut members {
            member.wait_for_health()?;
        }
        Ok(members)
    }

    fn wait_for_health(&mut self) -> anyhow::Result<()> {
        let port = self.health_port;
        self.process.wait_for(Duration::from_secs(30), "sign of health", |_| {
            is_healthy(port).unwrap_or(false)
        })
    }

    /// The URL for clients.
    pub fn url(&self) -> String {
        self.url.clone()
    }

    /// The port for clients.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Ends all leases, as if their owners had not reached etcd for a while.
    ///
    /// # Errors
    /// When etcd does not answer.
    pub async fn expire_leases(&self) -> anyhow::Result<()> {
        let mut client = etcd_client::Client::connect([&self.url], None).await?;
        for lease in client.leases().await?.leases() {
            client.lease_revoke(lease.id()).await?;
        }
        Ok(())
    }

    /// Kills the process, like a crash.
    pub fn kill9(&mut self) {
        self.process.kill9();
    }

    /// Restarts etcd with the same data and port.
    ///
    /// # Errors
    /// When etcd does not start.
    pub fn restart(&mut self) -> anyhow::Result<()> {
        self.process.kill9();
        self.process = launch(&self.args)?;
        self.wait_for_health()
    }

    /// Restarts etcd on the same port, without any of its data.
    ///
    /// # Errors
    /// When etcd does not start.
    pub fn restart_empty(&mut self) -> anyhow::Result<()> {
        self.process.kill9();
        std::fs::remove_dir_all(self.data.path().join("etcd"))?;
        self.restart()
    }
}

fn launch(args: &[String]) -> anyhow::Result<Process> {
    ensure_test_is_marked("etcd")?;
    let unpacked = cache().join("etcd-server/etcd");
    let program = if unpacked.exists() { unpacked } else { "etcd".into() };
    Process::start(program, args).context("etcd is not installed; run ./dev setup test")
}

/// Whether etcd is ready. Asks for its health, because log messages differ between versions.
fn is_healthy(port: u16) -> std::io::Result<bool> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
    stream.set_read_timeout(Some(Duration::from_secs(1)))?;
    stream.write_all(b"GET /health HTTP/1.0\r\nHost: localhost\r\n\r\n")?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    Ok(answer.contains("\"health\":\"true\""))
}
