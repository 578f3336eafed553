//! The flags of a suggested command that only the running program knows, such as `-config`.

/// The flags that suggested commands inherit from the command line, the configuration file and the
/// environment.
#[derive(Clone, Debug, Default)]
pub struct InheritedFlags {
    /// Each command inherits the flags intended for it, unless it sets them itself.
    pub flags: Vec<InheritedFlag>,
    /// Whether the configuration file has `replicate-do-db` or `replicate-do-table`.
    pub file_selects_tables: bool,
    /// The URL of the database that the running undo changes.
    pub server: Option<String>,
}

/// A flag for one of reparo's commands.
#[derive(Clone, Debug)]
pub struct InheritedFlag {
    /// The command, such as `undo`.
    pub command: &'static str,
    /// The flag's name, without a dash.
    pub name: &'static str,
    /// The flag with its value, quoted for a shell.
    pub text: String,
}
