//! Follows docs/start/tour.md in an empty directory, and compares the output that it shows.

use std::fs;

use anyhow::{Result, ensure};
use binlog_e2e::{Manual, printed_command};

/// What else a reader may try in the playground. The commands after `sleep` read stopped pumps.
const FURTHER_COMMANDS: &str = r#"kill "$(cat play/console.pid)"
binlogctl pumps -from play/cluster
binlogctl drainers -from play/cluster
binlog-tools stat -from play/cluster
binlog-tools dump-range -from play/cluster --limit 5
binlog-tools dump-range -from play/cluster --table bank.accounts --json --limit 5
binlog-tools dump-range -from play/cluster --raw --limit 5
reparo restore -from play/cluster -format sql -out play/history.sql
reparo restore -from play/cluster -table 'bank.acc*' > play/accounts.txt
binlogctl hold -from play/cluster -for 1h
reparo activity -from play/cluster -by 1s -csv play/activity.csv -svg play/activity.svg
reparo look -from play/cluster -table bank.accounts -key 1
reparo look -from play/cluster -table bank.accounts -where "old.balance > new.balance" -limit 5 \
    -format json
reparo diff -from play/cluster -table bank.transfers > play/transfers.txt
! reparo undo -from play/cluster -table bank.accounts -dry-run
binlogctl release -from play/cluster
binlogctl pause-drainer -from play/cluster -node-id drainer-1
binlogctl pause-pump -from play/cluster -node-id pump-1
binlogctl pause-pump -from play/cluster -node-id pump-2
sleep 3
binlog-tools dump-range -from play/pump-1,play/pump-2 --limit 5
binlog-tools verify -store play/pump-1,play/pump-2
reparo restore -from play/pump-1,play/pump-2 -dry-run
reparo restore -from play/pump-1,play/pump-2 -before latest -into sqlite:play/from-stores.db
reparo restore -from play/pump-1,play/pump-2 -into sqlite:play/steps.db -until-next-ddl
reparo restore -from play/pump-1,play/pump-2 -into sqlite:play/steps.db -continue -before latest
reparo check -from play/pump-1,play/pump-2"#;

#[test]
fn the_commands_of_the_tour_print_what_it_shows() -> Result<()> {
    let mut manual = Manual::read()?;
    let story = manual.follow("tour", "playground");
    // The error has the output, too.
    let told = story.as_ref().map_or_else(ToString::to_string, String::clone);
    let stop = printed_command(&told, "kill ", "")?;
    let result = story.and_then(|_| explore(&mut manual));
    if result.is_err() {
        manual.paste(&format!("{stop} || true"))?;
    }
    result
}

fn explore(manual: &mut Manual) -> Result<()> {
    let list = manual.follow("tour", "reparo rescue")?;
    let (list, _) = list.split_once("The other transactions").unwrap();
    assert_eq!(list.matches(" -incident ").count(), 1, "{list}");
    let rescue = printed_command(list, "reparo rescue", "-incident")?;
    for rows in [2000, 0] {
        manual.paste(&format!("{rescue} -except others -yes | grep 'is undone: {rows} rows'"))?;
    }
    manual.follow_rest("tour")?;
    for command in FURTHER_COMMANDS.replace("\\\n", "").lines() {
        manual.paste(command)?;
    }
    let history = fs::read_to_string(manual.path("play/history.sql"))?;
    ensure!(history.contains("DROP DATABASE"), "the accident is part of history");
    let accounts = fs::read_to_string(manual.path("play/accounts.txt"))?;
    ensure!(accounts.contains("schema: bank; table: accounts; type: Insert"), "{accounts:.200}");
    Ok(())
}
