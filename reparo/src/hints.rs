//! Suggests the correct command to a user who has passed options of the `mysql` client.

use std::ffi::OsString;

use binlog_cli::{
    Flag, HostPort, Program, ServerUrl, TLS_OPTIONS, option_file_hints, shell_word,
    without_password,
};

use crate::command::shown_programs;
use crate::settings::MYSQL_PORT;

const TIDB_PORT: u16 = 4000;

const CLIENT_OPTIONS: [(&str, &str); 5] =
    [("-h", "host"), ("-P", "port"), ("-u", "user"), ("-p", "password"), ("-D", "database")];

const LOGIN_HINT: &str = "Name the account as USER@HOST:PORT, and its password with -defaults-file \
    ~/.my.cnf or MYSQL_PWD. If it needs a certificate, add \
    '?ssl-ca=FILE&ssl-cert=FILE&ssl-key=FILE' to the address: the flags -ssl-… are only for PD, \
    TiKV and the pumps.";

/// A command line that may mix our flags with the options of the client.
struct Typed {
    program: &'static Program,
    /// Our flags, each with its value if it has one.
    flags: Vec<(&'static Flag, Option<String>)>,
    /// The options of the client, by their long names.
    client: Vec<(&'static str, String)>,
}

impl Typed {
    /// Returns `None` if a flag is neither ours nor the client's.
    fn parse(args: &[OsString]) -> Option<Self> {
        let mut words = args.iter().filter_map(|word| word.to_str()).peekable();
        let command = words.next()?;
        let (_, program) = shown_programs().into_iter().find(|(name, _)| *name == command)?;
        let known = Vec::from_iter(program.accepted_groups().flat_map(|(_, flags)| flags));
        let mut typed = Typed { program, flags: Vec::new(), client: Vec::new() };
        while let Some(word) = words.next() {
            if !word.starts_with('-') {
                typed.client.push(("database", word.to_owned()));
                continue;
            }
            let text = word.trim_start_matches('-');
            let (name, value) = text.split_once('=').map_or((text, None), |(a, b)| (a, Some(b)));
            let is_value = |next: &&str| !next.starts_with('-');
            if let Some(flag) = known.iter().find(|flag| flag.name == name) {
                let takes = |next: &&str| {
                    flag.implied_value.is_empty() || (!flag.is_switch() && is_value(next))
                };
                typed.flags.push((flag, value.or_else(|| words.next_if(takes)).map(str::to_owned)));
                continue;
            }
            let long_names = CLIENT_OPTIONS.map(|(_, long)| long);
            let long =
                long_names.into_iter().chain(["ssl-mode", "protocol"]).find(|one| *one == name);
            let (option, value) = long.map(|long| (long, value)).or_else(|| {
                CLIENT_OPTIONS.into_iter().find_map(|(short, long)| {
                    let attached = word.strip_prefix(short)?.trim_start_matches('=');
                    Some((long, Some(attached).filter(|text| !text.is_empty())))
                })
            })?;
            match value.or_else(|| words.next_if(is_value)) {
                None if option != "password" => return None,
                value => typed.client.push((option, value.unwrap_or_default().to_owned())),
            }
        }
        Some(typed)
    }

    fn url(&self, name: &str) -> Option<ServerUrl> {
        let (_, value) = self.flags.iter().rfind(|(flag, _)| flag.name == name)?;
        ServerUrl::parse(value.as_ref()?).ok()
    }

    /// The command with our flags only, and with `url` as the value of `server_flag`.
    fn command(&self, server_flag: &str, url: &ServerUrl) -> String {
        let mut command =
            format!("{} -{server_flag} {}", self.program.name, shell_word(&url.to_string()));
        for (flag, value) in self.flags.iter().filter(|(flag, _)| flag.name != server_flag) {
            command += &format!(" -{}", flag.name);
            if let Some(value) = value {
                command.push(if flag.is_switch() { '=' } else { ' ' });
                command += &shell_word(&without_password(value));
            }
        }
        command
    }
}

/// Returns the hint for a command with `-h HOST`, `-P PORT` or `-u USER`.
pub(crate) fn for_client_options(args: &[OsString]) -> Option<String> {
    let mut typed = Typed::parse(args)?;
    // A single word such as `-hlep` is more likely a mistyped flag.
    let is_option = |word: &OsString| {
        let name = word.to_str().and_then(|word| word.split('=').next()).unwrap_or_default();
        let is_like_flag = name.chars().all(|c| c.is_ascii_lowercase() || "-_".contains(c));
        (name.starts_with("-p") && !is_like_flag)
            || CLIENT_OPTIONS
                .iter()
                .any(|(short, long)| name == *short || name.trim_start_matches('-') == *long)
    };
    let count = typed.client.iter().filter(|(name, _)| *name != "database").count();
    if count == 0 || (count == 1 && !args.iter().any(is_option)) {
        return None;
    }
    let server_flag = match args.first()?.to_str()? {
        "rescue" | "backup" | "activity" => "live",
        "restore" | "undo" | "check" | "actions" | "drill" => "into",
        _ => return None,
    };
    let mut url = typed.url(server_flag).unwrap_or_default();
    let mut selection = String::new();
    let mut password = "";
    for (option, value) in &typed.client {
        match *option {
            "host" => url.login.host.clone_from(value),
            "port" => url.login.port = value.parse().ok(),
            "user" => url.login.user.clone_from(value),
            "password" => {
                password = "\nPut the password into MYSQL_PWD, or add -defaults-file FILE."
            }
            "database" => selection = format!(" -db {}", shell_word(value)),
            "ssl-mode" => url.login.set_tls(option, value).ok()?,
            _ => {}
        }
    }
    // When combined with `mysql` client options, the TLS flags refer to the database.
    for (flag, value) in typed.flags.extract_if(.., |(flag, _)| TLS_OPTIONS.contains(&flag.name)) {
        url.login.set_tls(flag.name, &value?).ok()?;
    }
    if url.login.host.is_empty() {
        url.login.host = "HOST".to_owned();
    }
    if server_flag == "live" {
        url.login.port.get_or_insert(TIDB_PORT);
    }
    let command = typed.command(server_flag, &url);
    Some(format!(
        "reparo has no -P, -u or -p, and -h is its help. Write:\n    {command}{selection}{password}"
    ))
}

/// Returns the hints for a command that failed with the message `error`.
pub(crate) fn for_failure(args: &[OsString], error: &str) -> impl Iterator<Item = String> {
    let login = error.contains("1045 (28000)").then(|| LOGIN_HINT.to_owned());
    let of_file = login.as_ref().and_then(|_| for_option_file(args)).unwrap_or_default();
    login.into_iter().chain(of_file).chain(for_missing_port(args, error))
}

fn for_option_file(args: &[OsString]) -> Option<Vec<String>> {
    let typed = Typed::parse(args)?;
    let (_, path) = typed.flags.iter().rfind(|(flag, _)| flag.name == "defaults-file")?;
    Some(option_file_hints(path.as_ref()?))
}

fn for_missing_port(args: &[OsString], error: &str) -> Option<String> {
    let typed = Typed::parse(args)?;
    ["live", "into"].into_iter().find_map(|flag| {
        let mut url = typed.url(flag).filter(|url| url.login.port.is_none())?;
        let tried = HostPort { host: url.login.host.clone(), port: MYSQL_PORT };
        url.login.port = Some(TIDB_PORT);
        let is_about_it =
            [": ", " is no TiDB"].iter().any(|end| error.contains(&format!("@{tried}{end}")));
        is_about_it.then(|| {
            format!(
                "Without a port, -{flag} takes {MYSQL_PORT}. TiDB usually has {TIDB_PORT}:\n    {}",
                typed.command(flag, &url)
            )
        })
    })
}

#[cfg(test)]
mod tests {
    use binlog_sql_client::MySqlDestination;

    use super::*;

    fn args(line: &str) -> Vec<OsString> {
        line.split(' ').map(Into::into).collect()
    }

    #[test]
    fn the_options_of_the_client_become_a_url() {
        let rescue = "reparo rescue -live mysql://root@tidb:4000";
        for (line, command) in [
            ("rescue -h tidb -P 4000 -u root", rescue),
            ("rescue -live root@tidb:4000 -psecret7", rescue),
            ("rescue -uroot -psecret -htidb", rescue),
            ("rescue --host=tidb --user root --password=secret", rescue),
            ("rescue -live tidb:4000 -u root -p secret", rescue),
            (
                "rescue -h tidb -u root -find -x -yes shop",
                &format!("{rescue} -find -x -yes -db shop"),
            ),
            ("undo -h db -P 1 --ssl-ca=/a", "reparo undo -into 'mysql://db:1?ssl-ca=/a'"),
        ] {
            let hint = for_client_options(&args(line)).unwrap();
            assert_eq!(hint.lines().nth(1).unwrap().trim(), command);
            assert!(!hint.contains("secret"), "{hint}");
        }
        for line in ["rescue -h", "rescue -help", "rescue -hlep", "undo -pd-url a", "look -h db"] {
            assert_eq!(for_client_options(&args(line)), None, "{line}");
        }
    }

    #[test]
    fn a_server_without_a_port_may_be_a_tidb() {
        let server =
            MySqlDestination { host: "tidb".into(), port: MYSQL_PORT, ..Default::default() };
        let source = std::io::Error::from(std::io::ErrorKind::ConnectionRefused).into();
        let refused = binlog_sql_client::Error::Connect { destination: server.to_string(), source }
            .to_string();
        let hint = |line, error: &str| String::from_iter(for_failure(&args(line), error));
        let found = hint("rescue -live root@tidb/shop -yes", &refused);
        assert!(found.ends_with("rescue -live mysql://root@tidb:4000/shop -yes"), "{found}");
        assert_eq!(hint("rescue -live root@tidb:3306", &refused), "");
        assert_eq!(hint("rescue -live root@tidb", "cannot reach PD"), "");
    }
}
