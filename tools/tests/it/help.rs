//! What `-help` begins with.

use std::process::Command;

fn help(command: &str) -> String {
    let mut tools = Command::new(env!("CARGO_BIN_EXE_tools"));
    let output = tools.args(command.split_whitespace()).arg("-help").output().unwrap();
    assert!(output.status.success(), "{command}: {output:?}");
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

/// The left column of the list with this title.
fn entries<'a>(help: &'a str, title: &str) -> Vec<&'a str> {
    let lines = help.lines().skip_while(|line| *line != title).skip(1);
    let names = lines.map_while(|line| line.strip_prefix("  ")?.split("  ").next());
    names.filter(|name| !name.is_empty()).collect()
}

#[test]
fn each_command_begins_with_a_few_flags_that_it_accepts() {
    let mut commands = ["pump", "drainer", "arbiter"].map(String::from).to_vec();
    for program in ["", "reparo", "binlogctl"] {
        let help = help(program);
        let names = entries(&help, "Commands:").into_iter().flat_map(|names| names.split(", "));
        let names = names.filter(|name| !name.starts_with("help"));
        commands.extend(names.map(|name| format!("{program} {name}")));
    }
    assert!(commands.len() > 35, "{commands:?}");
    for command in commands {
        let help = help(&command);
        let parts: Vec<&str> = help.splitn(4, "\n\n").collect();
        let [_, usage, first, rest] = parts[..] else { panic!("{help}") };
        assert!(usage.contains(&command), "{command}: {usage}");
        let flags = entries(first, "Main flags:");
        assert!((1..=6).contains(&flags.len()), "{command}: {first}");
        for flag in flags {
            let name = flag.split(' ').next().unwrap();
            assert!(rest.contains(&format!("\n  {name} ")), "{command} has no {name}");
        }
    }
}
