//! Determines the user, host and command line of this process, for the action log.

use std::fs;
use std::path::Path;

use binlog_types::{ActionEntry, Ts, hides_values};

use crate::show::{REDACTED, is_secret, without_password};

/// Creates an action log entry for this process, with the timestamp `now`.
pub fn new_action_entry(now: Ts) -> ActionEntry {
    let args: Vec<String> =
        std::env::args_os().map(|arg| arg.to_string_lossy().into_owned()).collect();
    ActionEntry {
        id: format!("{:016x}", rand::random::<u64>()),
        time: now,
        user: user_name(|name| std::env::var(name).ok()),
        host: hostname_or_unknown(),
        command: command_text(&args),
        ..ActionEntry::default()
    }
}

/// Returns who runs this process, as the action log shows it: `anna on db-admin1`.
pub fn operator_name() -> String {
    format!("{} on {}", user_name(|name| std::env::var(name).ok()), hostname_or_unknown())
}

fn hostname_or_unknown() -> String {
    hostname().unwrap_or_else(|_| "an unknown host".to_owned())
}

/// Returns the user's name. Under sudo, includes the invoking user: `anna as root`.
fn user_name(env: impl Fn(&str) -> Option<String>) -> String {
    let id = rustix::process::getuid().as_raw();
    let users = fs::read_to_string("/etc/passwd").unwrap_or_default();
    // Users from a directory service such as LDAP are not in `/etc/passwd`.
    let name =
        name_in_passwd(&users, id).or_else(|| env("USER")).unwrap_or_else(|| format!("user {id}"));
    match env("SUDO_USER").filter(|sudo_user| !sudo_user.is_empty() && *sudo_user != name) {
        Some(sudo_user) => format!("{sudo_user} as {name}"),
        None => name,
    }
}

fn name_in_passwd(users: &str, id: u32) -> Option<String> {
    users.lines().find_map(|line| {
        let mut fields = line.split(':');
        let name = fields.next()?;
        (fields.nth(1)? == id.to_string()).then(|| name.to_owned())
    })
}

/// Formats a command line with shell quoting, and redacts secrets. If row values are hidden, also
/// redacts `-where` and `-key`.
fn command_text(args: &[String]) -> String {
    let mut args = args.iter();
    let program = args.next().map(Path::new).and_then(Path::file_name).unwrap_or_default();
    let mut words = vec![program.to_string_lossy().into_owned()];
    let hides = |name: &str| is_secret(name) || hides_values() && matches!(name, "where" | "key");
    let mut hides_next = false;
    for arg in args {
        if hides_next {
            words.push(REDACTED.to_owned());
            hides_next = false;
            continue;
        }
        let name = arg.strip_prefix("--").or_else(|| arg.strip_prefix('-')).unwrap_or_default();
        let name_and_value = name.split_once('=');
        words.push(match name_and_value {
            Some((name, _)) if hides(name) => format!("-{name}={REDACTED}"),
            _ => shell_word(&without_password(arg)),
        });
        hides_next = name_and_value.is_none() && hides(name);
    }
    words.join(" ")
}

/// Quotes a string so that a shell reads it as one word.
pub fn shell_word(text: &str) -> String {
    let needs_no_quotes = |c: char| c.is_alphanumeric() || "-_./:,=@%+".contains(c);
    if !text.is_empty() && text.chars().all(needs_no_quotes) {
        text.to_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

/// Returns the name of this machine.
pub fn hostname() -> std::io::Result<String> {
    fs::read_to_string("/proc/sys/kernel/hostname").map(|name| name.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_shown_without_secrets() {
        let args = [
            "/usr/bin/reparo",
            "undo",
            "-where",
            "a = 'it''s'",
            "--dest-password=p1",
            "-token",
            "p2",
            "-http-token-file",
            "f",
            "-into=mysql://me:p3@db:1",
            "-from=pd://me@pd:1",
        ];
        let expected = concat!(
            r"reparo undo -where 'a = '\''it'\'''\''s'\''' -dest-password=****** -token ****** ",
            "-http-token-file f '-into=mysql://me:******@db:1' -from=pd://me@pd:1"
        );
        assert_eq!(command_text(&args.map(str::to_owned)), expected);
    }

    #[test]
    fn users_are_found_by_their_id() {
        let users = "root:x:0:0:root:/root:/bin/sh\nanna:x:1000:0::/:\n";
        assert_eq!(name_in_passwd(users, 1000).as_deref(), Some("anna"));
        assert_eq!(name_in_passwd(users, 5), None);
        assert!(
            user_name(|name| (name == "SUDO_USER").then(|| "nobody-else".to_owned()))
                .starts_with("nobody-else as ")
        );
    }
}
