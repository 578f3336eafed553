//! The fuzz target for the pump's configuration.

#[path = "../../fuzz/drive.rs"]
pub(crate) mod drive;

use crate::{Config, PROGRAM};

fn configuration(data: &[u8]) {
    drive::with_file("pump.toml", data, |dir| {
        let args = ["-config".into(), dir.join("pump.toml").into_os_string()];
        let _ = PROGRAM.load_checked(
            args,
            |_| None,
            |config: &Config| config.validate().map_err(|e| e.to_string()),
        );
    });
}

#[test]
fn no_configuration_makes_the_pump_panic() {
    let seeds = [
        "addr = '127.0.0.1:8250'\nadvertise-addr = '[::1]:1'\npd-urls = 'http://a:1,b:2'\ngc = 7\n\
         heartbeat-interval = 2",
        "gc = '1h30m'\ngc-hard-cap = '30'\ngen-binlog-interval = 3\n[storage]\n\
         stop-write-at-available-space = '10 gib'\nsync-log = true",
        "socket = 'unix:///tmp/s'\nnode-id = 'p'\n[storage]\nstop-write-at-available-space = 42\n\
         [storage.kv]\nblock-size = 4096",
    ];
    drive::drive(
        &[("pump_configuration", configuration)],
        &seeds.map(|text| text.as_bytes().to_vec()),
    );
}
