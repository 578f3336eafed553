//! The settings of `reparo undo`.

use std::num::NonZeroU32;

use binlog_error::Error;
use binlog_selection::request::undo_options::UndoOptions;
use binlog_selection::request::{UndoRequest, parse_app_zone, parse_seen_tso};
use binlog_undo::UndoSettings;

use super::invocation::Invocation;
use super::output::{Env, Kind};
use super::values::invalid;
use crate::flags::Flags;

/// Turns the flags into settings.
///
/// # Errors
/// [`Error::Config`] if flags contradict each other, or if an undo in a database has no start,
/// `-txn` or `-where`.
pub(super) fn settings(invocation: &Invocation, env: Env) -> Result<UndoSettings, Error> {
    let Invocation { flags, output, .. } = invocation;
    let database = match output.kind {
        Kind::Text | Kind::Sql => None,
        Kind::MySql => output.database(env)?,
        _ => {
            return invalid(format!(
                "undo does not support {}: write SQL (without -into and -format), or change a \
                 MySQL, MariaDB or TiDB database (-into mysql://…)",
                output.name
            ));
        }
    };
    let Ok(batch_rows) = usize::try_from(flags.batch) else {
        return invalid("-batch must not be negative");
    };
    if database.is_none() && batch_rows > 0 {
        return invalid("-batch needs a database (-into mysql://…): a script is one transaction");
    }
    if database.is_none() && !flags.of_undo.is_empty() {
        return invalid(
            "-of-undo needs a database (-into mysql://…), as in the command that the undo printed",
        );
    }
    if database.is_none() && flags.with_ddl {
        return invalid(
            "-with-ddl needs the database (-into mysql://…), also with -dry-run: the lost data is \
             in no binlog, so there is no script",
        );
    }
    let range = invocation.range_with_keys("undo")?;
    let mut request = invocation.request()?;
    request.undo = UndoRequest {
        options: options(flags)?,
        overwrite_conflicts: flags.overwrite,
        skip_conflicts: flags.leave_conflicts,
        conflicts_through: parse_seen_tso(flags.seen_tso)?,
        batch_rows: Some(batch_rows).filter(|rows| *rows > 0),
        undo_id: Some(flags.of_undo.clone()).filter(|id| !id.is_empty()),
    };
    request.check_undo()?;
    let settings = UndoSettings {
        database,
        script_path: output.path.clone(),
        dry_run: flags.dry_run,
        restart: flags.restart,
        ..binlog_undo::undo_settings(&request, range, invocation.memory()?)
    };
    let selects_all = settings.transactions.is_empty() && settings.condition.is_none();
    if settings.database.is_some() && !invocation.bounds.has_start() && selects_all {
        return invalid(
            "undo in a database needs a start (-start or -full-backup), -txn or -where. Without \
             them, it would undo all binlogs there are. To check the undo first, add -dry-run, or \
             write it as SQL (without -into)",
        );
    }
    Ok(settings)
}

/// Parses and checks `-by-column`, `-with-dependents`, `-with-ddl`, `-app-zone` and `-rate`.
pub(super) fn options(flags: &Flags) -> Result<UndoOptions, Error> {
    let Ok(rate) = u32::try_from(flags.rate) else {
        return invalid(format!("-rate must be from 0 to {} rows a second", u32::MAX));
    };
    // The undo of a DDL always commits in batches.
    if rate > 0 && flags.batch == 0 && !flags.with_ddl {
        return invalid(
            "-rate needs -into and -batch: one slow transaction would only hold its locks for \
             longer",
        );
    }
    let mut options = UndoOptions::default();
    options.by_column = flags.by_column;
    options.with_dependents = flags.with_dependents;
    options.with_ddl = flags.with_ddl;
    options.rows_per_second = NonZeroU32::new(rate);
    options.app_zone = parse_app_zone(&flags.app_zone)?;
    Ok(options)
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use binlog_types::Ts;

    use crate::settings::RunOptions;
    use crate::settings::relative_times::NO_LOG;
    use crate::{Command, Task, UndoSettings};

    const TXN: &str = "-txn 470641433747128323";
    const INTO: &str = "-into mysql://me@db";

    fn arguments(flags: &str) -> Vec<OsString> {
        format!("-from pd://a:1 {flags}").split(' ').map(OsString::from).collect()
    }

    fn load(flags: &str) -> Result<(UndoSettings, RunOptions), String> {
        match Task::load_with_options(Command::Undo, arguments(flags), |_| None, NO_LOG, Ts::MAX) {
            Ok((Task::Undo(settings), _, options)) => Ok((*settings, options)),
            other => Err(format!("{other:?}")),
        }
    }

    #[test]
    fn the_undo_of_a_ddl_names_what_it_lacks_or_refuses() {
        let refusal = |flags: &str| load(&format!("-with-ddl {flags}")).unwrap_err();
        assert!(refusal(TXN).contains("needs the database"));
        assert!(refusal(INTO).contains("undoes one DDL"));
        for flag in [
            "-where=a=1",
            "-changed=a",
            "-of-undo=x",
            "-by-column",
            "-with-dependents",
            "-overwrite",
            "-allow-gaps",
            "-seen-tso=5",
        ] {
            let name = flag.split('=').next().unwrap();
            let text = refusal(&format!("{TXN} {INTO} {flag}"));
            assert!(text.contains(&format!("does not work with {name}")), "{text}");
        }
    }

    #[test]
    fn the_backup_does_not_set_the_start_of_the_undo_of_a_ddl() {
        let backup = "-full-backup monday -backup-time-zone UTC";
        let (settings, options) = load(&format!("-with-ddl {TXN} {INTO} {backup}")).unwrap();
        assert_eq!(settings.range.bounds.after.raw(), 470_641_433_747_128_322);
        assert_eq!(options.context().full_backup.unwrap().time_zone, "UTC");
    }

    #[test]
    fn other_changed_columns_make_another_undo() {
        let (settings, _) = load(&format!("{TXN} -changed price")).unwrap();
        assert!(settings.selection_text.ends_with(", changed price"));
    }

    #[test]
    fn the_library_refuses_the_flags_that_its_task_would_lose() {
        for flag in ["-changed price", "-with-ddl"] {
            let args = arguments(&format!("{TXN} {INTO} {flag}"));
            let exit = Task::load(Command::Undo, args, |_| None, Ts::MAX).unwrap_err();
            assert!(format!("{exit:?}").contains("not in its library"), "{exit:?}");
        }
    }
}
