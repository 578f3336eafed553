//! Reads the account from an option file of the `mysql` client, such as `~/.my.cnf`.
//!
//! Quotes, escapes and comments mean what they do to the client:
//! <https://github.com/mysql/mysql-server/blob/08f46b3c00ee/mysys/my_default.cc>. No error quotes a
//! line, because it may have the password.

use std::io::ErrorKind::{IsADirectory, NotADirectory, NotFound, PermissionDenied};
use std::path::{Path, PathBuf};

use binlog_types::SslMode;

use crate::login::{Login, TLS_OPTIONS};
use crate::user_file::{read_user_file, user_path};

/// The groups that the clients of MySQL and MariaDB read.
const GROUPS: [&str; 5] = ["client", "mysql", "client-server", "client-mariadb", "mariadb-client"];
const MAX_INCLUDE_DEPTH: usize = 10;

/// Reads the option file given by `-defaults-file`. An empty `path` yields an empty login.
///
/// # Errors
/// If the file cannot be read, or has no client options.
pub fn read_option_file(path: &str) -> Result<Login, String> {
    if path.is_empty() {
        return Ok(Login::default());
    }
    let mut reader = Reader::default();
    reader.file(&user_path(path), 0).map_err(|why| format!("-defaults-file {why}"))?;
    reader.finish().map_err(|why| format!("-defaults-file {path}: {why}"))
}

/// Returns hints about anything in the `-defaults-file` that may explain a failed login.
pub fn option_file_hints(path: &str) -> Vec<String> {
    let mut reader = Reader::default();
    if reader.file(&user_path(path), 0).is_err() {
        return Vec::new();
    }
    let of_password = reader.cut_password.map(|place| {
        format!("{place}: the password ends at the #, which begins a comment. Put it in quotes.")
    });
    reader.unread.into_iter().chain(of_password).collect()
}

#[derive(Default)]
struct Reader {
    login: Login,
    /// The file and the line that is being read.
    place: String,
    /// The place of the password, if a `#` may have cut it.
    cut_password: Option<String>,
    /// A sentence for each included file that cannot be opened.
    unread: Vec<String>,
    has_options: bool,
    /// MariaDB's `ssl`.
    wants_tls: Option<bool>,
    /// MariaDB's `ssl-verify-server-cert`.
    verifies: bool,
}

impl Reader {
    fn file(&mut self, path: &Path, depth: usize) -> Result<(), String> {
        let name = path.display();
        let text = match read_user_file(path) {
            Ok(bytes) => decode(&bytes),
            // The client goes on, too. Only a missing `!includedir` stops it.
            Err(error)
                if depth > 0
                    && matches!(
                        error.kind(),
                        NotFound | PermissionDenied | IsADirectory | NotADirectory
                    ) =>
            {
                self.unread.push(format!("The included file {name} was not read: {error}."));
                return Ok(());
            }
            Err(error) => return Err(format!("{name}: {error}")),
        };
        if text.contains('\0') {
            return Err(format!(
                "{name}: it is no text. Name a plain option file, and no encrypted .mylogin.cnf"
            ));
        }
        let mut is_for_client = None;
        for (line, number) in text.replace("\r\n", "\n").split(['\n', '\r']).zip(1..) {
            self.place = format!("{name}, line {number}");
            self.line(line.trim_start(), &mut is_for_client, depth)
                .map_err(|why| format!("{name}, line {number}: {why}"))?;
        }
        Ok(())
    }

    /// `is_for_client` is about the current group, and `None` before the first.
    fn line(
        &mut self,
        line: &str,
        is_for_client: &mut Option<bool>,
        depth: usize,
    ) -> Result<(), String> {
        if line.is_empty() || line.starts_with(['#', ';']) {
            return Ok(());
        }
        if let Some(directive) = line.strip_prefix('!') {
            if depth == MAX_INCLUDE_DEPTH {
                return Err("the files include each other. Remove this line".to_owned());
            }
            return included(directive)?.iter().try_for_each(|file| self.file(file, depth + 1));
        }
        if let Some(header) = line.strip_prefix('[') {
            let (group, _) = header.split_once(']').ok_or("the group has no closing ]")?;
            *is_for_client = Some(GROUPS.contains(&group.trim().to_lowercase().as_str()));
            return Ok(());
        }
        if !is_for_client.ok_or("write [client] above the first option")? {
            return Ok(());
        }
        let whole_len = line.len();
        let line = without_comment(line);
        let (name, value) = line.split_once('=').unwrap_or((line, ""));
        let has_ended = line.ends_with([' ', '\t', '"', '\'']) && !value.trim_ascii().is_empty();
        let is_cut = line.len() < whole_len && !has_ended;
        let name = name.trim().to_lowercase().replace('_', "-");
        if name.contains([':', ' ', '\t']) {
            return Err("write NAME=VALUE".to_owned());
        }
        let name = name.trim_start_matches("loose-");
        if matches!(name, "password" | "pass") {
            self.cut_password = is_cut.then(|| self.place.clone());
        }
        Ok(self.option(name, &unquote(value.trim_ascii()))?)
    }

    fn option(&mut self, name: &str, value: &str) -> Result<(), &'static str> {
        let is_on = !matches!(value.to_lowercase().as_str(), "0" | "off" | "false");
        let login = &mut self.login;
        match name {
            "host" => login.host = value.to_owned(),
            "port" => login.port = Some(value.parse().map_err(|_| "write the port as a number")?),
            "user" => login.user = value.to_owned(),
            "password" | "pass" => login.password = value.to_owned(),
            "ssl" => self.wants_tls = Some(is_on),
            "skip-ssl" | "disable-ssl" => self.wants_tls = Some(!is_on),
            "ssl-verify-server-cert" => self.verifies = is_on,
            _ if TLS_OPTIONS.contains(&name) => login.set_tls(name, value)?,
            _ => return Ok(()),
        }
        if value.contains(char::REPLACEMENT_CHARACTER) {
            return Err("the value is not UTF-8. Save the file as UTF-8");
        }
        self.has_options = true;
        Ok(())
    }

    fn finish(self) -> Result<Login, String> {
        if !self.has_options {
            let advice = "it names no account. Write user and password under [client]".to_owned();
            return Err(self
                .unread
                .iter()
                .fold(advice, |text, note| format!("{}. {note}", text.trim_end_matches('.'))));
        }
        let mut login = self.login;
        login.ssl_mode = login.ssl_mode.or(match self.wants_tls {
            Some(false) => Some(SslMode::Disabled),
            _ if self.verifies => Some(SslMode::VerifyIdentity),
            Some(true) if !login.tls.is_on() => Some(SslMode::Required),
            _ => None,
        });
        login.check_tls()?;
        Ok(login)
    }
}

fn included(directive: &str) -> Result<Vec<PathBuf>, String> {
    match directive.trim().split_once(char::is_whitespace) {
        Some(("include", file)) => Ok(vec![user_path(file.trim())]),
        Some(("includedir", dir)) => {
            let mut files: Vec<PathBuf> = std::fs::read_dir(user_path(dir.trim()))
                .and_then(|entries| entries.map(|entry| entry.map(|one| one.path())).collect())
                .map_err(|error| format!("{dir}: {error}"))?;
            files.retain(|file| file.extension().is_some_and(|ending| ending == "cnf"));
            files.sort();
            Ok(files)
        }
        _ => Err("write !include FILE or !includedir DIR".to_owned()),
    }
}

/// Editors on Windows add a byte order mark, or save UTF-16. A comment may have any encoding.
fn decode(bytes: &[u8]) -> String {
    let utf16 = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
        String::from_utf16_lossy(&Vec::from_iter(rest.as_chunks().0.iter().copied().map(unit)))
    };
    match bytes {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => String::from_utf8_lossy(rest).into_owned(),
    }
}

fn without_comment(line: &str) -> &str {
    let mut quote = None;
    let mut chars = line.char_indices();
    while let Some((at, c)) = chars.next() {
        match (quote, c) {
            (None, '#') => return &line[..at],
            (None, '"' | '\'') => quote = Some(c),
            (Some(_), '\\') => _ = chars.next(),
            (Some(open), _) if open == c => quote = None,
            _ => {}
        }
    }
    line
}

fn unquote(value: &str) -> String {
    let inside = |quote: char| value.strip_prefix(quote)?.strip_suffix(quote);
    let mut chars = inside('"').or_else(|| inside('\'')).unwrap_or(value).chars().peekable();
    let mut text = String::new();
    while let Some(c) = chars.next() {
        text.push(match chars.next_if(|next| c == '\\' && "bnrst\"'\\".contains(*next)) {
            Some('b') => '\u{8}',
            Some('n') => '\n',
            Some('r') => '\r',
            Some('s') => ' ',
            Some('t') => '\t',
            escaped => escaped.unwrap_or(c),
        });
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: impl AsRef<[u8]>) -> Result<Login, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, bytes).unwrap();
        read_option_file(file.path().to_str().unwrap())
    }

    #[test]
    fn a_file_is_read_as_people_save_it() {
        let text = "[Client]\nuser=x\n port = 4000 # TiDB\n[mysql]\nloose_user=anna\n\
                    password='ä#1'\nno-beep\n[mysqldump]\nuser=other";
        let marked = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        for bytes in [
            text.into(),
            text.replace('\n', "\r").into(),
            [b"; f\xfcr TiDB\n", text.as_bytes()].concat(),
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            marked.into_bytes(),
        ] {
            let Login { user, password, port, .. } = read(bytes).unwrap();
            assert_eq!((user.as_str(), password.as_str(), port), ("anna", "ä#1", Some(4000)));
        }
    }

    #[test]
    fn values_mean_what_they_do_to_the_client() {
        for (typed, password) in [
            ("a#b", "a"),
            ("a;b=c", "a;b=c"),
            (r##""a\"#b " # c"##, "a\"#b "),
            (r"a\sb\\c\d\", r"a b\c\d\"),
            ("it's", "it's"),
        ] {
            assert_eq!(read(format!("[client]\npassword={typed}")).unwrap().password, password);
        }
        for (option, mode) in [
            ("ssl_mode=required", SslMode::Required),
            ("ssl-verify-server-cert\nssl", SslMode::VerifyIdentity),
            ("skip-ssl", SslMode::Disabled),
        ] {
            assert_eq!(read(format!("[client]\n{option}")).unwrap().ssl_mode, Some(mode));
        }
    }

    #[test]
    fn files_include_others() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path().display();
        std::fs::write(format!("{dir}/a.cnf"), "[client]\nuser=anna").unwrap();
        let circle = format!("!include {dir}/b.old");
        std::fs::write(format!("{dir}/b.old"), &circle).unwrap();
        assert_eq!(read(format!("!includedir {dir}")).unwrap().user, "anna");
        assert!(read(circle).unwrap_err().contains("include each other"));
    }

    #[test]
    fn a_missing_included_file_is_skipped_but_a_missing_directory_is_not() {
        let folder = tempfile::tempdir().unwrap();
        let missing = format!("{}/missing.cnf", folder.path().display());
        assert_eq!(read(format!("!include {missing}\n[client]\nuser=anna")).unwrap().user, "anna");
        let directory = folder.path().display();
        assert_eq!(read(format!("!include {directory}\n[client]\nuser=bo")).unwrap().user, "bo");
        let error = read(format!("!include {missing}")).unwrap_err();
        assert!(error.contains("names no account") && error.contains(&missing), "{error}");
        assert!(read(format!("!includedir {missing}\n[client]\nuser=anna")).is_err());
        assert!(read_option_file(&missing).is_err());
    }

    #[test]
    fn a_hint_names_the_file_with_the_cut_password() {
        let folder = tempfile::tempdir().unwrap();
        let [main, inner] =
            ["main", "inner"].map(|name| format!("{}/{name}.cnf", folder.path().display()));
        std::fs::write(&main, format!("!include {inner}")).unwrap();
        assert!(option_file_hints(&main)[0].contains(&format!("{inner} was not read")));
        let hints = |password: &str| {
            std::fs::write(&inner, format!("[client]\npassword={password}")).unwrap();
            option_file_hints(&main).concat()
        };
        let hint = hints("secret#7");
        assert!(hint.starts_with(&format!("{inner}, line 2: ")), "{hint}");
        assert!(!hint.contains("secret"), "{hint}");
        assert_eq!(hints(" #7"), hint);
        for password in ["secret", "'secret#7'", "secret # old", "a#b\npassword=secret"] {
            assert_eq!(hints(password), "");
        }
    }

    #[test]
    fn an_error_names_the_line_but_not_the_password() {
        for (bytes, reason) in [
            (&b"password=secret"[..], "line 1: write [client]"),
            (b"[client]\npassword: secret", "line 2: write NAME=VALUE"),
            (b"[client]\r\npassword=secret\xe4", "line 2: the value is not UTF-8"),
            (b"[mysqldump]\npassword=secret", "names no account"),
            (b"\0\0\0\0secret", ".mylogin.cnf"),
        ] {
            let error = read(bytes).unwrap_err();
            assert!(error.contains(reason) && !error.contains("secret"), "{error}");
        }
    }
}
