//! The table of a program's configuration options: its flags, and its configuration file keys.

use toml::Value;

/// The kind of value that a setting has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FlagKind {
    /// Text.
    Text,
    /// A signed integer.
    Integer,
    /// `-x`, `-x=true` or `-x=false`.
    Bool,
    /// A list, separated by commas. The TOML file may also contain an array. The result is always
    /// an array.
    List,
    /// A value that is accepted for compatibility, and has no effect.
    IgnoredValue,
    /// Like [`FlagKind::Bool`], accepted for compatibility, and without effect.
    IgnoredBool,
    /// Any TOML value. The setting exists only in the file.
    FileOnly,
}

impl FlagKind {
    /// Parses the text of a flag or an environment variable. Returns `None` for ignored and
    /// file-only settings.
    pub(crate) fn parse(self, text: &str) -> Result<Option<Value>, &'static str> {
        Ok(Some(match self {
            FlagKind::IgnoredValue | FlagKind::IgnoredBool | FlagKind::FileOnly => return Ok(None),
            FlagKind::Text => text.into(),
            FlagKind::Integer => Value::Integer(text.trim().parse().map_err(|_| "not an integer")?),
            FlagKind::Bool => parse_go_bool(text).ok_or("not true or false")?.into(),
            FlagKind::List => split_list(text).into(),
        }))
    }
}

/// Splits the value of a list at its commas, except for commas in backticks.
pub fn split_list(text: &str) -> Vec<String> {
    let items = crate::names::split_outside_backticks(text, ',').into_iter().map(str::trim);
    items.filter(|item| !item.is_empty()).map(str::to_owned).collect()
}

/// Accepts the same values as Go's `strconv.ParseBool`.
pub(crate) fn parse_go_bool(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}

/// One setting: a flag, a key of the file, or both. Create it with the constructors, for example
/// `Flag::integer("heartbeat-interval", "SECONDS", "How often …").default("2")`.
#[derive(Clone, Copy, Debug)]
pub struct Flag {
    /// The name on the command line, without dashes. Empty for a file-only setting.
    pub name: &'static str,
    /// The dotted key in the TOML file; `*` matches any name. If empty, the setting is not allowed
    /// in the file, and its value is loaded under `name`.
    pub key: &'static str,
    /// Decides how the value is parsed.
    pub kind: FlagKind,
    /// The unit or the form of the value, in capitals, for the help: for example `SECONDS` or
    /// `HOST:PORT`. A `DIR` or a `FILE` is local, so a URL is refused. A `PATH` may also be in a
    /// bucket.
    pub value_name: &'static str,
    /// The default as text. Empty: the value is absent unless the user sets it.
    pub default: &'static str,
    /// Whether the field stays `None` in place of the default.
    pub(crate) can_be_absent: bool,
    /// The text for the help, one or two sentences: what the setting changes for the user.
    pub help: &'static str,
    /// Whether a repeated flag adds to the list. Otherwise only the last value counts.
    pub repeatable: bool,
    /// The value of the flag when it is given without one. If empty, a value is required.
    pub implied_value: &'static str,
    /// The title of its group, if [`settings!`](crate::settings) has declared it.
    pub group: &'static str,
}

impl Flag {
    const fn new(
        name: &'static str,
        kind: FlagKind,
        value_name: &'static str,
        help: &'static str,
    ) -> Self {
        Flag {
            name,
            key: name,
            kind,
            value_name,
            default: "",
            can_be_absent: false,
            help,
            repeatable: false,
            implied_value: "",
            group: "",
        }
    }

    /// A setting with a text as its value.
    pub const fn text(name: &'static str, value_name: &'static str, help: &'static str) -> Self {
        Flag::new(name, FlagKind::Text, value_name, help)
    }

    /// A setting with a signed integer as its value.
    pub const fn integer(name: &'static str, value_name: &'static str, help: &'static str) -> Self {
        Flag::new(name, FlagKind::Integer, value_name, help)
    }

    /// A setting with a list of texts, separated by commas.
    pub const fn list(name: &'static str, value_name: &'static str, help: &'static str) -> Self {
        Flag::new(name, FlagKind::List, value_name, help)
    }

    /// A setting that is on or off. Off by default.
    pub const fn switch(name: &'static str, help: &'static str) -> Self {
        Flag::new(name, FlagKind::Bool, "BOOL", help).default("false").implied_value("true")
    }

    /// A setting that exists only in the configuration file.
    pub const fn in_file(key: &'static str, value_name: &'static str, help: &'static str) -> Self {
        Flag { name: "", ..Flag::new(key, FlagKind::FileOnly, value_name, help) }
    }

    /// A flag that is accepted only for compatibility with the Go version. `kind` is
    /// [`FlagKind::IgnoredBool`] for a switch, otherwise [`FlagKind::IgnoredValue`].
    pub const fn ignored(name: &'static str, kind: FlagKind) -> Self {
        let implied_value = if matches!(kind, FlagKind::IgnoredBool) { "true" } else { "" };
        Flag::new(name, kind, "", "Ignored.").key("").implied_value(implied_value)
    }

    /// Sets the key in the file. Empty: the file cannot have this setting.
    #[must_use]
    pub const fn key(self, key: &'static str) -> Self {
        Flag { key, ..self }
    }

    /// Sets the default.
    #[must_use]
    pub const fn default(self, default: &'static str) -> Self {
        Flag { default, ..self }
    }

    /// Makes repeated uses of the flag accumulate. By default the last one wins, as in the Go
    /// version.
    #[must_use]
    pub const fn repeatable(self) -> Self {
        Flag { repeatable: true, ..self }
    }

    /// Sets the value of the flag when it is given without one.
    #[must_use]
    pub const fn implied_value(self, implied_value: &'static str) -> Self {
        Flag { implied_value, ..self }
    }

    /// The help, followed by the default. Omits the default of a switch, and one that is empty or
    /// 0.
    pub fn help_with_default(&self) -> String {
        if self.is_switch() || matches!(self.default, "" | "0") {
            return self.help.to_owned();
        }
        format!("{} [default: {}]", self.help, self.default)
    }

    /// Whether the flag needs no value, and takes one only after `=`.
    pub fn is_switch(&self) -> bool {
        matches!(self.kind, FlagKind::Bool | FlagKind::IgnoredBool)
    }
}

/// Settings that the help shows under one title.
#[derive(Clone, Copy, Debug)]
pub struct Group {
    /// The title, for example `Source`.
    pub title: &'static str,
    /// What the settings have in common, shown below the title. May be empty.
    pub note: &'static str,
    /// The group's settings that [`settings!`](crate::settings) does not declare: shared flags, and
    /// flags without a field.
    pub flags: &'static [Flag],
    /// Whether the help lists only the names of the flags.
    pub names_only: bool,
    /// The names of flags, each with the help that it has in this command.
    pub own_help: &'static [(&'static str, &'static str)],
}

impl Group {
    /// Creates a group without a note.
    pub const fn new(title: &'static str, flags: &'static [Flag]) -> Self {
        Group { title, note: "", flags, names_only: false, own_help: &[] }
    }

    /// Creates the group of flags that the Go version of TiDB Binlog has, and that have no effect
    /// here.
    pub const fn compatibility(flags: &'static [Flag]) -> Self {
        let note = "These flags of the Go implementation have no effect:";
        Group::new("Compatibility", flags).note(note).names_only()
    }

    /// Makes the help list only the flag names. Their descriptions still appear in the
    /// configuration reference.
    #[must_use]
    pub const fn names_only(self) -> Self {
        Group { names_only: true, ..self }
    }

    /// Adds a note.
    #[must_use]
    pub const fn note(self, note: &'static str) -> Self {
        Group { note, ..self }
    }

    /// Gives some flags another help, because their usual one is about other commands.
    #[must_use]
    pub const fn own_help(self, own_help: &'static [(&'static str, &'static str)]) -> Self {
        Group { own_help, ..self }
    }

    /// Returns `flag` with the help that it has in this group.
    pub fn described(&self, flag: &Flag) -> Flag {
        let own = self.own_help.iter().find(|(name, _)| *name == flag.name);
        Flag { help: own.map_or(flag.help, |(_, help)| help), ..*flag }
    }
}

/// Deserializes a string in lower case, for case-insensitive settings such as `db-type = "MySQL"`.
///
/// # Errors
/// If the value is not a text.
pub fn lower_case<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    serde::Deserialize::deserialize(deserializer).map(|text: String| text.to_ascii_lowercase())
}
