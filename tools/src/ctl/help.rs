//! Per-command help for `binlogctl`. All commands accept the same flags, but each uses only a few.

use binlog_cli::Program;

use super::config::PROGRAM;

type Entry = (&'static str, &'static str);

const FROM: Entry = ("-from pd://HOST:PORT", "The PD of your cluster.");
const NODE: Entry = ("-node-id NAME", "The node, as `pumps` or `drainers` lists it.");
const TOKEN: Entry = ("-http-token-file FILE", "The node's token, if it is on another machine.");

/// `None`: there is no such command.
pub(crate) fn of_command(name: &str) -> Option<String> {
    let has_name = |(names, _): &&Entry| names.split(", ").any(|known| known == name);
    let (_, about) = PROGRAM.commands.iter().find(has_name)?;
    let main_flags = main_flags(name);
    let command = Program { about, main_flags, examples: &[], commands: &[], ..PROGRAM };
    Some(command.help().replacen("COMMAND", name, 1))
}

fn main_flags(command: &str) -> &'static [Entry] {
    match command {
        "pumps" | "drainers" => {
            &[FROM, ("-show-offline-nodes", "Also list the nodes that are offline.")]
        }
        "update-pump" | "update-drainer" => {
            &[FROM, NODE, ("-state STATE", "paused, or offline for a lost node.")]
        }
        "doctor" | "actions" => &[FROM, ("-format json", "For scripts.")],
        "skip" => &[FROM, NODE, ("-commit-ts COMMIT_TS", "The transaction or DDL."), TOKEN],
        "compare" | "cancel" => &[FROM, NODE, ("-table DB.TABLE,…", "Only these tables."), TOKEN],
        "copy-table" | "trust" => &[FROM, NODE, ("-table DB.TABLE", "The table."), TOKEN],
        "locate" => &[FROM, NODE, ("-at PLACE", "A commit_ts, a time, a GTID, or FILE:POSITION.")],
        "hold" => &[
            FROM,
            ("-for DURATION", "How long. Default: 24h."),
            ("-pause-drainers", "Also stop the replication."),
        ],
        "release" => &[FROM, ("-force", "Also release other users' holds, and a rescue's.")],
        "generate_meta" => &[FROM, ("-data-dir DIR", "The directory of the savepoint file.")],
        "encrypt" => &[("-text -", "Read the password from standard input.")],
        _ => &[FROM, NODE],
    }
}
