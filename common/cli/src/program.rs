//! Describes a program: its help text, and its groups of configuration options.

use crate::flags::{Flag, Group};

/// A program: its help and its settings. Every program also has `-config`, `-config-check`,
/// `-dump-config`, `-V` and `-help`.
#[derive(Clone, Copy, Debug)]
pub struct Program {
    /// The name of the program, such as `pump`.
    pub name: &'static str,
    /// How to call the program, for example `pump [FLAGS]`.
    pub usage: &'static str,
    /// What the program does, in one or two sentences. The help starts with this.
    pub about: &'static str,
    /// The few flags that most people need: each as it is typed, and what it means for this
    /// command. The help shows them first.
    pub main_flags: &'static [(&'static str, &'static str)],
    /// Examples: each has a purpose, and a command of one or more lines.
    pub examples: &'static [(&'static str, &'static str)],
    /// The program's commands, and what each does. Empty if it has none.
    pub commands: &'static [(&'static str, &'static str)],
    /// The prefix of environment variables, such as `PUMP_`. Empty: the program does not read the
    /// environment.
    pub env_prefix: &'static str,
    /// The settings that [`settings!`](crate::settings) has declared. The program uses only the
    /// settings whose group is in `groups`.
    pub settings: fn() -> &'static [Flag],
    /// The groups of settings, in the order of the help.
    pub groups: &'static [Group],
    /// Flags that apply only to other commands, as pairs of comma-separated names and a reason such
    /// as "belongs to a restore". They are rejected on the command line, and ignored in the file
    /// and the environment.
    pub flags_of_other_commands: &'static [&'static [(&'static str, &'static str)]],
}

/// The flags that every program has.
pub(crate) const COMMON_GROUP: Group = Group::new(
    "General",
    &[
        Flag::text(
            "config",
            "FILE",
            "Read settings from this TOML file. Flags and the environment override it.",
        ),
        Flag::switch(
            "config-check",
            "Check the settings, and exit. The exit code is 0 if they are valid.",
        ),
        Flag::switch(
            "dump-config",
            "Print the settings as a TOML file, without passwords, and exit.",
        ),
        Flag::switch("V", "Print the version, and exit."),
        Flag::switch("help", "Print this help, and exit."),
    ],
);

impl Program {
    /// All settings, in the order of the help.
    pub fn flags(&self) -> impl Iterator<Item = &'static Flag> {
        self.groups.iter().flat_map(|group| self.flags_in(group))
    }

    /// The settings of one group.
    pub fn flags_in(&self, group: &Group) -> impl Iterator<Item = &'static Flag> + use<> {
        let title = group.title;
        (self.settings)().iter().filter(move |flag| flag.group == title).chain(group.flags)
    }

    /// The program's groups, followed by the group "General". Each comes with the settings that
    /// this program accepts.
    pub fn accepted_groups(&self) -> impl Iterator<Item = (&'static Group, Vec<&'static Flag>)> {
        let accepted = |group| {
            self.flags_in(group).filter(|flag| self.refusal_reason(flag).is_none()).collect()
        };
        self.groups.iter().chain([&COMMON_GROUP]).map(move |group| (group, accepted(group)))
    }

    /// Why this program refuses a flag on its command line. None if it accepts the flag.
    pub(crate) fn refusal_reason(&self, flag: &Flag) -> Option<&'static str> {
        self.refused_flags().find(|(name, _)| *name == flag.name).map(|(_, reason)| reason)
    }

    /// The flags of other commands, and why this one refuses them.
    pub fn refused_flags(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let refused = self.flags_of_other_commands.iter().copied().flatten();
        refused.flat_map(|(names, reason)| names.split(", ").map(|name| (name, *reason)))
    }
}
