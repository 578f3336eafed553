//! Reads the flags of `reparo undo`.

use binlog_database::Destination;
use binlog_recovery::{DestinationSettings, Error, UndoSettings};
use binlog_types::CommitTs;
use serde::Deserialize;
use toml::Value;

use crate::flag_values::{
    ChangeFlags, DestinationFlags, MemoryFlags, RangeFlags, TableFlags, invalid, read_group,
};

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct UndoFlags {
    dry_run: bool,
    overwrite: bool,
    leave_conflicts: bool,
    seen_tso: i64,
    batch: i64,
    of_undo: String,
    restart: bool,
}

/// Turns the flags into settings.
///
/// # Errors
/// [`Error::Config`] if flags contradict each other, or if an undo in a database has no start, `-txn` or `-where`.
pub(crate) fn settings(
    values: &Value,
    range: &RangeFlags,
    tables: &TableFlags,
    destination: &DestinationFlags,
    env: impl Fn(&str) -> Option<String>,
) -> Result<UndoSettings, Error> {
    let (flags, changes, memory): (UndoFlags, ChangeFlags, MemoryFlags) =
        (read_group(values)?, read_group(values)?, read_group(values)?);
    let database = database(destination, env)?;
    let Ok(batch_rows) = usize::try_from(flags.batch) else { return invalid("-batch must not be negative") };
    if database.is_none() && batch_rows > 0 {
        return invalid("-batch needs a database (-into mysql://…): a script is one transaction");
    }
    if database.is_none() && !flags.of_undo.is_empty() {
        return invalid(
            "-of-undo needs a database (-into mysql://…), as in the command that the undo printed",
        );
    }
    let range_settings = range.range(tables)?;
    let mut selection_text = format!("after {}", range_settings.bounds.after);
    if let Some(through) = range_settings.bounds.through {
        selection_text += &format!(", through {through}");
    }
    selection_text += &tables.describe();
    selection_text += &changes.describe();
    if !flags.of_undo.is_empty() {
        selection_text += &format!(", changes of the undo {}", flags.of_undo);
    }
    let settings = UndoSettings {
        range: range_settings,
        transactions: changes.transactions()?,
        condition: changes.condition()?,
        database,
        script_path: destination.dest_path.clone(),
        dry_run: flags.dry_run,
        overwrite_conflicts: flags.overwrite,
        skip_conflicts: flags.leave_conflicts,
        conflicts_through: match u64::try_from(flags.seen_tso) {
            Ok(ts) => Some(CommitTs::new(ts)).filter(|ts| ts.raw() > 0),
            Err(_) => return invalid("-seen-tso must not be negative"),
        },
        batch_rows: Some(batch_rows).filter(|rows| *rows > 0),
        restart: flags.restart,
        undo_id: Some(flags.of_undo).filter(|id| !id.is_empty()),
        selection_text,
        memory: memory.limits()?,
    };
    if settings.range.source.is_files() {
        return invalid(
            "undo reads only from pumps: the binlog files of a drainer do not contain the keys of tables",
        );
    }
    let selects_all = settings.transactions.is_empty() && settings.condition.is_none();
    if settings.database.is_some() && !range.bounds().has_start() && selects_all {
        return invalid(
            "undo in a database needs a start (-start or -full-backup), -txn or -where. Without them, it would undo all binlogs there are. To check the \
             undo first, add -dry-run, or write it as SQL (without -into)",
        );
    }
    Ok(settings)
}

/// Returns the database to change, or `None` if the undo writes a SQL script.
fn database(
    destination: &DestinationFlags,
    env: impl Fn(&str) -> Option<String>,
) -> Result<Option<Destination>, Error> {
    match destination.dest_type.as_str() {
        "print" | "sql" => Ok(None),
        "mysql" | "tidb" => match destination.destination(env)? {
            DestinationSettings::Database(database) => Ok(Some(*database)),
            DestinationSettings::Text { .. } => Ok(None),
        },
        other => invalid(format!(
            "undo does not support {other}: write SQL (without -into and -format), or change a MySQL, MariaDB or TiDB database (-into mysql://…)"
        )),
    }
}
