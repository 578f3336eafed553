//! Writes the manual page of a program. Clap renders the flags. This module adds the introduction,
//! the notes, and the keys that exist only in the configuration file.

use binlog_cli::{Flag, Program};
use clap_mangen::Man;
use clap_mangen::roff::{Roff, bold, roman};

use super::command::command;

/// The page, in the format that `man` reads.
pub(super) fn manual_page(program: &Program) -> anyhow::Result<String> {
    let man = Man::new(command(&program.name.replace(' ', "-"), program, Flag::help_with_default))
        .manual("TiDB Binlog");
    let mut page = Vec::new();
    man.render_title(&mut page)?;
    man.render_name_section(&mut page)?;
    introduction(program).to_writer(&mut page)?;
    man.render_options_section(&mut page)?;
    notes_and_keys(program).to_writer(&mut page)?;
    Ok(String::from_utf8(page)?.replace("\\fB\\-\\-", "\\fB\\-"))
}

fn introduction(program: &Program) -> Roff {
    let mut roff = Roff::new();
    roff.control("SH", ["SYNOPSIS"]).text([roman(program.usage)]);
    roff.control("SH", ["DESCRIPTION"]).text([roman(program.about)]);
    for (number, (purpose, command)) in program.examples.iter().enumerate() {
        if number == 0 {
            roff.control("SH", ["EXAMPLES"]);
        }
        roff.control("PP", []).text([roman(*purpose)]).control("RS", ["4"]).control("nf", []);
        roff.text([roman(*command)]).control("fi", []).control("RE", []);
    }
    add_list(
        &mut roff,
        "COMMANDS",
        program.commands.iter().map(|(name, purpose)| (*name, (*purpose).to_owned())),
    );
    roff
}

fn notes_and_keys(program: &Program) -> Roff {
    let mut roff = Roff::new();
    let keys =
        program.accepted_groups().flat_map(|(_, flags)| flags).filter(|flag| flag.name.is_empty());
    add_list(&mut roff, "ONLY IN THE FILE", keys.map(|flag| (flag.key, flag.help_with_default())));
    let groups = program
        .accepted_groups()
        .filter(|(group, flags)| !group.note.is_empty() && !flags.is_empty());
    add_list(
        &mut roff,
        "NOTES",
        groups.map(|(group, _)| (group.title, group.note.trim_end_matches(':').to_owned())),
    );
    roff
}

/// Adds a section of names with their descriptions, unless there are none.
fn add_list<'a>(roff: &mut Roff, title: &str, entries: impl Iterator<Item = (&'a str, String)>) {
    for (number, (name, description)) in entries.enumerate() {
        if number == 0 {
            roff.control("SH", [title]);
        }
        roff.control("TP", []).text([bold(name)]).text([roman(description)]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generate::command::tests::PROGRAM;

    #[test]
    fn the_page_has_every_setting_and_no_unescaped_text() {
        let page = manual_page(&PROGRAM).unwrap();
        for flag in PROGRAM.accepted_groups().flat_map(|(_, flags)| flags) {
            let name =
                if flag.name.is_empty() { flag.key.to_owned() } else { format!("-{}", flag.name) };
            assert!(
                page.contains(&format!("\\fB{}\\fR", name.replace('-', "\\-"))),
                "{name}:\n{page}"
            );
        }
        assert!(
            page.contains("s $HOME: [a\\\\b] `c`") && page.contains("mysqldump \\-\\-from"),
            "{page}"
        );
        assert!(page.contains("\n\\&.toml files"), "{page}");
    }
}
