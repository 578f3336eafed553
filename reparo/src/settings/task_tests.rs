//! Command lines, files, and settings that contradict each other.

use std::path::PathBuf;

use binlog_range::{RunningPumps, Source};

use super::*;
use crate::flags::DestDb;

const PUMPS: [&str; 3] = ["-from-pump", "-cluster-dir", "d"];

fn load(command: Command, args: &[&str]) -> Result<Task, EarlyExit> {
    Task::load(command, args.iter().map(OsString::from), |_| None, Ts::MAX).map(|(task, _)| task)
}

fn restore(args: &[&str]) -> RestoreSettings {
    match load(Command::Restore, args) {
        Ok(Task::Restore(settings) | Task::Plan(settings)) => settings,
        other => panic!("{other:?}"),
    }
}

/// Why a command is refused. Empty: its settings are valid.
fn refusal(command: Command, args: &[&str]) -> String {
    match load(command, &[args, &["-config-check"]].concat()).unwrap_err() {
        EarlyExit::Print(_) => String::new(),
        EarlyExit::Usage(text) | EarlyExit::Fatal { error: text, .. } => text,
        EarlyExit::Help(text) => panic!("{text}"),
    }
}

fn refused_pumps(command: Command, args: &[&str]) -> String {
    refusal(command, &[args, &PUMPS].concat())
}

#[test]
fn from_pump_stands_alone_or_with_addresses() {
    let source = |args: &[&str]| restore(args).range.source;
    let pumps = |running| Source::Pumps { running, stores: Vec::new() };
    assert_eq!(source(&["-from-pump", "-cluster-dir", "d"]), pumps(RunningPumps::Registered));
    assert_eq!(source(&["--from-pump", "-pd-urls=http://a:1"]), pumps(RunningPumps::Registered));
    let hosts = pumps(RunningPumps::Addresses(vec!["a:1".into(), "b:2".into()]));
    assert_eq!(source(&["-from-pump=a:1, b:2"]), hosts);
    assert_eq!(source(&["-from-pump", "a:1,b:2"]), hosts);
    let dirs = Source::stores(vec!["a".into(), "b".into()]);
    assert_eq!(source(&["-from-store", "a", "-from-store=b"]), dirs);
    assert_eq!(source(&["--from-store=a,b"]), dirs);
    let running = RunningPumps::Addresses(vec!["a:1".into()]);
    let both = Source::Pumps { running, stores: vec!["a".into()] };
    assert_eq!(source(&["-from-store=a", "-from-pump=a:1"]), both);
    for (bad, expected) in [
        (&["-from-pump"][..], "-from-pump needs -pd-urls or -cluster-dir"),
        (&[][..], "say where to read from"),
        (&["-from-pump=http://a:1"][..], "is not HOST:PORT"),
        (&["-from-pump=a"][..], "is not HOST:PORT"),
        (&["-from-store=a", "-data-dir=b"][..], "-data-dir cannot be combined"),
    ] {
        let exit = load(Command::Restore, bad).unwrap_err();
        let EarlyExit::Fatal { error, .. } = &exit else { panic!("{bad:?}: {exit:?}") };
        assert!(error.contains(expected), "{bad:?}: {error}");
    }
}

#[test]
fn every_command_can_put_its_temporary_files_elsewhere() {
    let settings = restore(&[&PUMPS[..], &["-temp-dir=elsewhere"]].concat());
    assert_eq!(settings.range.spool_dir, PathBuf::from("elsewhere"));
    for command in [Command::Plan, Command::Undo, Command::Look, Command::Activity, Command::Check]
    {
        assert_eq!(refused_pumps(command, &["-temp-dir=elsewhere"]), "");
    }
}

#[test]
fn the_original_flags_are_accepted() {
    let args = [
        "-data-dir=d",
        "-start-tso",
        "405367742791680000",
        "-stop-tso=405367742791680009",
        "--txn-batch=7",
        "-c",
        "3",
        "-L",
        "debug",
        "-dest-type",
        "print",
        "-safe-mode",
        "-start-datetime",
        "",
        "-log-file=x.log",
    ];
    let settings = restore(&args);
    let bounds = &settings.range.bounds;
    assert_eq!(bounds.after.raw(), 405_367_742_791_679_999);
    assert_eq!(bounds.through.map(|through| through.raw()), Some(405_367_742_791_680_009));
    assert_eq!((settings.batch_rows, settings.workers), (7, 3));
    let (_, log) =
        Task::load(Command::Restore, args.map(OsString::from), |_| None, Ts::MAX).unwrap();
    assert_eq!((log.log_file.as_str(), log.log_level.as_str()), ("x.log", "debug"));
}

#[test]
fn common_flags_mean_the_same_as_the_older_ones() {
    let dir = tempfile::tempdir().unwrap();
    binlog_testkit::fixtures::unpack_drainer_files("seed", dir.path()).unwrap();
    let dir = dir.path().display().to_string();
    let from = ["-from", &dir];
    let common = restore(
        &[&from[..], &["-start=2019-01-01 12:00", "-stop", "1546355220", "-time-zone=+08:00"]]
            .concat(),
    );
    let older = restore(&[
        "-data-dir",
        &dir,
        "-start-datetime=2019-01-01T04:00:00Z",
        "-stop-tso=405367742791680000",
    ]);
    assert_eq!(common.range.source, older.range.source);
    let bounds =
        |settings: &RestoreSettings| (settings.range.bounds.after, settings.range.bounds.through);
    assert_eq!(bounds(&common), bounds(&older));
    let database = restore(&[
        "-from=pd://a:1",
        "-before=latest",
        "-into=mysql://me@db:4000",
        "-table=shop.*,x.t?",
    ]);
    let filter = &database.range.tables;
    assert!(
        filter.allows("shop", "orders") && filter.allows("x", "t1") && !filter.allows("x", "t12")
    );
    let Some(Destination::MySql(server)) = database.database() else { panic!("{database:?}") };
    assert_eq!((server.host.as_str(), server.port, server.user.as_str()), ("db", 4000, "me"));
    let refused = |args: &[&str]| refusal(Command::Restore, args);
    assert!(refused(&["-from=pd://a:1", "-pd-urls=http://a:1"]).contains("give one of them"));
    assert!(refused(&["-from=pd://a:1", "-time-zone=Berlin"]).contains("unknown time zone"));
    assert!(refused(&["-from=pd://a:1", "-into=sqlite:f", "-out=g"]).contains("give one of them"));
    assert!(
        refusal(Command::Look, &["-from=pd://a:1", "-into=sqlite:f"])
            .contains("never changes anything")
    );
}

#[test]
fn contradictions_are_refused_in_words() {
    let refused = |args: &[&str]| refusal(Command::Restore, args);
    let pump = "-from-pump=a:1";
    assert!(refused(&[pump, "-data-dir=x"]).contains("give one of them"));
    for second in
        ["-after-tso=5", "-full-backup=x", "-start-tso=5", "-start-datetime=x", "-restart"]
    {
        assert!(refused(&[pump, "-continue", second]).contains("give one of them"), "{second}");
    }
    assert!(refused(&[pump, "-dest-type=oracle"]).contains("dest type oracle is not supported"));
    assert!(refused(&[pump, "-dest-type=mysql"]).contains("dest-db config must not be empty"));
    assert!(refused(&[pump, "-dest-type=sqlite"]).contains("-dest-path"));
    assert!(refused(&[pump, "-c=0"]).contains("at least 1"));
    assert!(refused(&[pump, "-table=t"]).contains("DB.TABLE"));
    assert!(refused(&[pump, "-continue"]).contains("needs a database"));
    let endless = refusal(Command::RestoreWithBackup, &[pump, "-dest-type=sqlite", "-dest-path=f"]);
    assert!(endless.contains("needs a stop"), "{endless}");
}

#[test]
fn flags_without_effect_are_refused() {
    for command in [Command::Undo, Command::Look, Command::Activity, Command::Diff, Command::Check]
    {
        for flag in ["-continue", "-until-next-ddl", "-txn-batch=20", "-c=2", "-safe-mode=false"] {
            let name = flag.split('=').next().unwrap();
            let expected = format!("{}: {name} works only for a restore", command.program().name);
            assert_eq!(refused_pumps(command, &[flag]), expected);
        }
        let rehearsal = refused_pumps(command, &["-dry-run"]);
        assert_eq!(
            rehearsal.contains("this command never changes anything"),
            command != Command::Undo,
            "{rehearsal}"
        );
        let restart = refused_pumps(command, &["-restart"]);
        assert_eq!(
            restart.contains("works only for a restore"),
            command != Command::Undo,
            "{restart}"
        );
    }
    let sqlite = "-dest-type=sqlite";
    let path = "-dest-path=f";
    for command in [Command::Restore, Command::Plan] {
        for flag in ["-until-next-ddl", "-txn-batch=20", "-c=2", "-safe-mode", "-dry-run"] {
            assert_eq!(refused_pumps(command, &[flag]), "");
        }
        assert_eq!(refused_pumps(command, &["-restart", "-before=latest", sqlite, path]), "");
        assert!(refused_pumps(command, &["-restart"]).contains("-restart needs a database"));
        assert!(
            refused_pumps(command, &["-dest-type=memory", path])
                .contains("-dest-path names a file")
        );
    }
    assert!(refused_pumps(Command::Activity, &[path]).contains("activity writes to stdout"));
    assert!(
        refused_pumps(Command::Undo, &["-archive-timezone=UTC"])
            .contains("works only with the binlog files")
    );
    assert!(refused_pumps(Command::Check, &[path]).contains("check writes to stdout"));
    assert!(refused_pumps(Command::Check, &["-dest-type=json"]).contains("check compares"));
    assert_eq!(refused_pumps(Command::Check, &[sqlite, path]), "");
}

#[test]
fn reports_are_text_or_json_in_a_file() {
    for command in [Command::Activity, Command::Check] {
        assert_eq!(refused_pumps(command, &["-format=json", "-out=f"]), "");
        assert!(refused_pumps(command, &["-format=csv"]).contains("writes text or json"));
    }
    assert_eq!(refused_pumps(Command::Check, &["-into=sqlite:f", "-format=json"]), "");
    assert_eq!(refusal(Command::Actions, &["-into=sqlite:f", "-format=json"]), "");
    assert!(refusal(Command::Actions, &[]).contains("say whose action log to show"));
    assert!(refusal(Command::Actions, &["-from=pd://a:1"]).contains("reads no binlogs"));
}

#[test]
fn only_look_and_diff_write_parquet() {
    for command in [Command::Look, Command::Diff] {
        assert_eq!(refused_pumps(command, &["-format=parquet", "-out=d", "-mask=a.b.c"]), "");
        assert!(refused_pumps(command, &["-format=parquet"]).contains("add -out DIR"));
    }
    let refused = |command| {
        refused_pumps(command, &["-format=parquet", "-out=d", "-start=405367742791680000"])
    };
    assert!(refused(Command::Restore).contains("only with `reparo look` and `reparo diff`"));
    assert!(refused(Command::Undo).contains("does not support parquet"));
}

#[test]
fn hidden_columns_never_become_sql() {
    let mask = "-mask=shop.users.email,*.*.name";
    for (command, args) in [
        (Command::Restore, &[mask, "-format=sql"][..]),
        (Command::Look, &[mask, "-format=sql"]),
        (Command::Diff, &[mask, "-format=sql"]),
        (Command::Undo, &[mask, "-txn=405367742791680000"]),
    ] {
        assert!(
            refused_pumps(command, args).contains("-mask cannot hide columns in SQL"),
            "{command:?}"
        );
        // This is how to override the masks of the configuration file.
        assert_eq!(refused_pumps(command, &[&["-mask="][..], &args[1..]].concat()), "");
    }
    assert_eq!(refused_pumps(Command::Look, &[mask]), "");
    assert_eq!(refused_pumps(Command::Restore, &[mask, "-before=latest", "-into=sqlite:f"]), "");
    assert!(refused_pumps(Command::Look, &["-mask=email"]).contains("DB.TABLE.COLUMN"));
    let backup = ["-live=mysql://db", "-out=d"];
    assert_eq!(refusal(Command::Backup, &backup), "");
    let refused = refusal(Command::Backup, &[&backup[..], &[mask]].concat());
    assert!(refused.contains("-mask cannot hide columns in a backup"), "{refused}");
    assert_eq!(refusal(Command::Backup, &[&backup[..], &[mask, "-dry-run"]].concat()), "");
}

#[test]
fn an_undo_that_would_take_back_everything_is_refused() {
    assert!(refusal(Command::Undo, &["-data-dir=somewhere"]).contains("keys of tables"));
    // A typing mistake does not mean everything.
    assert!(refused_pumps(Command::Undo, &["-txn=-5"]).contains("-txn"));
    assert!(refused_pumps(Command::Undo, &["-txn=405367742791680000,"]).contains("-txn"));
    let two = [&PUMPS[..], &["-txn=405367742791680009", "-txn=405367742791680001"]].concat();
    let Ok(Task::Undo(two)) = load(Command::Undo, &two) else {
        panic!("two transactions are refused")
    };
    assert_eq!(
        two.transactions,
        [405367742791680001, 405367742791680009].map(crate::TransactionId::Either)
    );
    assert_eq!(two.range.bounds.after.raw(), 405367742791680000);
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("reparo.toml");
    std::fs::write(&file, "[dest-db]\nhost = 'h'").unwrap();
    let database = ["-dest-type=mysql", "-config", file.to_str().unwrap()];
    assert!(refused_pumps(Command::Undo, &database).contains("needs a start"));
    assert!(
        refused_pumps(Command::Undo, &["-txn=5", "-batch=5"]).contains("-batch needs a database")
    );
    for (flags, why) in [
        (["-rate=5", "-batch=0"], "-rate needs"),
        (["-rate=-1", "-batch=0"], "-rate must be"),
        (["-app-zone", "+08:00"], "write server or utc"),
        (["-with-dependents", "-overwrite"], "give one of them"),
    ] {
        let refusal =
            refused_pumps(Command::Undo, &[&flags[..], &["-txn=405367742791680000"]].concat());
        assert!(refusal.contains(why), "{refusal}");
    }
    assert!(refused_pumps(Command::Undo, &["-txn=5", "-of-undo=x"]).contains("-of-undo needs"));
    assert_eq!(
        refused_pumps(Command::Undo, &[&database[..], &["-txn=405367742791680000"]].concat()),
        ""
    );
}

#[test]
fn a_file_may_have_keys_of_other_commands_but_no_unknown_ones() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("reparo.toml");
    let with = |command: Command, text: &str| {
        std::fs::write(&path, text).unwrap();
        load(command, &[&PUMPS[..], &["-config", path.to_str().unwrap()]].concat())
    };
    let text = "restart = true\nWORKER-count = 3\n[Dest-DB]\nHOST = 'h'\n[dest-db.Security]\n\
                ssl-CA = 'ca'\n[[replicate-do-table]]\nDB-name = 'a'";
    assert!(matches!(with(Command::Look, text), Ok(Task::Look(_))));
    let text = format!("dest-type = 'mysql'\nbefore = 'latest'\n{text}");
    let Ok(Task::Restore(settings)) = with(Command::Restore, &text) else { panic!("{text}") };
    let Some(Destination::MySql(database)) = settings.database() else { panic!("{settings:?}") };
    assert_eq!((database.host.as_str(), database.port, settings.workers), ("h", 3306, 3));
    assert_eq!(settings.tables_text, ", tables a.");
    assert!(matches!(with(Command::Look, "into = 'mysql://h'"), Ok(Task::Look(_))));
    assert!(matches!(
        with(Command::Check, "format = 'json'\ninto = 'sqlite:f'"),
        Ok(Task::Check(_))
    ));
    for (text, key) in [
        ("[dest-db]\nhost = 'h'\nhots = 'h'", "dest-db.hots"),
        ("[dest-db.security]\nssl-c = 'h'", "dest-db.security.ssl-c"),
        ("[[replicate-ignore-table]]\ndb = 'h'", "replicate-ignore-table.db"),
    ] {
        let Err(EarlyExit::Fatal { error, .. }) = with(Command::Restore, text) else {
            panic!("{text}")
        };
        assert!(
            error.ends_with(&format!("contained unknown configuration options: {key}")),
            "{error}"
        );
    }
    let Err(EarlyExit::Fatal { error, .. }) = with(Command::Restore, "txn-batch = 'many'") else {
        panic!()
    };
    assert!(error.contains("txn-batch"), "{error}");
}

#[test]
fn filters_come_from_file_and_flags() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("reparo.toml");
    let text = "replicate-do-db = [\"a\"]\n[[replicate-ignore-table]]\ndb-name = \"a\"\ntbl-name = \
                \"skip\"\n";
    std::fs::write(&path, text).unwrap();
    let args =
        [&PUMPS[..], &["-config", path.to_str().unwrap(), "-table=b.t", "-rename=a:c"]].concat();
    let settings = restore(&args);
    let filter = &settings.range.tables;
    assert!(filter.allows("a", "x") && filter.allows("b", "t"));
    assert!(!filter.allows("a", "skip") && !filter.allows("b", "u"));
    assert_eq!(
        settings.tables_text,
        ", databases a, tables b.t, without tables a.skip, renamed a:c"
    );
}

#[test]
fn a_password_is_not_shown_and_need_not_be_in_the_settings() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("password");
    std::fs::write(&path, " of a file\r\n").unwrap();
    let env =
        |name: &str| (name == "Reparo_DEST_DB_PASSWORD").then(|| "of the environment".to_owned());
    let password = |db: &DestDb| db.password(env).map_err(|error| error.to_string());
    assert_eq!(password(&DestDb::default()).unwrap(), "of the environment");
    let in_capitals = |name: &str| (name == "REPARO_DEST_DB_PASSWORD").then(|| "too".to_owned());
    assert_eq!(DestDb::default().password(in_capitals).unwrap(), "too");
    let given = || DestDb { password: "given".into(), ..DestDb::default() };
    assert_eq!(password(&given()).unwrap(), "given");
    assert!(!format!("{:?}", given()).contains("given"));
    assert_eq!(
        password(&DestDb { password_file: path.clone(), ..DestDb::default() }).unwrap(),
        " of a file"
    );
    assert!(
        password(&DestDb { password_file: path, ..given() })
            .unwrap_err()
            .contains("give one of them")
    );
    let missing = DestDb { password_file: folder.path().join("x"), ..DestDb::default() };
    assert!(password(&missing).unwrap_err().contains("password-file"));
}

#[test]
fn a_check_finds_what_a_run_would_refuse() {
    for command in [Command::Restore, Command::Plan, Command::Undo] {
        assert_eq!(refused_pumps(command, &[]), "");
        for (args, word) in [
            (["-start-datetime", "some day"], "some day"),
            (["-dest-type", "oracle"], "oracle"),
            (["-table", "t"], "DB.TABLE"),
        ] {
            let error = refused_pumps(command, &args);
            assert!(error.contains(word), "{error}");
        }
    }
    assert!(refused_pumps(Command::Undo, &["-where", "("]).contains("condition"));
}

#[test]
fn only_the_word_restore_loads_a_backup() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("metadata"), "Pos: 420747102018863124\n").unwrap();
    let backup = format!("-full-backup={}", folder.path().display());
    let args = [&PUMPS[..], &[&backup, "-before=latest", "-into=mysql://a", "-loaded"]].concat();
    let loaded = |command| match load(command, &args) {
        Ok(Task::Restore(settings) | Task::Plan(settings)) => settings.backup,
        other => panic!("{other:?}"),
    };
    let found = loaded(Command::RestoreWithBackup).unwrap();
    assert_eq!((found.path.as_path(), found.is_loaded), (folder.path(), true));
    assert_eq!((loaded(Command::Restore), loaded(Command::Plan)), (None, None));
}

#[test]
fn a_window_accepts_several_backups() {
    let args = [&PUMPS[..], &["-full-backup=a", "-full-backup", "b", "-format=json"]].concat();
    let Ok(Task::Window(settings)) = load(Command::Window, &args) else { panic!("no window") };
    assert_eq!((settings.backups, settings.is_json), (vec!["a".into(), "b".into()], true));
    assert!(refused_pumps(Command::Window, &["-format=csv"]).contains("only text or json"));
}

#[test]
fn a_drill_has_one_start_and_an_own_destination() {
    let drill = |args: &[&str]| match load(Command::Drill, &[args, &PUMPS].concat()) {
        Ok(Task::Drill(settings)) => {
            (settings.length.map(|length| length.as_secs()), settings.server.is_some())
        }
        other => panic!("{other:?}"),
    };
    assert_eq!(drill(&[]), (Some(3 * 3600), false));
    assert_eq!(drill(&["-last=30m", "-into=mysql://a"]), (Some(1800), true));
    assert_eq!(drill(&["-start=2026-01-01"]), (None, false));
    for args in
        [&["-last=1h", "-start=2026-01-01"][..], &["-into=sqlite:a"], &["-continue"], &["-last=x"]]
    {
        assert_ne!(refused_pumps(Command::Drill, args), "", "{args:?}");
    }
}
