//! MySQL's binlog of the capture `ddl`: the GTID of each event, and the files of a drainer that was
//! killed halfway.
//!
//! A replica moves between drainers by GTID. If two versions gave one event different GTIDs under
//! one UUID, it would skip or repeat transactions.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Result;
use binlog_e2e::{System, program};
use binlog_proto::binlog::Binlog;
use binlog_testkit::{BinlogServer, Replayer};
use binlog_types::Ts;
use prost::Message as _;

use super::frozen::Folder;
use crate::support::last_commit_ts;
use crate::table_copy::{point, replayed};

const CAPTURE: &str = "ddl";
const KILLED_AT: &str = "s080";
const FLAGS: [&str; 2] = ["-initial-commit-ts=0", "-mysql-file-size=16KiB"];

fn server(system: &System) -> Result<BinlogServer> {
    BinlogServer::new(&program("drainer"), &system.cluster.url(), "")
}

/// The files of the binlog, and their state file, in the order of their names.
fn binlog_files(dir: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().starts_with("tidb-bin.") {
            files.push(entry.path());
        }
    }
    files.sort();
    Ok(files)
}

fn copy_binlog(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    for file in binlog_files(from)? {
        fs::copy(&file, to.join(file.file_name().unwrap()))?;
    }
    Ok(())
}

/// Waits for the end of the capture, and returns the [`groups`].
fn numbering(server: &BinlogServer) -> Result<String> {
    groups(server, Ts::new(last_commit_ts(CAPTURE)))
}

/// Waits until the files have passed `end`. Returns a line with the GTID and the commit_ts of each
/// group, as `mysqlbinlog` reads them.
pub(crate) fn groups(server: &BinlogServer, end: Ts) -> Result<String> {
    server.gtids_after(end)?;
    let files = binlog_files(&server.dir())?;
    let is_numbered = |file: &&str| file.ends_with(|last: char| last.is_ascii_digit());
    let files: Vec<&str> =
        files.iter().filter_map(|file| file.to_str()).filter(is_numbered).collect();
    let mut lines = String::new();
    for line in server.run("mysqlbinlog", &files)?.lines() {
        let after = |mark: &str| line.split_once(mark).map(|(_, rest)| rest);
        if let Some(rest) = after("GTID_NEXT= '").filter(|rest| !rest.starts_with("AUTOMATIC")) {
            lines.push_str(&format!("\n{}", rest.split('\'').next().unwrap()));
        } else if let Some(rest) = after("Xid = ").or(after("/* commit_ts ")) {
            lines.push_str(&format!(" {}", rest.split(' ').next().unwrap()));
        }
    }
    assert!(lines.lines().count() > 100, "mysqlbinlog shows too few groups:{lines}");
    Ok(lines.trim_start().to_owned() + "\n")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "./dev freeze"]
async fn freeze() -> Result<()> {
    let system = System::start(CAPTURE, 1)?;
    let replayer = Replayer::fixture(CAPTURE, &system.hosts())?;
    let folder = Folder::new();
    let mut server = server(&system)?;
    server.start(&FLAGS)?;

    let middle = point(CAPTURE, KILLED_AT);
    let starts = replayer
        .frames()
        .iter()
        .map(|frame| Binlog::decode(frame.payload.clone()).unwrap().start_ts);
    let calls = starts.take_while(|start_ts| *start_ts < middle.as_i64()).count();
    replayer.run(0..calls, Some(&system.cluster)).await?;
    system.cluster.hold_tso(middle);
    system.cluster.advance(middle);
    server.gtids_after(middle)?;
    server.drainer.kill9();
    copy_binlog(&server.dir(), &folder.root().join("killed"))?;

    server.start(&FLAGS)?;
    replayer.run(calls..replayer.len(), Some(&system.cluster)).await?;
    fs::write(folder.path("gtids.txt"), numbering(&server)?)?;
    folder.freeze("mysql-binlog");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_directory_keeps_its_uuid_and_its_numbering() -> Result<()> {
    let system = replayed(CAPTURE).await;
    for folder in Folder::of_all_releases("mysql-binlog") {
        let mut server = server(&system)?;
        copy_binlog(&folder.root().join("killed"), &server.dir())?;
        server.start(&FLAGS)?;
        assert_eq!(numbering(&server)?, fs::read_to_string(folder.path("gtids.txt"))?);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a server: ./dev test --all"]
async fn a_second_drainer_can_start_with_the_numbering_of_a_release() -> Result<()> {
    let system = replayed(CAPTURE).await;
    for folder in Folder::of_all_releases("mysql-binlog") {
        let state: serde_json::Value =
            serde_json::from_slice(&fs::read(folder.path("killed/tidb-bin.json"))?)?;
        let flag = format!("-mysql-numbering={}", state["numbering"].as_u64().unwrap_or(1));
        let mut server = server(&system)?;
        server.start(&[FLAGS[0], &flag])?;
        assert_eq!(numbering(&server)?, fs::read_to_string(folder.path("gtids.txt"))?);
    }
    Ok(())
}
