//! Each program checks the certificate of the other side: its authority, and its name.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::mpsc::{self, Receiver};

use binlog_cli::tls::Handshake;
use binlog_cluster::{NodeKind, NodeState, NodeStatus, Registry};
use binlog_e2e::program;
use binlog_testkit::{Authority, FakeCluster, Process, free_port, relay_from_outside, wait_until};
use binlog_types::{NodeId, TlsConfig};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::runtime::Runtime;

use super::{TIMEOUT, curl};

/// The first packet of a MySQL server. Bit 3 of byte 25 offers TLS.
const MYSQL_GREETING: &[u8] =
    b"\x49\0\0\0\x0a8.0.0\0\x01\0\0\0saltsalt\0\xff\xff\x2d\x02\0\x08\0\x15\
    \0\0\0\0\0\0\0\0\0\0saltsaltsalt\0mysql_native_password\0";

fn files(authority: &Authority, name: &str) -> TlsConfig {
    let own = authority.issue(name, name).unwrap();
    let text = |path: &Path| path.display().to_string();
    let ssl_ca = text(&authority.ca());
    let ssl_cert = text(&own.cert);
    let ssl_key = text(&own.key);
    TlsConfig { ssl_ca, ssl_cert, ssl_key, cert_allowed_cn: Vec::new() }
}

fn section(name: &str, TlsConfig { ssl_ca, ssl_cert, ssl_key, .. }: &TlsConfig) -> String {
    format!("[{name}]\nssl-ca = {ssl_ca:?}\nssl-cert = {ssl_cert:?}\nssl-key = {ssl_key:?}\n")
}

/// Starts a server that only makes handshakes, and reports the result of each.
fn listen(
    runtime: &Runtime,
    ip: &str,
    own: &TlsConfig,
    is_mysql: bool,
) -> (SocketAddr, Receiver<Result<(), String>>) {
    let listener = runtime.block_on(TcpListener::bind((ip, 0))).unwrap();
    let address = listener.local_addr().unwrap();
    let handshake = Handshake::new(own).unwrap();
    let (sender, results) = mpsc::channel();
    runtime.spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            if is_mysql {
                let _ = stream.write_all(MYSQL_GREETING).await;
                let _ = stream.read_exact(&mut [0; 36]).await;
            }
            let _ = sender.send(handshake.accept(stream).await.map(drop));
        }
    });
    (address, results)
}

/// Who connects to what, the command, and the configuration file. `HOST` and `PORT` are those of
/// the false server.
const CLIENTS: [(&str, &str, &str); 15] = [
    ("PD", "pump -pd-urls https://HOST:PORT", ""),
    ("PD", "drainer -pd-urls https://HOST:PORT", ""),
    ("PD", "binlogctl pumps -from pd://HOST:PORT", ""),
    ("PD", "binlogctl doctor -from pd://HOST:PORT", ""),
    ("PD", "reparo look -from pd://HOST:PORT", ""),
    ("pump", "reparo look -from-pump=HOST:PORT", ""),
    ("S3", "reparo look -from s3://b/p?endpoint=https://HOST:PORT", ""),
    (
        "Kafka",
        "arbiter -up.topic t -up.kafka-addrs HOST:PORT -down.path db",
        "[up.security]\nssl-ca = CA",
    ),
    (
        "MySQL",
        "arbiter -up.topic t -down.host HOST -down.port PORT",
        "[down.security]\nssl-ca = CA",
    ),
    (
        "Kafka",
        "drainer -pd-urls PD -dest-db-type kafka",
        "[syncer.to]\nkafka-addrs = 'HOST:PORT'\nsecurity.ssl-ca = CA",
    ),
    (
        "MySQL",
        "drainer -pd-urls PD -dest-db-type mysql",
        "[syncer.to]\nhost = 'HOST'\nport = PORT\nsecurity.ssl-ca = CA",
    ),
    ("MySQL", "reparo actions -into mysql://me@HOST:PORT", "[dest-db.security]\nssl-ca = CA"),
    ("registered drainer", "pump -pd-urls PD", ""),
    ("registered drainer", "binlogctl pause-drainer -pd-urls PD -node-id false", ""),
    ("registered pump", "drainer -pd-urls PD -dest-db-type file", ""),
];

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn clients_refuse_a_server_with_another_authority_or_name() {
    let authority = Authority::new("ca").unwrap();
    let other = Authority::new("other").unwrap();
    let own = files(&authority, "own");
    let server = files(&authority, "real");
    let stranger = files(&other, "real");
    let cluster = FakeCluster::start_tls(&authority).unwrap();
    let runtime = Runtime::new().unwrap();
    let registry = runtime.block_on(Registry::etcd(&[cluster.url()], &own)).unwrap();
    let dir = tempfile::tempdir().unwrap();
    // The certificates name only 127.0.0.1.
    let servers = [
        ("127.0.0.1", &server, true),
        ("127.0.0.1", &stranger, false),
        ("127.0.0.2", &server, false),
    ];
    for (target, command, config) in CLIENTS {
        for (ip, certificate, is_real) in servers {
            let (address, results) = listen(&runtime, ip, certificate, target == "MySQL");
            if let Some(kind) = target.strip_prefix("registered ") {
                let kind = if kind == "pump" { NodeKind::Pump } else { NodeKind::Drainer };
                let entry = NodeStatus::new(
                    NodeId::new("false").unwrap(),
                    address.to_string(),
                    NodeState::Online,
                );
                runtime.block_on(registry.put(kind, &entry)).unwrap();
            }
            let fill = |text: &str| {
                let text = text.replace("HOST", ip).replace("PORT", &address.port().to_string());
                text.replace("PD", &cluster.url()).replace("CA", &format!("{:?}", own.ssl_ca))
            };
            let mut words: Vec<String> = fill(command).split(' ').map(str::to_owned).collect();
            let name = words.remove(0);
            let mut config = fill(config) + "\n";
            match name.as_str() {
                "arbiter" => words.push("-addr=127.0.0.1:0".to_owned()),
                "binlogctl" => {
                    let files =
                        [("ca", &own.ssl_ca), ("cert", &own.ssl_cert), ("key", &own.ssl_key)];
                    words.extend(files.map(|(flag, path)| format!("-ssl-{flag}={path}")));
                }
                _ => config += &section("security", &own),
            }
            if ["pump", "drainer"].contains(&name.as_str()) {
                let port = free_port();
                words.extend([format!("-addr=127.0.0.1:{port}"), format!("-node-id=node{port}")]);
            }
            fs::write(dir.path().join("config"), config).unwrap();
            words.push(format!("-config={}", dir.path().join("config").display()));
            let aws =
                [("AWS_ACCESS_KEY_ID", "a"), ("AWS_SECRET_ACCESS_KEY", "b"), ("NO_PROXY", "*")];
            // S3 has no setting for an authority. It uses those of the machine.
            let env = [&aws[..], &[("SSL_CERT_FILE", own.ssl_ca.as_str())]].concat();
            let env = if target == "S3" { &env[..] } else { &[] };
            let mut client = Process::start_with_env(program(&name), &words, env).unwrap();
            let mut seen = Vec::new();
            wait_until(TIMEOUT, || {
                let has_ended = !client.is_running();
                seen.extend(results.recv_timeout(TIMEOUT / if has_ended { 10 } else { 1000 }));
                has_ended || !seen.is_empty()
            });
            client.kill9();
            seen.extend(results.try_iter());
            let is_right = !seen.is_empty() && seen.iter().any(Result::is_ok) == is_real;
            assert!(is_right, "{command}, {target} at {ip}, real: {is_real}: {seen:?}");
        }
    }
}

#[test]
fn a_client_with_an_authority_sends_nothing_to_a_mysql_without_tls() {
    use std::io::{Read as _, Write as _};
    let authority = Authority::new("ca").unwrap();
    let dir = tempfile::tempdir().unwrap();
    let config = dir.path().join("config");
    fs::write(&config, section("dest-db.security", &files(&authority, "own"))).unwrap();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let into = format!("-into=mysql://me@{}", listener.local_addr().unwrap());
    let _client = Process::start(
        program("reparo"),
        ["actions", &into, &format!("-config={}", config.display())],
    )
    .unwrap();
    listener.set_nonblocking(true).unwrap();
    let mut accepted = None;
    assert!(wait_until(TIMEOUT, || {
        accepted = listener.accept().ok();
        accepted.is_some()
    }));
    let mut stream = accepted.unwrap().0;
    let mut greeting = MYSQL_GREETING.to_vec();
    let mut received = Vec::new();
    greeting[25] &= !8;
    stream.write_all(&greeting).unwrap();
    stream.set_read_timeout(Some(TIMEOUT)).unwrap();
    stream.read_to_end(&mut received).unwrap();
    assert_eq!(received, b"");
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn nodes_admit_only_allowed_certificates_and_guard_their_endpoints() {
    let authority = Authority::new("ca").unwrap();
    let other = Authority::new("other").unwrap();
    let own = files(&authority, "binlog");
    let guest = files(&authority, "guest");
    let forged = files(&other, "binlog");
    let cluster = FakeCluster::start_tls(&authority).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let config = dir.path().join("config");
    let token = dir.path().join("token");
    fs::write(&token, "right").unwrap();
    let nodes = [
        ("drainer", "-dest-db-type=file", ["PUT /skip/5", "PUT /state/other/close", "GET /status"]),
        (
            "pump",
            "-gc=7",
            ["GET /debug/binlog/5", "PUT /state/other/close", "POST /debug/gc/trigger"],
        ),
    ];
    for ((name, flag, endpoints), names) in
        nodes.iter().flat_map(|node| [(node, "['binlog']"), (node, "[]")])
    {
        fs::write(&config, format!("{}cert-allowed-cn = {names}", section("security", &own)))
            .unwrap();
        let port = free_port();
        let flags = format!(
            "{flag} -addr=127.0.0.1:{port} -node-id=node{port} -pd-urls={} -config={} \
             -http-guard-all -http-token-file={}",
            cluster.url(),
            config.display(),
            token.display()
        );
        let mut node = Process::start(program(name), flags.split(' ')).unwrap();
        let outside = relay_from_outside(&format!("127.0.0.1:{port}")).unwrap();
        let status = |request: &str, client: Option<&TlsConfig>, token: &str| {
            let (method, path) = request.split_once(' ').unwrap();
            let header = format!("Authorization: Bearer {token}");
            let mut flags = vec!["--cacert", &own.ssl_ca, "-X", method, "-H", &header];
            flags.extend(
                client
                    .iter()
                    .flat_map(|files| ["--cert", &files.ssl_cert, "--key", &files.ssl_key]),
            );
            curl(&format!("https://{outside}{path}"), &flags).0
        };
        node.wait_for(TIMEOUT, "answer", |_| status("GET /metrics", Some(&own), "") == "200")
            .unwrap();
        assert_eq!(curl(&format!("http://{outside}/metrics"), &[]).0, "000", "{name} without TLS");
        if names == "[]" {
            for request in endpoints {
                // Without a list of names, a certificate proves nothing.
                assert_eq!(status(request, Some(&own), "wrong"), "403", "{name}: {request}");
                assert_eq!(status(request, None, "right"), "200", "{name}: {request}");
            }
        } else {
            for client in [None, Some(&guest), Some(&forged)] {
                assert_eq!(status("GET /metrics", client, "right"), "000", "{name}: {client:?}");
            }
            assert_eq!(status(endpoints[0], Some(&own), ""), "200", "{name}");
        }
        assert!(node.stop(TIMEOUT).unwrap().success());
    }
}

#[test]
fn a_certificate_without_an_authority_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let config = dir.path().join("config");
    for (name, section) in
        [("pump", "security"), ("drainer", "security"), ("drainer", "syncer.to.security")]
    {
        fs::write(&config, format!("[{section}]\nssl-cert = 'a.pem'\nssl-key = 'a.key'")).unwrap();
        let flags = ["-config-check", "-addr=127.0.0.1:1", "-config", config.to_str().unwrap()];
        let mut check = Process::start(program(name), flags).unwrap();
        assert!(!check.wait(TIMEOUT).unwrap().success());
        assert!(check.output().contains(&format!("{section}.ssl-cert needs {section}.ssl-ca")));
    }
}
