//! Tests how the commands and outputs of a page are found and compared.

use binlog_e2e::{Example, Manual, compare_output};

const REPORT: &str = "\
undo of 470641433747128323 (2026-11-22T12:30:04.511+01:00)
shop.orders: 1200 rows
shop.items: 7 rows
1207 rows came back in 0.4 s
";

fn difference(shown: &str, printed: &str) -> String {
    compare_output(shown, printed).unwrap_err().to_string()
}

fn manual(page: &str) -> Manual {
    Manual::of(Example::all_in("page", page)).unwrap()
}

#[test]
fn a_page_has_commands_and_their_outputs() {
    let page = "\
$ not in a block
```console
$ reparo undo \\
    -txn 1
first
   $ a command that is printed

$ true
```
1. In a list:
   ```sh
   pump -capture
   ```
```toml
key = 1
```";
    let examples = Example::all_in("page", page);
    let found: Vec<_> = examples.iter().map(|one| (&*one.command, one.output.as_deref())).collect();
    let expected = [
        ("reparo undo -txn 1", Some("first\n   $ a command that is printed\n\n")),
        ("true", Some("")),
        ("pump -capture", None),
    ];
    assert_eq!(found, expected);
}

#[test]
fn what_varies_between_runs_is_masked() {
    for (shown, printed) in [
        ("at 2026-11-22T12:30:04.511+01:00, then", "at 2027-01-02T03:04:05Z, then"),
        ("[2026/11/22 12:30:04.511 +01:00] [INFO]", "[2027/01/02 03:04:05.678 +00:00] [INFO]"),
        ("commit_ts 470641433747128323", "commit_ts 471415459800416258"),
        ("   0.004 s  9 rows", "  12.300 s  9 rows"),
        ("9 rows (80 per second)", "9 rows (4711 per second)"),
        ("3 changes shown; read 651.0 KiB", "3 changes shown; read 1.2 MiB"),
        ("[filling.rs:42] [rows=9] [seconds=0]", "[filling.rs:51] [rows=9] [seconds=3]"),
        ("http://127.0.0.1:8251/?token=ab12", "http://127.0.0.1:40123/?token=99ef"),
    ] {
        compare_output(shown, printed).unwrap();
    }
}

#[test]
fn a_wrong_count_or_word_is_a_difference() {
    compare_output(REPORT, REPORT).unwrap();
    for (right, wrong) in [("1200", "1201"), ("items", "item"), ("came back", "are left")] {
        let error = difference(&REPORT.replace(right, wrong), REPORT);
        assert!(error.contains(wrong), "{error}");
    }
    difference("balance 10.25", "balance 10.26");
    difference("opened: '2026-07-09 22:12:39'", "opened: '2026-07-09 23:12:39'");
    difference("rows per 60 s", "rows per 1 s");
}

#[test]
fn a_missing_or_further_line_is_a_difference() {
    for line in REPORT.split_inclusive('\n') {
        let shorter = REPORT.replace(line, "");
        difference(REPORT, &shorter);
        difference(&shorter, REPORT);
    }
    assert_eq!(difference("", "a warning"), "the page lacks this line: a warning");
}

#[test]
fn an_omission_stands_for_any_lines_in_its_place() {
    let printed = "a\nb\na\nc\nd";
    for shown in ["…", "a\n…", "…\nd", "…\na\nc\n…", "a\n…\nb\n…\nc\n…\nd"] {
        compare_output(shown, printed).unwrap();
    }
    for shown in ["b\n…", "…\nc", "…\nb\nc\n…", "…\nc\n…\nb\n…", "…\nd\n…\nd", "a …"]
    {
        difference(shown, printed);
    }
}

#[test]
fn a_failure_has_the_real_output_with_the_names_of_the_page() {
    let mut manual = manual("```console\n$ echo 2 rows of shop\n3 rows of shop\n```");
    manual.alias("shop", "test234");
    let error = manual.follow_rest("page").unwrap_err().to_string();
    assert!(error.ends_with("\n$ echo 2 rows of shop\n2 rows of shop\n"), "{error}");
}

#[test]
fn a_command_must_succeed() {
    let error = manual("```console\n$ false | cat\n```").follow_rest("page").unwrap_err();
    assert!(error.to_string().contains("exit status: 1"), "{error}");
}

#[test]
fn later_commands_get_the_commit_ts_that_was_printed() {
    let mut manual = manual(
        "```console\n$ echo commit_ts 471415459800416258\ncommit_ts 470641433747128323\n\
         $ test 470641433747128323 = 471415459800416258\n```",
    );
    manual.follow_rest("page").unwrap();
}
