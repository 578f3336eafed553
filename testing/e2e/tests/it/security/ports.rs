//! Sends garbage, mutated requests and floods to the port of each program. It must stay alive,
//! serve a good client, and not grow.

use std::fs;
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::path::Path;
use std::thread;

use binlog_e2e::program;
use binlog_formats::messages::message;
use binlog_proto::binlog::cistern_client::CisternClient;
use binlog_proto::binlog::{Binlog, NotifyReq, Pos, PullBinlogReq, WriteBinlogReq};
use binlog_proto::store::{ScanRequest, SchemaRequest, TsoRequest};
use binlog_testkit::{Client, KafkaBroker, Process, fixtures, free_port, wait_until};
use flate2::write::GzEncoder;
use prost::Message as _;
use tonic::transport::Endpoint;

use super::http2::{
    self, CONTINUATION, HEADERS, PING, RESET, SETTINGS, begin_call, call, connection, frame,
};
use super::mutator::Mutator;
use super::{TIMEOUT, curl};
use crate::arbiter::setup::Topic;

/// The programs' limit of open files. The attack opens more connections.
const FILES: usize = 256;
/// How much memory a program may take for the attack, and how much of it may stay after each
/// repetition.
const MAX_PEAK_MIB: u64 = 128;
const MAX_GROWTH_MIB: u64 = 24;

struct Victim {
    process: Process,
    port: u16,
}

impl Victim {
    fn start(name: &str, dir: &Path, flags: &str, ready: &str) -> Self {
        let port = free_port();
        let program = program(name);
        let dir = dir.display();
        let command =
            format!("cd {dir}; ulimit -n {FILES}; exec {program:?} -addr 127.0.0.1:{port} {flags}");
        let mut process = Process::start("sh", ["-c", &command]).unwrap();
        process.wait_for_output(ready, TIMEOUT).unwrap();
        Victim { process, port }
    }

    fn pump(dir: &Path) -> Self {
        Self::start(
            "pump",
            dir,
            "-cluster-dir cluster -data-dir pump -fake-binlog-interval 1",
            "pump is online",
        )
    }

    fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    fn get(&self, path: &str) -> String {
        let (status, body) = curl(&format!("http://{}{path}", self.address()), &[]);
        assert_eq!(status, "200", "{path}");
        body
    }

    fn memory_mib(&self, field: &str) -> u64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.process.pid())).unwrap();
        status
            .split_once(field)
            .unwrap()
            .1
            .split_whitespace()
            .next()
            .unwrap()
            .parse::<u64>()
            .unwrap()
            >> 10
    }

    fn open_files(&self) -> usize {
        fs::read_dir(format!("/proc/{}/fd", self.process.pid())).unwrap().count()
    }

    fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(self.address()).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.set_write_timeout(Some(TIMEOUT)).unwrap();
        stream
    }

    /// Sends the bytes, and reads all answers. The program may close the connection early.
    fn send(&self, bytes: &[u8]) {
        let stream = self.connect();
        thread::scope(|scope| {
            scope.spawn(|| io::copy(&mut &stream, &mut io::sink()));
            let _ = (&stream).write_all(bytes).and_then(|()| stream.shutdown(Shutdown::Write));
        });
    }

    /// Makes a call of gRPC, and waits until its answer begins. A program drops the calls of a
    /// closed connection.
    fn call(&self, call: Vec<u8>) {
        let mut stream = self.connect();
        let mut head = [0; 9];
        stream.set_read_timeout(Some(TIMEOUT / 300)).unwrap();
        let _ = stream.write_all(&connection([call]));
        while stream.read_exact(&mut head).is_ok() && ![HEADERS, RESET].contains(&head[3]) {
            let length = u32::from_be_bytes([0, head[0], head[1], head[2]]);
            let _ = io::copy(&mut (&stream).take(length.into()), &mut io::sink());
        }
    }

    /// Attacks again and again. `calls` has paths of gRPC with a real message. `serves` is the good
    /// client.
    fn attack(mut self, calls: &[(&str, Vec<u8>)], serves: impl Fn(&Self)) {
        let long_rounds =
            || std::env::var("BINLOG_ATTACK_ROUNDS").map_or(100, |text| text.parse().unwrap());
        let rounds = std::env::var_os("BINLOG_TEST_LONG").map_or(2, |_| long_rounds());
        let mut mutator = Mutator::new();
        let floods = floods(calls[0].0);
        serves(&self);
        let files = self.open_files();
        let at_start = self.memory_mib("VmRSS:");
        let mut after_first = None;
        for _ in 0..rounds {
            self.send_mutations(&mut mutator, calls);
            floods.iter().for_each(|bytes| self.send(bytes));
            let slow_clients = self.slow_clients();
            serves(&self);
            assert!(self.open_files() < FILES - 32, "{} files are open", self.open_files());
            drop(slow_clients);
            assert!(
                wait_until(TIMEOUT, || self.open_files() < files + 16),
                "connections stay open"
            );
            after_first.get_or_insert_with(|| self.memory_mib("VmHWM:"));
        }
        let peak = self.memory_mib("VmHWM:");
        let end = self.memory_mib("VmRSS:");
        let after_first = after_first.unwrap();
        println!(
            "MiB at the start: {at_start}, first peak: {after_first}, peak: {peak}, at the end: \
             {end}"
        );
        assert!(peak < at_start + MAX_PEAK_MIB && end < after_first + MAX_GROWTH_MIB);
        let _slow_clients = self.slow_clients();
        assert!(self.process.stop(TIMEOUT).unwrap().success());
        assert!(!self.process.output().contains("panicked"));
    }

    fn send_mutations(&self, mutator: &mut Mutator, calls: &[(&str, Vec<u8>)]) {
        let requests = [
            "GET /status HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer x\r\n\r\n",
            "GET /debug/binlog/470641326871281705 HTTP/1.0\r\n\r\n",
            "PUT /state/nobody/pause?force=true HTTP/1.1\r\nContent-Length: 2\r\n\r\n{}",
            "POST /metrics HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\n\r\n",
            "\x16\x03\x01\x00\x05\x01\x00\x00\x01\x00",
        ];
        let connections = calls
            .iter()
            .map(|(path, real)| connection([call(1, path, "identity", real.len(), real)]));
        let samples: Vec<_> = connections.chain(requests.map(Vec::from)).collect();
        for _ in 0..300 {
            self.send(&mutator.next(&samples));
            let (path, real) = &calls[mutator.below(calls.len())];
            let message = mutator.next(std::slice::from_ref(real));
            self.call(call(1, path, "identity", message.len(), &message));
        }
    }

    /// More connections than the program has files. Each has sent nothing, or only the start of a
    /// request.
    fn slow_clients(&self) -> Vec<TcpStream> {
        let starts = [Vec::new(), b"GET / HTTP/1.1\r\nHost: a".to_vec(), connection([])];
        let connect = |start: &Vec<u8>| {
            let mut stream = self.connect();
            let _ = stream.write_all(start);
            stream
        };
        // The pump takes a second to close each batch of HTTP/2 connections, so there are few of
        // them.
        starts[..2].iter().cycle().take(FILES).chain([&starts[2]; 8]).map(connect).collect()
    }
}

/// The bytes of connections that keep to the form of the protocol, but ask for too much.
fn floods(path: &str) -> Vec<Vec<u8>> {
    let streams = || (1..120_000).step_by(2);
    let mut bomb = GzEncoder::new(Vec::new(), flate2::Compression::best());
    io::copy(&mut io::repeat(0).take(60 << 20), &mut bomb).unwrap();
    let bomb = bomb.finish().unwrap();
    let more_headers = frame(CONTINUATION, 0, 1, &http2::header("a", &"b".repeat(100)));
    vec![
        connection(streams().map(|stream| begin_call(stream, path, "identity"))),
        connection(
            streams().flat_map(|id| {
                [begin_call(id, path, "identity"), frame(RESET, 0, id, &[0, 0, 0, 8])]
            }),
        ),
        connection([frame(HEADERS, 0, 1, &[]), more_headers.repeat(50_000)]),
        connection([
            frame(PING, 0, 0, &[0; 8]).repeat(5_000),
            frame(SETTINGS, 0, 0, &[]).repeat(5_000),
        ]),
        connection([call(1, path, "identity", u32::MAX as usize, &[0; 20_000])]),
        connection([call(1, path, "gzip", bomb.len(), &bomb)]),
        format!("GET /{} HTTP/1.1\r\n\r\n", "a".repeat(5 << 20)).into_bytes(),
        format!("GET / HTTP/1.1\r\n{}\r\n", "a: b\r\n".repeat(1 << 20)).into_bytes(),
        [&b"PUT /status HTTP/1.1\r\nContent-Length: 99999999999\r\n\r\n"[..], &vec![0; 5 << 20]]
            .concat(),
    ]
}

fn block_on<T>(work: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async { tokio::time::timeout(TIMEOUT, work).await.unwrap() })
}

#[test]
#[ignore = "needs curl: ./dev test --all"]
fn a_pump_survives_hostile_clients() {
    let dir = tempfile::tempdir().unwrap();
    let pump = Victim::pump(dir.path());
    let cluster_id = block_on(Client::connect(&pump.address())).hello.cluster_id;
    let scan = ScanRequest {
        cluster_id,
        after: 1,
        through: 9,
        max_batch_bytes: 9,
        ..ScanRequest::default()
    };
    let start_from = Some(Pos { suffix: 0, offset: 1 });
    let writes = fixtures::writes("seed").unwrap().into_iter().take(6).map(|write| {
        (
            "/binlog.Pump/WriteBinlog",
            WriteBinlogReq { cluster_id, payload: write.payload }.encode_to_vec(),
        )
    });
    let reads = [
        ("/binlog.Pump/PullBinlogs", PullBinlogReq { cluster_id, start_from }.encode_to_vec()),
        ("/tidb_binlog.store.v1.Store/Scan", scan.encode_to_vec()),
        (
            "/tidb_binlog.store.v1.Store/Schema",
            SchemaRequest { cluster_id, ..SchemaRequest::default() }.encode_to_vec(),
        ),
        ("/tidb_binlog.store.v1.Store/Tso", TsoRequest { cluster_id, count: 1 }.encode_to_vec()),
    ];
    pump.attack(&writes.chain(reads).collect::<Vec<_>>(), |pump| {
        // The attack has left prewrites without an outcome, which hold the watermark. So look the
        // binlog up.
        let start_ts = block_on(async {
            let mut client = Client::connect(&pump.address()).await;
            let start_ts = client.timestamps(1).await;
            let prewrite =
                Binlog { start_ts, prewrite_key: Some("key".into()), ..Binlog::default() };
            client.send(&prewrite).await.unwrap();
            start_ts
        });
        let shown = pump.get(&format!("/debug/binlog/{start_ts}"));
        assert!(shown.contains(&format!("start_ts:{start_ts}")), "{shown}");
    });
}

#[test]
#[ignore = "needs curl: ./dev test --all"]
fn a_drainer_survives_hostile_clients() {
    let dir = tempfile::tempdir().unwrap();
    let _pump = Victim::pump(dir.path());
    let flags = "-cluster-dir cluster -data-dir drainer -dest-db-type file";
    let drainer = Victim::start("drainer", dir.path(), flags, "drainer starts");
    drainer.attack(&[("/binlog.Cistern/Notify", Vec::new())], |drainer| {
        block_on(async {
            let endpoint = Endpoint::from_shared(format!("http://{}", drainer.address())).unwrap();
            CisternClient::new(endpoint.connect().await.unwrap())
                .notify(NotifyReq {})
                .await
                .unwrap();
        });
        let position = drainer.get("/commit_ts");
        assert!(
            wait_until(TIMEOUT, || drainer.get("/commit_ts") != position),
            "the drainer stands still"
        );
    });
}

#[test]
#[ignore = "needs a server: ./dev test --all"]
fn an_arbiter_survives_hostile_clients() {
    let dir = tempfile::tempdir().unwrap();
    // An arbiter stops by itself if it cannot read its topic at the start.
    let broker = KafkaBroker::start(&[]).unwrap();
    let dml_data = Some(message::DmlData::default());
    let empty = message::Binlog { commit_ts: 1, dml_data, ..Default::default() };
    Topic::new(&broker, "t").send(&[empty.encode_to_vec()]);
    let flags = format!("-up.topic t -up.kafka-addrs {} -down.path db", broker.address());
    let arbiter = Victim::start("arbiter", dir.path(), &flags, "reading the topic");
    arbiter.attack(&[("/other.Service/Call", Vec::new())], |arbiter| {
        assert!(arbiter.get("/metrics").contains("binlog_arbiter"));
    });
}
