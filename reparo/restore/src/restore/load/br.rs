//! Builds the `br restore` command for a BR backup.

use binlog_cli::shell_word;
use binlog_object_store::Location;
use binlog_range::RequiredNames;
use binlog_sql_client::{Session, definitions};

/// Returns the `br restore` command for the backup in `dir`. `selected` holds the databases and
/// tables that the user named.
pub(super) async fn restore_command(
    dir: &Location,
    selected: &RequiredNames,
    session: &mut Session,
) -> String {
    let hosts = match session.read(definitions::pd_addresses()).await {
        Ok(hosts) => hosts,
        Err(error) => {
            tracing::debug!(%error, "the downstream does not say where its PD is");
            Vec::new()
        }
    };
    command(dir, selected, &hosts)
}

fn command(dir: &Location, selected: &RequiredNames, hosts: &[String]) -> String {
    let pd = if hosts.is_empty() { "PD_HOST:2379".to_owned() } else { hosts.join(",") };
    let storage = shell_word(&match dir.bucket() {
        Some(bucket) => bucket.url().to_string(),
        None => {
            let path = std::path::absolute(dir.path()).unwrap_or_else(|_| dir.path().to_owned());
            format!("local://{}", path.display())
        }
    });
    let mut command = format!("br restore full --pd {pd} --storage {storage}");
    let databases = selected.databases.iter().map(|database| format!("{database}.*"));
    for pattern in databases.chain(selected.tables.iter().cloned()) {
        command.push_str(&format!(" --filter {}", shell_word(&pattern)));
    }
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_names_what_is_selected() {
        let none = RequiredNames::default();
        assert_eq!(
            command(&Location::local("/b/it's"), &none, &[]),
            "br restore full --pd PD_HOST:2379 --storage 'local:///b/it'\\''s'"
        );
        let some =
            RequiredNames { databases: vec!["shop".to_owned()], tables: vec!["crm.o*".to_owned()] };
        assert_eq!(
            command(&Location::local("/b"), &some, &["a:1".to_owned(), "b:2".to_owned()]),
            "br restore full --pd a:1,b:2 --storage local:///b --filter 'shop.*' --filter 'crm.o*'"
        );
    }
}
