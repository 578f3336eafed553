//! The fuzz targets for the drainer's configuration and for `pumps.json`.

#[path = "../../fuzz/drive.rs"]
pub(crate) mod drive;

use binlog_pump_client::ReaderState as _;
use binlog_types::{ClusterId, NodeId};

use crate::reader_state::{AcceptSettings, ReaderStateFile};
use crate::{Config, PROGRAM};

fn configuration(data: &[u8]) {
    drive::with_file("drainer.toml", data, |dir| {
        let args = ["-config".into(), dir.join("drainer.toml").into_os_string()];
        let _ = PROGRAM.load_checked(
            args,
            |_| None,
            |config: &Config| config.validate().map_err(|e| e.to_string()),
        );
    });
}

#[test]
fn no_configuration_makes_the_drainer_panic() {
    let head = "addr = '127.0.0.1:8249'\npd-urls = 'http://a:1,b:2'\ndetect-interval = 10\n\
                initial-commit-ts = 5\n[syncer]\n";
    let seeds = [
        "db-type = 'mysql'\nworker-count = 16\ntxn-batch = 20\nsql-mode = 'A,B'\nignore-schemas = \
         'a,~^b.*'\nignore-txn-commit-ts = [1]\n\
         [syncer.relay]\nlog-dir = 'r'\nmax-file-size = 10\n[syncer.to]\nhost = 'h'\nport = 1\n\
         read-timeout = '1h2m3.5s'\n\
         params = { time_zone = '+08:00' }\n[syncer.to.checkpoint]\ntype = 'mysql'\nport = 2",
        "db-type = 'tidb'\n[syncer.to]\nread-timeout = 5\nencrypted_password = \
         'AAAAAAAAAAAAAAAAAAAAAEA='",
        "db-type = 'file'\n[syncer.to]\ndir = 's3://b/p?region=r'\nobject-size = '64MiB'\n\
         object-age = '1m'",
        "db-type = 'file'\n[syncer.to]\ndir = 'd'\nretention-time = 7",
        "db-type = 'kafka'\n[syncer.to]\nkafka-addrs = 'k:1'\nkafka-max-messages = 9\n\
         kafka-max-message-size = 5000\nkafka.linger.ms = 7",
    ];
    drive::drive(
        &[("drainer_configuration", configuration)],
        &seeds.map(|rest| format!("{head}{rest}").into_bytes()),
    );
}

fn reader_state(data: &[u8]) {
    drive::with_file("pumps.json", data, |dir| {
        if let Ok(state) = ReaderStateFile::open(dir, ClusterId(5), AcceptSettings::default()) {
            let _ = (
                state.accepted_gaps(),
                state.skips(),
                state.last_seen_store(&NodeId::new("p").unwrap()),
            );
        }
    });
}

#[test]
fn no_reader_state_makes_the_drainer_panic() {
    let real = br#"{"cluster":5,"stores":{"p":{"uuid":"07070707070707070707070707070707","incarnation":3,"watermark":9}},
        "accepted":[{"pump":"p","after":10,"through":20,"reason":"purged"}],"skips":[{"commit_ts":30,"asked_at":5}]}"#;
    drive::drive(&[("reader_state", reader_state)], &[real.to_vec()]);
}
