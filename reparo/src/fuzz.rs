//! The fuzz targets for reparo's configuration and its command lines.

#[path = "../../fuzz/drive.rs"]
mod drive;

use std::ffi::OsString;

use binlog_types::Ts;

use crate::command::Command;
use crate::settings::Task;

/// A time in the year 2026.
const NOW: Ts = Ts::new(471_404_056_896_339_968);

fn configuration(data: &[u8]) {
    drive::with_file("reparo.toml", data, |dir| {
        let args = ["-config".into(), dir.join("reparo.toml").into_os_string()];
        let _ = Task::load(Command::Restore, args, |_| None, NOW);
    });
}

#[test]
fn no_configuration_makes_reparo_panic() {
    let seeds = [
        "data-dir = 'd'\nstart-datetime = '2018-02-28 12:12:12'\nstop-tso = 5\ndest-type = \
         'mysql'\ntxn-batch = 20\nworker-count = 16\n\
         replicate-do-db = ['~^b.*', 's1']\n[[replicate-do-table]]\ndb-name = 'test'\ntbl-name = \
         '~^a.*'\n[dest-db]\nhost = 'h'\nport = 3309",
        "from = ['pd://a:1']\nstart = '2h ago'\nstop = '2026-01-01T10:00:00+08:00'\ninto = \
         'mysql://u@h:1'\nmemory = '256MiB'",
    ];
    drive::drive(
        &[("reparo_configuration", configuration)],
        &seeds.map(|text| text.as_bytes().to_vec()),
    );
}

/// Each line is an argument. Operators type times, sizes and conditions.
fn command_line(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    for command in [Command::Restore, Command::Undo, Command::Look, Command::Activity] {
        let args = ["-from=pd://a:1"].into_iter().chain(text.lines()).map(OsString::from);
        let _ = Task::load(command, args, |_| None, NOW);
    }
}

#[test]
fn no_command_line_makes_reparo_panic() {
    let seeds = [
        "-start=90m ago\n-stop=2026-01-01 10:00:00 +08:00\n-into=mysql://u@h:1\n-memory=256MiB",
        "-start=471404056896339968\n-table=shop.orders\n-where=id IN (1, 2) AND (price > 9.5 OR \
         name LIKE 'a%') AND at IS NOT NULL",
        "-start=yesterday 14:00\n-interval=5m\n-db=shop",
    ];
    drive::drive(
        &[("reparo_command_line", command_line)],
        &seeds.map(|text| text.as_bytes().to_vec()),
    );
}
