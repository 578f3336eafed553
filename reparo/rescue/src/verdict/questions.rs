//! Asks the user how to interpret the application's later writes, and prints a command for each
//! possible answer.

use std::collections::BTreeSet;

use binlog_catalog::names::SqlName as _;
use binlog_cli::shell_word;
use binlog_sql_client::names::backtick;

use super::tally::ColumnQuestions;
use crate::settings::RescueSettings;

/// Without `-v`, if there are more columns than this, only the commands that answer for all of them
/// are shown.
const SHOWN_COLUMNS: usize = 1;

/// The conflicts that only the user can resolve.
#[derive(Debug, Default)]
pub(crate) struct Questions {
    pub(super) command: String,
    /// The `-counters` of that command.
    given_counters: Vec<String>,
    pub(super) is_verbose: bool,
    pub(crate) columns: ColumnQuestions,
    /// After a DDL, `-keep-newer` removes the old values from their side table.
    pub(crate) deletes_old_values: bool,
    pub(crate) new_ids: BTreeSet<String>,
}

/// Quotes a name in backticks if the flag parser would otherwise split or trim it.
fn flag_value(names: &BTreeSet<String>) -> String {
    let quoted = names.iter().map(|name| {
        if name.contains([',', '`']) || name.trim() != name { backtick(name) } else { name.clone() }
    });
    shell_word(&Vec::from_iter(quoted).join(","))
}

/// Whether `DB.TABLE.COLUMN` is named like `num_stars` or `comment_count`.
fn is_named_like_a_count(name: &str) -> bool {
    let column = name.rsplit('.').next().unwrap_or(name).to_lowercase();
    column.split('_').any(|word| ["num", "count", "counter", "cnt", "total"].contains(&word))
}

impl Questions {
    pub(crate) fn new(command: &str, settings: &RescueSettings) -> Self {
        Questions {
            command: command.to_owned(),
            given_counters: settings.counters.clone(),
            is_verbose: settings.is_verbose,
            ..Questions::default()
        }
    }

    /// Withdraws the questions.
    pub(crate) fn clear(&mut self) {
        self.columns = ColumnQuestions::default();
        self.new_ids.clear();
    }

    fn command_with(&self, flag: &str, names: &BTreeSet<String>) -> String {
        format!("    {} {flag} {}", self.command, flag_value(names))
    }

    /// Offers one command for many columns, guessing the counters from their names, because some of
    /// the `numbers` may be flags, times or percentages.
    fn offer_by_names(
        &self,
        numbers: &BTreeSet<String>,
        others: &BTreeSet<String>,
    ) -> Option<[String; 2]> {
        let counters =
            BTreeSet::from_iter(numbers.iter().filter(|one| is_named_like_a_count(one)).cloned());
        let rest = &(&(numbers - &counters) & &self.columns.keep_newer) | others;
        if counters.is_empty() || counters == *numbers || rest.is_empty() {
            return None;
        }
        let counted = self.command_with("-counters", &counters);
        Some([
            "If only the columns named like counts are counters, and the other newer values are right:"
                .to_owned(),
            format!("{counted} -keep-newer {}", flag_value(&rest)),
        ])
    }

    /// Describes when `-counters` is the correct answer for a column, and when `-keep-newer` is.
    fn conditions(&self, name: &str) -> [String; 2] {
        if let Some(table) = name.strip_suffix(".*") {
            return [
                format!(
                    "If the equal rows in {table} are your application's, this adds the old ones:"
                ),
                "If somebody has put them back by hand, this accepts that:".to_owned(),
            ];
        }
        let effect = if self.deletes_old_values { ", this DELETES the saved old ones" } else { "" };
        [
            format!("If {name} is a counter that nobody has repaired by hand:"),
            format!("If the newer {name} is right, and not computed from a damaged value{effect}:"),
        ]
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let ColumnQuestions { counters, keep_newer, of_deleted_rows } = &self.columns;
        let count = counters.union(keep_newer).count();
        let shows_each = self.is_verbose || count <= SHOWN_COLUMNS;
        if !shows_each {
            lines.push(format!(
                "{count} columns were written since the incident. -v has a command for each one."
            ));
        } else if count > 1 {
            lines.push("Answer for each of these columns. You can combine the flags.".to_owned());
        }
        // Each command answers one question, because a number need not be a counter.
        for name in counters.union(keep_newer) {
            let only = BTreeSet::from([name.clone()]);
            if of_deleted_rows.contains(name) {
                lines.push(format!(
                    "Rows were deleted while their {name} was wrong. With any answer, they STAY \
                     DELETED. To get them back, rescue that DELETE instead: -table lists it."
                ));
            }
            if self.given_counters.iter().any(|given| given.is_same_name(name)) {
                lines.push(format!(
                    "Some changes to {name} are not increments (one to NULL, for example). To keep \
                     the current values, rerun with -keep-newer instead of -counters."
                ));
                continue;
            }
            let [if_counter, if_newer] = self.conditions(name);
            if shows_each && counters.contains(name) {
                lines.extend([if_counter, self.command_with("-counters", &only)]);
            }
            if shows_each && keep_newer.contains(name) {
                lines.extend([if_newer, self.command_with("-keep-newer", &only)]);
            }
        }
        let is_new =
            |name: &&String| !self.given_counters.iter().any(|given| given.is_same_name(name));
        let all_counters = BTreeSet::from_iter(counters.iter().filter(is_new).cloned());
        let others = BTreeSet::from_iter(keep_newer.difference(counters).filter(is_new).cloned());
        lines.extend(self.offer_by_names(&all_counters, &others).into_iter().flatten());
        if all_counters.len() > 1 && (shows_each || others.is_empty()) {
            lines.push("If all of these numbers are counters, which are only added to:".to_owned());
            lines.push(self.command_with("-counters", &all_counters));
        }
        if !all_counters.is_empty() && !others.is_empty() {
            lines.push(
                "If the numbers are counters, and the other newer values are right:".to_owned(),
            );
            let counted = self.command_with("-counters", &all_counters);
            lines.push(format!("{counted} -keep-newer {}", flag_value(&others)));
        }
        let newer = BTreeSet::from_iter(keep_newer.iter().filter(is_new).cloned());
        if !shows_each && !newer.is_empty() || all_counters.is_empty() && newer.len() > 1 {
            lines.push("If the newer values of all these columns are right:".to_owned());
            lines.push(self.command_with("-keep-newer", &newer));
        }
        if !self.new_ids.is_empty() {
            lines.push(
                "To restore the conflicting rows with new IDs (references without a foreign key \
                 keep the old IDs):"
                    .to_owned(),
            );
            lines.push(self.command_with("-new-ids", &self.new_ids));
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_command_answers_for_counts_and_for_other_numbers() {
        let names = |list: &str| list.split(' ').map(|column| format!("d.t.{column}")).collect();
        let mut questions = Questions { command: "R".to_owned(), ..Questions::default() };
        questions.columns.counters = names("num_open discount is_closed");
        questions.columns.keep_newer = names("num_open discount title");
        let offer = "    R -counters d.t.num_open -keep-newer d.t.discount,d.t.title";
        assert!(questions.lines().contains(&offer.to_owned()), "{:#?}", questions.lines());
        let commands = |questions: &Questions| {
            questions.lines().iter().filter(|line| line.starts_with("    R")).count()
        };
        assert_eq!(commands(&questions), 3);
        let all_newer = "    R -keep-newer d.t.discount,d.t.num_open,d.t.title";
        assert!(questions.lines().contains(&all_newer.to_owned()));
        assert_eq!(commands(&Questions { is_verbose: true, ..questions }), 9);
    }
}
