//! Tests of the command line, which works like the Go implementation's.

use serde::Deserialize;

use super::*;
use crate::Group;

const PROGRAM: Program = Program {
    name: "pump",
    usage: "pump [FLAGS]",
    about: "Stores binlogs.",
    main_flags: &[("-pd-urls URL", "The PD of your cluster.")],
    examples: &[("Join a cluster:", "pump -pd-urls http://pd:2379")],
    commands: &[],
    env_prefix: "PUMP_",
    settings: || &[],
    groups: &[
        Group::new(
            "Cluster",
            &[
                Flag::text("addr", "HOST:PORT", "Listen here.").default("127.0.0.1:8250"),
                Flag::list("pd-urls", "URL,…", "Addresses of PD.").repeatable(),
                Flag::integer("initial-commit-ts", "TSO", "Begin behind this TSO.").default("-1"),
                Flag::switch("sync-ddl", "Do not replicate DDL.")
                    .key("syncer.sync-ddl")
                    .default("true"),
            ],
        ),
        Group::new(
            "Store",
            &[
                Flag::text("gc", "DAYS", "How long to keep binlogs.")
                    .default("7")
                    .implied_value("all"),
                Flag::in_file("storage.sync-log", "BOOL", "Sync."),
                Flag::in_file("storage.rule.db-name", "NAME", "The database."),
                Flag::in_file("storage.to.*.Kind", "KIND", "The kind."),
            ],
        ),
        Group::compatibility(&[
            Flag::ignored("log-rotate", FlagKind::IgnoredValue),
            Flag::ignored("enable-binlog-slice", FlagKind::IgnoredBool),
        ]),
    ],
    flags_of_other_commands: &[],
};

#[derive(Debug, Deserialize, PartialEq)]
#[serde(rename_all = "kebab-case")]
struct Config {
    addr: String,
    #[serde(default)]
    pd_urls: Vec<String>,
    gc: String,
    initial_commit_ts: i64,
    syncer: Syncer,
    #[serde(default)]
    storage: Option<Table>,
}

#[derive(Debug, Deserialize, PartialEq)]
#[serde(rename_all = "kebab-case")]
struct Syncer {
    sync_ddl: bool,
}

fn load(args: &[&str]) -> Result<Config, EarlyExit> {
    PROGRAM.load(args.iter().map(OsString::from), |_| None)
}

/// The error of a program that ends during its start.
fn fatal(stop: EarlyExit) -> String {
    match stop {
        EarlyExit::Fatal { message, error } => {
            assert_eq!(message, "verifying flags failed. See 'pump --help'.");
            error
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn go_style_flags_are_understood() {
    let config = load(&[
        "-addr=a:1",
        "--pd-urls",
        "http://x:1,http://y:2",
        "-initial-commit-ts",
        "-1",
        "-sync-ddl=false",
    ])
    .unwrap();
    assert_eq!(config.addr, "a:1");
    assert_eq!(config.pd_urls, ["http://x:1", "http://y:2"]);
    assert_eq!(config.initial_commit_ts, -1);
    assert!(!config.syncer.sync_ddl);
    assert_eq!(load(&["-addr", "a:1", "-addr", "b:2"]).unwrap().addr, "b:2", "the last one wins");
    assert_eq!(load(&["-pd-urls", "a", "-pd-urls=b,c"]).unwrap().pd_urls, ["a", "b", "c"]);
    assert_eq!(load(&["-gc"]).unwrap().gc, "all");
    assert_eq!(load(&["-gc", "-addr=a:1"]).unwrap().gc, "all");
    assert_eq!(load(&["-gc", "3"]).unwrap().gc, "3");
    assert!(load(&["-sync-ddl", "-log-rotate=day"]).unwrap().syncer.sync_ddl);
    let old = ["-log-rotate", "day", "-enable-binlog-slice", "-log-rotate", "-5", "-addr", "a:1"];
    assert_eq!(load(&old).unwrap().addr, "a:1");
    assert!(matches!(load(&["-log-rotate"]), Err(EarlyExit::Usage(_))), "it needs its value");
    assert_eq!(
        fatal(load(&["-enable-binlog-slice", "stray"]).unwrap_err()),
        "'stray' is not a valid flag"
    );
}

#[test]
fn command_line_beats_environment_beats_file_beats_default() {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    writeln!(
        file,
        "Addr = 'file:1'\ngc = 3\n[syncer]\nsync-ddl = false\n[storage]\nsync-log = true"
    )
    .unwrap();
    let path = file.path().to_str().unwrap().to_owned();
    let with = |args: &[&str], env: Option<&'static str>| -> Config {
        let args = args
            .iter()
            .map(OsString::from)
            .chain([OsString::from("-config"), OsString::from(&path)]);
        PROGRAM.load(args, |name| env.filter(|_| name == "PUMP_ADDR").map(str::to_owned)).unwrap()
    };
    assert_eq!(with(&[], None).addr, "file:1");
    assert_eq!(with(&[], None).gc, "3");
    assert!(!with(&[], None).syncer.sync_ddl);
    assert_eq!(with(&[], Some("env:1")).addr, "env:1");
    assert_eq!(with(&["-addr=cli:1"], Some("env:1")).addr, "cli:1");
}

#[test]
fn unknown_keys_are_named_all_at_once() {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    writeln!(file, "typo = 1\n[storage]\nsink-log = true\n[other]\nx = 1").unwrap();
    let path = file.path().to_str().unwrap().to_owned();
    let text = fatal(load(&["-config", &path]).unwrap_err());
    let expected = format!(
        "component pump's config file {path} contained unknown configuration options: other, \
         storage.sink-log, typo"
    );
    assert_eq!(text, expected);
}

#[test]
fn keys_are_known_at_any_depth_and_in_any_case() {
    let with = |text: &str| {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(text.as_bytes()).unwrap();
        load(&["-config", file.path().to_str().unwrap()])
    };
    let text = "[STORAGE]\nSync-Log = true\n[[Storage.RULE]]\nDB-name = 'a'\n[[Storage.RULE]]\n\
                [storage.TO.Here]\nkind = 'x'\n[syncer]\nSYNC-ddl = false";
    let loaded = with(text);
    // Two tables whose names differ only in case are one, as in the original.
    let storage = loaded.unwrap().storage.unwrap();
    let expected = "sync-log = true\nrule = [{db-name = 'a'}, {}]\nto.Here.Kind = 'x'";
    assert_eq!(storage, expected.parse::<Table>().unwrap());
    for (text, unknown) in [
        (
            "[[storage.rule]]\ndb-name = 'a'\n[[storage.rule]]\nDb-Names = 'b'",
            "storage.rule.Db-Names",
        ),
        ("[storage.to.here]\nkin = 1\n[storage.to.there]\nkind.of = 1", "storage.to.here.kin"),
        ("[storage.sync]\nx = 1", "storage.sync"),
    ] {
        let found = fatal(with(text).unwrap_err());
        let end = format!("contained unknown configuration options: {unknown}");
        assert!(found.ends_with(&end), "{found}");
    }
}

#[test]
fn an_endless_configuration_file_is_refused() {
    let error = fatal(load(&["-config", "/dev/zero"]).unwrap_err());
    assert!(error.contains("more than 32 MiB"), "{error}");
}

#[test]
fn no_error_shows_a_password() {
    const DATABASE: Group =
        Group::new("Database", &[Flag::in_file("db.password", "TEXT", "The password.")]);
    let program = Program { groups: &[DATABASE], ..PROGRAM };
    for (text, expected) in [
        ("\n[db]\npassword = 'secret\n", ", line 3: "),
        ("[db]\npassword = 987654\n", "password must be a text in quotes"),
    ] {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(text.as_bytes()).unwrap();
        let args = ["-config".into(), file.path().into()];
        let error = fatal(program.load::<Table>(args, |_| None).unwrap_err());
        assert!(error.contains(expected), "{error}");
        assert!(!error.contains("secret") && !error.contains("987654"), "{error}");
    }
}

#[test]
fn a_pasted_character_is_named_without_its_line() {
    for (text, expected) in [
        ("gc\u{a0}= 'secret'\n", "line 1: found a non-breaking space (U+00A0)"),
        ("\ngc =\u{a0}'secret'\n", "line 2: found a non-breaking space (U+00A0)"),
        ("gc = 'secret'\u{3000}\n", "line 1: found a Unicode space (U+3000)"),
        ("\u{200b}gc = 'secret'\n", "line 1: found an invisible character (U+200B)"),
        ("gc = \u{201c}secret\u{201d}\n", "line 1: found a typographic quote (U+201C)"),
        // In strings and comments, these characters do not cause the error.
        ("gc = 'secret\u{a0}\n", "line 1: "),
        ("gc = secret # \u{a0}\n", "line 1: "),
    ] {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(text.as_bytes()).unwrap();
        let error = fatal(load(&["-config", file.path().to_str().unwrap()]).unwrap_err());
        assert!(error.contains(expected) && !error.contains("secret"), "{error}");
        assert_eq!(error.contains("U+"), expected.contains("U+"), "{error}");
    }
}

#[test]
fn what_is_of_use_to_others_only_is_refused_on_the_command_line() {
    let program = Program { flags_of_other_commands: &[&[("gc", "belongs to others")]], ..PROGRAM };
    let load = |args: &[&str], env: Option<&str>| {
        let args = args.iter().map(OsString::from);
        program.load::<Config>(args, |name| env.filter(|_| name == "PUMP_GC").map(str::to_owned))
    };
    for args in [["-gc=3"], ["--gc=7"]] {
        let refused = load(&args, None).unwrap_err();
        assert_eq!(refused, EarlyExit::Usage("pump: -gc belongs to others".to_owned()));
    }
    let mut file = tempfile::NamedTempFile::new().unwrap();
    writeln!(file, "gc = 3").unwrap();
    let path = file.path().to_str().unwrap();
    assert_eq!(load(&["-config", path], None).unwrap().gc, "3");
    assert_eq!(load(&[], Some("8h")).unwrap().gc, "7");
    assert!(matches!(load(&["-h"], None), Err(EarlyExit::Help(text)) if !text.contains("-gc")));
}

#[test]
fn each_ending_has_its_exit_code() {
    assert!(matches!(load(&["-V"]), Err(EarlyExit::Print(_))));
    let usage = "\nUsage: pump [FLAGS]\n";
    assert!(matches!(load(&["-h"]), Err(EarlyExit::Help(text)) if text.contains(usage)));
    assert!(matches!(load(&["-nonsense"]), Err(EarlyExit::Usage(_))));
    assert!(matches!(load(&["-initial-commit-ts=x"]), Err(EarlyExit::Usage(_))));
    assert!(matches!(load(&["-sync-ddl=maybe"]), Err(EarlyExit::Usage(_))));
    assert!(matches!(load(&["-config", "/nonexistent/x.toml"]), Err(EarlyExit::Fatal { .. })));
    // Like Go, the program reports a word that is not a flag after all other errors.
    for args in [["stray", "-nonsense"], ["-", "x"], ["--", "stray"]] {
        let found = fatal(load(&args).unwrap_err());
        let word = if args[0] == "-" { "-" } else { "stray" };
        assert_eq!(found, format!("'{word}' is not a valid flag"));
    }
    assert!(matches!(load(&["-nonsense", "stray"]), Err(EarlyExit::Usage(_))));
    assert!(matches!(load(&["-V", "stray"]), Err(EarlyExit::Print(_))));
}

#[test]
fn settings_are_checked_and_shown_without_running() {
    let checked = |args: &[&str], check: fn(&Config) -> Result<(), String>| {
        PROGRAM
            .load_checked::<Config>(args.iter().map(OsString::from), |_| None, check)
            .unwrap_err()
    };
    assert!(matches!(checked(&["-config-check"], |_| Ok(())), EarlyExit::Print(_)));
    let refused =
        checked(&["--config-check", "-gc=x"], |config| Err(format!("gc is {}", config.gc)));
    assert_eq!(fatal(refused), "gc is x");
    let refused = checked(&["-gc=x"], |config| Err(format!("gc is {}", config.gc)));
    assert_eq!(fatal(refused), "gc is x", "also where nothing but a start was asked for");
    assert!(matches!(checked(&["-config-check", "-nonsense"], |_| Ok(())), EarlyExit::Usage(_)));

    // The printed settings are a valid file.
    let EarlyExit::Print(text) =
        checked(&["-dump-config", "-addr=a:1", "-pd-urls=b:2", "-sync-ddl=false"], |_| Ok(()))
    else {
        panic!("nothing was shown")
    };
    let mut file = tempfile::NamedTempFile::new().unwrap();
    file.write_all(text.as_bytes()).unwrap();
    let again = load(&["-config", file.path().to_str().unwrap()]).unwrap();
    assert_eq!(
        (again.addr.as_str(), again.pd_urls, again.syncer.sync_ddl),
        ("a:1", vec!["b:2".to_owned()], false)
    );
}

#[test]
fn what_is_shown_of_the_settings_is_json() {
    let loaded = PROGRAM
        .load_checked::<Config>([OsString::from("-addr=a:1")], |_| None, |_| Ok(()))
        .unwrap();
    assert!(
        loaded.redacted_json.starts_with(r#"{"addr":"a:1","gc":"7","#),
        "{}",
        loaded.redacted_json
    );
}

#[test]
fn help_fits_a_terminal_and_shows_main_flags_and_examples_first() {
    let expected = "\
Stores binlogs.

Usage: pump [FLAGS]

Main flags:
  -pd-urls URL              The PD of your cluster.

Examples:
  Join a cluster:
    pump -pd-urls http://pd:2379

Cluster:
  -addr HOST:PORT           Listen here. [default: 127.0.0.1:8250]
  -pd-urls URL,…            Addresses of PD.
  -initial-commit-ts TSO    Begin behind this TSO. [default: -1]
  -sync-ddl=false           Do not replicate DDL.

Store:
  -gc DAYS                  How long to keep binlogs. [default: 7]
  In the file only: storage.sync-log, storage.rule.db-name, storage.to.*.Kind

Compatibility:
  These flags of the Go implementation have no effect:
    -log-rotate -enable-binlog-slice

General:
  -config FILE              Read settings from this TOML file. Flags and the
                            environment override it.
  -config-check             Check the settings, and exit. The exit code is 0 if
                            they are valid.
  -dump-config              Print the settings as a TOML file, without
                            passwords, and exit.
  -V                        Print the version, and exit.
  -help                     Print this help, and exit.";
    assert_eq!(PROGRAM.help(), expected);
}

#[test]
fn unknown_flags_are_answered_with_the_nearest_one() {
    let usage = |args: &[&str]| match load(args).unwrap_err() {
        EarlyExit::Usage(text) => text,
        other => panic!("{other:?}"),
    };
    assert_eq!(usage(&["-pd-url=x"]), "pump: there is no flag -pd-url. Did you mean -pd-urls?");
    assert_eq!(usage(&["-xyz"]), "pump: there is no flag -xyz. 'pump -help' lists all flags.");
    assert_eq!(usage(&["-addr"]), "pump: -addr needs a value");
    assert_eq!(
        usage(&["-config-check=x"]),
        "pump: invalid value \"x\" for -config-check: not true or false"
    );
}

#[test]
fn a_url_is_refused_where_only_a_local_path_works() {
    const PATHS: Program = Program {
        groups: &[Group::new(
            "Paths",
            &[
                Flag::text("relay", "DIR", "").key("syncer.relay.dir"),
                Flag::list("store", "DIR,…", ""),
                Flag::text("out", "PATH", ""),
            ],
        )],
        ..PROGRAM
    };
    let load = |arg: &str| format!("{:?}", PATHS.load::<Table>([arg.into()], |_| None));
    assert!(load("-relay=s3://b/p").contains("syncer.relay.dir must be a local directory"));
    assert!(load("-store=a,s3://b/p").contains("store must be a local directory"));
    assert!(load("-relay=a:b").starts_with("Ok") && load("-out=s3://b/p").starts_with("Ok"));
}
