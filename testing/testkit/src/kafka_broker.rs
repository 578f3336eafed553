//! Runs a private Apache Kafka: one process that is broker and controller.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use tempfile::TempDir;

use crate::servers::{cache, ensure_test_is_marked};
use crate::{Authority, Process, free_port};

/// A small heap, and no optimising compiler, which would take more time than it saves in a test.
const JAVA_FLAGS: [&str; 5] = [
    "-Xmx512m",
    "-XX:+UseSerialGC",
    "-XX:TieredStopAtLevel=1",
    "-XX:-UsePerfData",
    "-Dorg.slf4j.simpleLogger.showDateTime=true",
];

const SETTINGS: &str = "\
process.roles=broker,controller
node.id=1
controller.listener.names=CONTROLLER
inter.broker.listener.name=PLAIN
listener.security.protocol.map=PLAIN:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURE:SASL_SSL
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
num.network.threads=1
num.io.threads=2
log.cleaner.enable=false
# A restarted broker waits until the session of the killed one ends.
broker.heartbeat.interval.ms=500
broker.session.timeout.ms=4000
";

/// A real Kafka broker with its own data directory. It creates a topic when a producer asks for it,
/// and ends when this value is dropped. A start takes several seconds of CPU time.
#[derive(Debug)]
pub struct KafkaBroker {
    port: u16,
    secure_port: u16,
    process: Process,
    folder: TempDir,
}

impl KafkaBroker {
    /// The account at [`Self::secure_address`], for the SASL mechanism PLAIN.
    pub const USER: &str = "binlog";
    /// The password of [`Self::USER`].
    pub const PASSWORD: &str = "kafka-secret";

    /// Starts a broker. `settings` are lines of its `server.properties`, such as
    /// `("message.max.bytes", "2000")`.
    ///
    /// # Errors
    /// When Kafka or Java is not installed, or the broker does not start.
    pub fn start(settings: &[(&str, &str)]) -> anyhow::Result<Self> {
        Self::start_with(None, settings)
    }

    /// Like [`Self::start`], and listens at [`Self::secure_address`], too.
    ///
    /// # Errors
    /// As [`Self::start`].
    pub fn start_secure(authority: &Authority, settings: &[(&str, &str)]) -> anyhow::Result<Self> {
        Self::start_with(Some(authority), settings)
    }

    fn start_with(
        authority: Option<&Authority>,
        settings: &[(&str, &str)],
    ) -> anyhow::Result<Self> {
        // Try again if another process has taken a free port.
        Self::try_start(authority, settings).or_else(|_| Self::try_start(authority, settings))
    }

    fn try_start(authority: Option<&Authority>, settings: &[(&str, &str)]) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        let port = free_port();
        let secure_port = free_port();
        let controller = free_port();
        let data = folder.path().join("data");
        fs::create_dir(&data)?;
        // `kafka-storage format` would write this file, but needs another start of Java.
        fs::write(
            data.join("meta.properties"),
            "version=1\nnode.id=1\ncluster.id=dGlkYi1iaW5sb2ctdGVzdA\n",
        )?;
        let mut lines = vec![SETTINGS.to_owned(), format!("log.dirs={}", data.display())];
        let mut listeners = format!("PLAIN://127.0.0.1:{port}");
        if let Some(authority) = authority {
            listeners += &format!(",SECURE://localhost:{secure_port}");
            lines.push(secure_settings(authority, folder.path())?);
        }
        lines.push(format!("advertised.listeners={listeners}"));
        lines.push(format!("listeners={listeners},CONTROLLER://127.0.0.1:{controller}"));
        lines.push(format!("controller.quorum.voters=1@127.0.0.1:{controller}"));
        lines.extend(settings.iter().map(|(name, value)| format!("{name}={value}")));
        fs::write(folder.path().join("server.properties"), lines.join("\n"))?;
        Ok(KafkaBroker { port, secure_port, process: run(folder.path())?, folder })
    }

    /// `HOST:PORT` for clients without TLS.
    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// `HOST:PORT` for clients with TLS, a certificate of the authority, and the account
    /// [`Self::USER`].
    pub fn secure_address(&self) -> String {
        format!("localhost:{}", self.secure_port)
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// Kills the process, like a crash.
    pub fn kill9(&mut self) {
        self.process.kill9();
    }

    /// Kills the process if it runs, and starts it with the same data and ports.
    ///
    /// # Errors
    /// When the broker does not start.
    pub fn restart(&mut self) -> anyhow::Result<()> {
        self.process.kill9();
        self.process = run(self.folder.path())?;
        Ok(())
    }
}

fn secure_settings(authority: &Authority, folder: &Path) -> anyhow::Result<String> {
    let own = authority.issue("kafka", "kafka")?;
    let keystore = folder.join("keystore.pem");
    fs::write(&keystore, fs::read_to_string(own.key)? + &fs::read_to_string(own.cert)?)?;
    let lines = [
        "ssl.keystore.type=PEM".to_owned(),
        format!("ssl.keystore.location={}", keystore.display()),
        "ssl.truststore.type=PEM".to_owned(),
        format!("ssl.truststore.location={}", authority.ca().display()),
        "ssl.client.auth=required".to_owned(),
        "sasl.enabled.mechanisms=PLAIN".to_owned(),
        format!(
            "plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule \
             required user_{}=\"{}\";",
            KafkaBroker::USER,
            KafkaBroker::PASSWORD
        ),
    ];
    Ok(lines.map(|line| format!("listener.name.secure.{line}")).join("\n"))
}

fn run(folder: &Path) -> anyhow::Result<Process> {
    ensure_test_is_marked("Kafka")?;
    let jars = cache().join("kafka");
    ensure!(
        jars.join("jars").exists(),
        "there is no Kafka in {}: run `./dev setup test`",
        jars.display()
    );
    let classes = jars.join("*");
    let settings = folder.join("server.properties");
    let classes = classes.to_string_lossy();
    let settings = settings.to_string_lossy();
    let args = JAVA_FLAGS.into_iter().chain(["-cp", &*classes, "kafka.Kafka", &*settings]);
    let mut process =
        Process::start("java", args).context("Java is not installed; run ./dev setup test")?;
    process.wait_for_output("Kafka Server started", Duration::from_secs(180))?;
    Ok(process)
}
