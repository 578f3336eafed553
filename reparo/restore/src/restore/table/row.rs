//! The only row of the restore table. It describes the last restore.

use binlog_error::Error;
use binlog_sql_client::literal::without_backslashes;
use binlog_types::CommitTs;

/// The last restore.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoreRow {
    /// Describes the source, the range and the tables. A restore only resumes if this text is the
    /// same.
    pub identity: String,
    pub stage: Stage,
    /// The start of its range, exclusive. `None` if an older reparo wrote the row.
    pub(crate) after: Option<CommitTs>,
    /// The end of its range, inclusive.
    pub(crate) through: CommitTs,
    /// The commit_ts of its first event. Only saved with `-until-next-ddl`.
    pub(crate) first_event: Option<CommitTs>,
    /// Its gaps, and the gaps of the restores that it continues.
    pub(crate) gaps: Vec<String>,
}

/// The stage that the restore has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The restore is about to start. The sink's checkpoint may still belong to an earlier restore.
    Requested,
    /// The restore is running, or was interrupted.
    Started,
    /// The restore has reached the end of its range.
    Finished,
}

impl Stage {
    /// Returns the number that the table contains for this stage.
    fn to_number(self) -> u8 {
        match self {
            Stage::Started => 0,
            Stage::Finished => 1,
            Stage::Requested => 2,
        }
    }
}

impl RestoreRow {
    /// Reads a row. An unreadable row is an error. If it were ignored, a restore would start anew
    /// and restore rows twice.
    pub(super) fn from_row(row: &[Option<String>]) -> Result<Self, Error> {
        Self::parse(row).ok_or_else(|| Error::RestoreTableUnreadable { row: format!("{row:?}") })
    }

    fn parse(row: &[Option<String>]) -> Option<Self> {
        let [_, Some(identity), Some(stage), Some(through), newer_columns @ ..] = row else {
            return None;
        };
        // Earlier versions did not save these columns.
        let (after, first_event, gaps) = match newer_columns {
            [] => (&None, &None, &None),
            [after, first_event, gaps] => (after, first_event, gaps),
            _ => return None,
        };
        let commit_ts = |text: &String| text.parse().ok().map(CommitTs::new);
        let optional_commit_ts = |text: &Option<String>| match text {
            Some(text) => commit_ts(text).map(Some),
            None => Some(None),
        };
        let stages = [Stage::Started, Stage::Finished, Stage::Requested];
        let stage = stages.into_iter().find(|known| known.to_number().to_string() == *stage)?;
        Some(RestoreRow {
            identity: identity.clone(),
            stage,
            after: optional_commit_ts(after)?,
            through: commit_ts(through)?,
            first_event: optional_commit_ts(first_event)?,
            gaps: gaps.iter().flat_map(|text| text.lines()).map(str::to_owned).collect(),
        })
    }

    /// Returns the row as a list of literals.
    pub(super) fn to_values(&self) -> String {
        let text = |text: &str| format!("'{}'", without_backslashes(text).replace('\'', "''"));
        let number = |ts: Option<CommitTs>| ts.map_or("NULL".to_owned(), |ts| ts.to_string());
        let after = number(self.after);
        let first_event = number(self.first_event);
        let gaps: Vec<String> = self.gaps.iter().map(|gap| gap.replace('\n', " ")).collect();
        format!(
            "1, {}, {}, {}, {after}, {first_event}, {}",
            text(&self.identity),
            self.stage.to_number(),
            self.through,
            text(&gaps.join("\n"))
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(values: &[Option<&str>]) -> Vec<Option<String>> {
        values.iter().map(|value| value.map(str::to_owned)).collect()
    }

    #[test]
    fn a_row_of_an_earlier_version_is_read() {
        let found =
            RestoreRow::from_row(&row(&[Some("1"), Some("a"), Some("0"), Some("7")])).unwrap();
        assert_eq!(
            (found.stage, found.through, found.after),
            (Stage::Started, CommitTs::new(7), None)
        );
    }

    #[test]
    fn an_unreadable_row_is_an_error() {
        for bad in [None, Some("-1"), Some("")] {
            let through = row(&[Some("1"), Some("a"), Some("0"), bad]);
            assert!(
                matches!(RestoreRow::from_row(&through), Err(Error::RestoreTableUnreadable { .. })),
                "{bad:?}"
            );
        }
        let unknown_stage = row(&[Some("1"), Some("a"), Some("3"), Some("7")]);
        let bad_start = row(&[Some("1"), Some("a"), Some("1"), Some("7"), Some("x"), None, None]);
        for bad in [unknown_stage, bad_start, Vec::new()] {
            let error = RestoreRow::from_row(&bad).unwrap_err();
            assert!(matches!(error, Error::RestoreTableUnreadable { .. }), "{bad:?}: {error}");
        }
    }
}

#[cfg(test)]
mod fuzz {
    use super::*;
    use crate::drive;
    use crate::text_row::row_of;

    fn restore_row(data: &[u8]) {
        let _ = RestoreRow::from_row(&row_of(data)).map(|row| row.to_values());
    }

    #[test]
    fn no_row_of_the_restore_table_makes_reparo_panic() {
        let real = b"1\tcluster 7, tables a.b\t0\t471404056896339968\t5\t\ta gap\nanother gap";
        assert!(RestoreRow::from_row(&row_of(real)).is_ok());
        drive::drive(&[("restore_row", restore_row)], &[real.to_vec()]);
    }
}
