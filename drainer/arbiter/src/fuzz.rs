//! The fuzz target for the arbiter's configuration.

#[path = "../../../fuzz/drive.rs"]
mod drive;

use crate::config::Config;
use crate::flags::PROGRAM;
use crate::settings::Settings;

fn configuration(data: &[u8]) {
    drive::with_file("arbiter.toml", data, |dir| {
        let args = ["-config".into(), dir.join("arbiter.toml").into_os_string()];
        let _ =
            PROGRAM.load_checked(args, |_| None, |config: &Config| Settings::new(config).map(drop));
    });
}

#[test]
fn no_configuration_makes_the_arbiter_panic() {
    let head = "addr = '127.0.0.1:8251'\n[metrics]\naddr = 'g:1'\ninterval = 15\n[up]\nkafka-addrs \
                = 'a:1,b:2'\ntopic = 't'\n";
    let seeds = [
        "initial-commit-ts = 5\ntime-zone = '+08:00'\nkafka.fetch.max.bytes = 7\n[down]\nhost = \
         'h'\nport = 1\nworker-count = 16\nbatch-size = 64",
        "accept-gap = ['10-20']\nskip-offset = [3]\nskip-commit-ts = [4]\n[down]\npath = \
         'copy.db'\nextra-unique-keys = 'relax'",
    ];
    drive::drive(
        &[("arbiter_configuration", configuration)],
        &seeds.map(|rest| format!("{head}{rest}").into_bytes()),
    );
}
