//! The flags of each command of `binlog-tools`, with their help texts.

use binlog_cli::{Flag, Group, Program};

/// `binlog-tools` without a command.
pub(crate) const PROGRAM: Program = Program {
    name: "binlog-tools",
    usage: "binlog-tools COMMAND [FLAGS]",
    about: "Shows what pumps and their stores contain, and runs a demo. It also contains the other \
            programs: `binlog-tools pump` runs pump, for example.",
    main_flags: &[],
    examples: &[
        ("Run the demo:", "binlog-tools playground"),
        ("What do the pumps of a cluster hold?", "binlog-tools stat -from pd://pd:2379"),
        (
            "Show the last changes of a table:",
            "binlog-tools dump-range -from pd://pd:2379 -table shop.orders",
        ),
    ],
    commands: &[
        ("dump-range", "Print the changes in a range of binlogs."),
        ("stat", "Show what each pump holds."),
        ("verify", "Check every checksum in a store, and report what is corrupt or missing."),
        ("playground", "Run a demo: replicate a database, destroy it, and restore it."),
        ("workload", "Write random transactions directly to pumps. No TiDB is needed."),
        ("help COMMAND", "List the flags of a command."),
    ],
    env_prefix: "",
    settings: || &[],
    groups: &[],
    flags_of_other_commands: &[],
};

/// The commands with their flags, in the order of the help.
pub(crate) const COMMANDS: [(&str, &Program); 5] = [
    ("dump-range", &DUMP_RANGE),
    ("stat", &STAT),
    ("verify", &VERIFY),
    ("playground", &PLAYGROUND),
    ("workload", &WORKLOAD),
];

pub(crate) const DUMP_RANGE: Program = Program {
    name: "binlog-tools dump-range",
    usage: "binlog-tools dump-range [FLAGS]",
    about: "Prints the changes in a range of binlogs.",
    main_flags: &[
        ("-from pd://HOST:PORT", "The PD of your cluster."),
        ("-table DB.TABLE", "Only this table."),
        ("-start TIME", "Start here."),
    ],
    examples: &[(
        "The last changes of a table:",
        "binlog-tools dump-range -from pd://pd:2379 -table shop.orders",
    )],
    commands: &[],
    groups: &[RUNNING_PUMPS, STOPPED_PUMPS, RANGE, FILTER, OUTPUT],
    ..PROGRAM
};

pub(crate) const STAT: Program = Program {
    name: "binlog-tools stat",
    usage: "binlog-tools stat [FLAGS]",
    about: "Shows what each pump holds.",
    main_flags: &[("-from pd://HOST:PORT", "The PD of your cluster.")],
    examples: &[("All pumps of a cluster:", "binlog-tools stat -from pd://pd:2379")],
    commands: &[],
    groups: &[RUNNING_PUMPS, STOPPED_PUMPS],
    ..PROGRAM
};

pub(crate) const VERIFY: Program = Program {
    name: "binlog-tools verify",
    usage: "binlog-tools verify -store DIR",
    about: "Checks every checksum in a store, and reports what is corrupt or missing.",
    main_flags: &[("-store DIR", "The data directory of a stopped pump.")],
    examples: &[(
        "The store of a stopped pump:",
        "binlog-tools verify -store /var/lib/tidb-binlog/pump",
    )],
    commands: &[],
    groups: &[STOPPED_PUMPS],
    ..PROGRAM
};

pub(crate) const PLAYGROUND: Program = Program {
    name: "binlog-tools playground",
    usage: "binlog-tools playground [FLAGS]",
    about: "Runs a demo on this machine: replicates a database, destroys it, and restores it.",
    main_flags: &[("-keep", "Leave the programs running afterwards.")],
    examples: &[(
        "Leave the pumps and the drainer running:",
        "binlog-tools playground -dir play -keep",
    )],
    commands: &[],
    groups: &[DEMO, TRANSACTIONS],
    ..PROGRAM
};

pub(crate) const WORKLOAD: Program = Program {
    name: "binlog-tools workload",
    usage: "binlog-tools workload -cluster-dir DIR [FLAGS]",
    about: "Writes random transactions directly to pumps, to try them out. No TiDB is needed.",
    main_flags: &[("-cluster-dir DIR", "The cluster of a playground.")],
    examples: &[(
        "Write for a minute:",
        "binlog-tools workload -cluster-dir play/cluster -seconds 60",
    )],
    commands: &[],
    groups: &[DATABASE, TRANSACTIONS],
    ..PROGRAM
};

const RUNNING_PUMPS: Group = Group::new(
    "Running pumps",
    &[
        Flag::list(
            "from",
            "WHERE",
            "pd://HOST:PORT: all pumps that are registered in this PD. HOST:PORT: this pump. A \
             directory: a cluster without PD, or the data of a stopped pump. s3://BUCKET/PREFIX: \
             the archives of pumps.",
        )
        .repeatable(),
        Flag::list("pd-urls", "URL,…", "Addresses of PD, as in -from.").repeatable(),
        Flag::text("cluster-dir", "DIR", "The directory of a cluster without PD, as in -from."),
    ],
);

const STOPPED_PUMPS: Group = Group::new(
    "Stopped pumps",
    &[Flag::list(
        "store",
        "PATH,…",
        "Read these stores, data directories of stopped pumps, or the archives under \
         s3://BUCKET/PREFIX.",
    )
    .repeatable()],
);

const RANGE: Group = Group::new(
    "Range",
    &[
        Flag::text("start", "TIME", "Start here, inclusive: a TSO, or a time with its zone."),
        Flag::text("stop", "TIME", "Stop here, inclusive. Default: print all available binlogs."),
        Flag::switch("allow-gaps", "Continue if binlogs are purged or missing."),
    ],
);

const FILTER: Group = Group::new(
    "Filter",
    &[
        Flag::list("db", "DB,…", "Only these databases.").repeatable(),
        Flag::list("table", "DB.TABLE,…", "Only these tables.").repeatable(),
        Flag::integer("limit", "N", "Stop after this many transactions."),
    ],
);

const OUTPUT: Group = Group::new(
    "Output",
    &[
        Flag::switch(
            "json",
            "Print one JSON object per line. docs/reference/output.md describes it.",
        ),
        Flag::switch("raw", "Print the records as they are stored, without decoding rows."),
    ],
);

const DEMO: Group = Group::new(
    "Demo",
    &[
        Flag::text(
            "dir",
            "DIR",
            "The directory for all files. It must be empty or not exist. Default: a new temporary \
             directory.",
        ),
        Flag::switch(
            "keep",
            "Leave the pumps and the drainer running at the end, and start the console.",
        ),
        Flag::integer(
            "transactions",
            "N",
            "Let each client write this many transactions, instead of writing for -seconds. Every \
             run then has the same counts.",
        ),
    ],
);

const DATABASE: Group = Group::new(
    "Database",
    &[
        Flag::text("cluster-dir", "DIR", "The directory of the cluster to write to."),
        Flag::text("db", "DB", "The database to create and write to.").default("bank"),
    ],
);

const TRANSACTIONS: Group = Group::new(
    "Transactions",
    &[
        Flag::integer("seconds", "N", "How long to write transactions.").default("10"),
        Flag::integer("sessions", "N", "The number of concurrent clients.").default("8"),
        Flag::integer("seed", "N", "The seed of the random transactions.").default("1"),
    ],
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_help_fits_a_terminal() {
        for program in COMMANDS.map(|(_, program)| program).into_iter().chain([&PROGRAM]) {
            let help = program.help();
            assert!(help.lines().all(|line| line.chars().count() <= 80), "{help}");
        }
    }

    #[test]
    fn the_help_uses_the_installed_name() {
        for program in COMMANDS.map(|(_, program)| program).into_iter().chain([&PROGRAM]) {
            let help = program.help();
            assert!(program.name.starts_with("binlog-tools"), "{}", program.name);
            assert!(help.contains("Usage: binlog-tools "), "{help}");
            assert!(!help.replace("binlog-tools", "").contains("tools"), "{help}");
        }
    }

    #[test]
    fn the_introduction_names_every_command() {
        for (name, _) in COMMANDS {
            assert!(PROGRAM.commands.iter().any(|(shown_name, _)| *shown_name == name), "{name}");
        }
    }

    #[test]
    fn the_configuration_reference_is_current() {
        let text = binlog_cli::markdown_reference(&COMMANDS);
        binlog_testkit::docs::check_generated("reference/configuration.md", "tools", &text);
    }
}
