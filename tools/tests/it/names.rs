//! One executable is each program, by the name under which it is called.

use std::process::Command;

#[test]
fn a_link_is_the_program_whose_name_it_has() {
    let folder = tempfile::tempdir().unwrap();
    let tools = env!("CARGO_BIN_EXE_tools");
    let help = |command: &mut Command| command.arg("--help").output().unwrap();
    let own_help = help(&mut Command::new(tools));
    for name in ["pump", "drainer", "arbiter", "reparo", "binlogctl", "tools", "binlog-tools"] {
        let link = folder.path().join(name);
        std::os::unix::fs::symlink(tools, &link).unwrap();
        let shown = help(&mut Command::new(link));
        assert_eq!(shown == own_help, name.ends_with("tools"), "{name}");
        assert!(
            name.ends_with("tools") || shown == help(Command::new(tools).arg(name)),
            "{name}: {shown:?}"
        );
    }
}
