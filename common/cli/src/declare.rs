//! Declares each configuration option in one place: its field and type, its flag and configuration
//! file key, its default, and its help text.

use serde::de::DeserializeOwned;
use toml::Value;

use crate::flags::{Flag, FlagKind};

/// Declares structs whose fields are settings.
///
/// The name of a field gives the flag and the key, and its comment is the help. The struct gets
/// `Deserialize`, `Default`, and a function `flags` for
/// [`Program::settings`](crate::Program::settings).
///
/// ```
/// use binlog_cli::Group;
/// use binlog_cli::declare::{Section as _, integer, section, switch};
///
/// const STORE: Group = Group::new("Store", &[]);
///
/// binlog_cli::settings! {
///     struct Config {
///         STORE => {
///             /// How long to keep binlogs.
///             keep_days: i64 = integer("DAYS").default("7"),
///             storage: Storage = section::<Storage>(),
///         }
///     }
///
///     struct Storage {
///         STORE => {
///             /// Sync each write.
///             sync: bool = switch().default("true"),
///         }
///     }
/// }
///
/// let names: Vec<_> = Config::flags().iter().map(|flag| (flag.name, flag.key)).collect();
/// assert_eq!(names, [("keep-days", "keep-days"), ("sync", "storage.sync")]);
/// assert_eq!((Config::default().keep_days, Config::default().storage.sync), (7, true));
/// ```
#[macro_export]
macro_rules! settings {
    ($(
        $(#[$attribute:meta])*
        $vis:vis struct $name:ident {$(
            $group:expr => {$(
                $(#[doc = $help:literal])*
                $(#[serde($($serde:tt)*)])*
                $field:ident $(as $key:literal)? : $type:ty = $setting:expr,
            )*}
        )*}
    )*) => {$(
        #[derive(serde::Deserialize)]
        #[serde(rename_all = "kebab-case", default)]
        $(#[$attribute])*
        $vis struct $name {$($(
            $(#[doc = $help])*
            $(#[serde($($serde)*)])*
            $(#[serde(rename = $key)])?
            $vis $field: $type,
        )*)*}

        impl Default for $name {
            fn default() -> Self {
                $name {$($($field: $setting.default_value(),)*)*}
            }
        }

        impl $crate::declare::Section for $name {
            fn declare(place: &$crate::declare::Place, flags: &mut Vec<$crate::Flag>) {$($(
                let key = [$($key.to_owned(),)? stringify!($field).replace('_', "-")];
                $setting.declare(place, $group.title, &key[0], concat!($($help),*).trim(), flags);
            )*)*}

            fn flags() -> &'static [$crate::Flag] {
                static FLAGS: std::sync::OnceLock<Vec<$crate::Flag>> = std::sync::OnceLock::new();
                FLAGS.get_or_init(|| {
                    let mut flags = Vec::new();
                    Self::declare(&Default::default(), &mut flags);
                    flags
                })
            }
        }
    )*};
}

/// A struct that [`settings!`] has declared.
pub trait Section {
    /// Adds the flags of all fields.
    fn declare(place: &Place, flags: &mut Vec<Flag>);

    /// The flags of all fields, if this struct is the whole file.
    fn flags() -> &'static [Flag];
}

/// Where a section is in the file.
#[derive(Debug, Default)]
pub struct Place {
    /// The prefix of the section's keys, such as `syncer.to.`.
    prefix: String,
    flags_have_prefix: bool,
}

/// How the user gives the value of a field.
#[derive(Clone, Copy, Debug)]
pub struct Setting {
    flag: Flag,
    is_shared: bool,
    is_in_file: bool,
    default_fills_field: bool,
}

/// A [`Section`] that is a field of another one.
#[derive(Clone, Copy, Debug)]
struct Subsection {
    declare: fn(&Place, &mut Vec<Flag>),
    flags_have_prefix: bool,
}

/// A field that is not a single setting. See [`section`], [`dotted_section`] and [`listed`].
#[derive(Clone, Copy, Debug)]
pub struct Table(Option<Subsection>);

const fn new(flag: Flag) -> Setting {
    Setting { flag, is_shared: false, is_in_file: true, default_fills_field: true }
}

/// See [`Flag::text`].
pub const fn text(value_name: &'static str) -> Setting {
    new(Flag::text("", value_name, ""))
}

/// See [`Flag::integer`].
pub const fn integer(value_name: &'static str) -> Setting {
    new(Flag::integer("", value_name, ""))
}

/// See [`Flag::list`].
pub const fn list(value_name: &'static str) -> Setting {
    new(Flag::list("", value_name, ""))
}

/// See [`Flag::switch`].
pub const fn switch() -> Setting {
    new(Flag::switch("", ""))
}

/// See [`Flag::in_file`].
pub const fn in_file(value_name: &'static str) -> Setting {
    new(Flag::in_file("", value_name, ""))
}

/// A field for a flag that several programs share. The flag must be in a group's `flags`. The field
/// only takes its default from it.
pub const fn shared(flag: Flag) -> Setting {
    Setting { is_shared: true, ..new(flag) }
}

/// A field that declares no flags itself. Use it for a table that is not a [`Section`], and list
/// its keys in a group's `flags`. Also use it for a field that is not a setting.
pub const fn listed() -> Table {
    Table(None)
}

/// A table of the file, or a list of tables. Its flags are named after their fields alone.
pub const fn section<T: Section>() -> Table {
    Table(Some(Subsection { declare: T::declare, flags_have_prefix: false }))
}

/// Like [`section`], but each flag has the name of its whole key, such as `-up.topic`.
pub const fn dotted_section<T: Section>() -> Table {
    Table(Some(Subsection { declare: T::declare, flags_have_prefix: true }))
}

impl Setting {
    /// Gives the flag another name than the key.
    #[must_use]
    pub const fn name(self, name: &'static str) -> Self {
        Setting { flag: Flag { name, ..self.flag }, ..self }
    }

    /// Sets the default.
    #[must_use]
    pub const fn default(self, default: &'static str) -> Self {
        Setting { flag: self.flag.default(default), ..self }
    }

    /// Documents what an empty value stands for. The field stays empty, so that the program can
    /// tell whether it was given.
    #[must_use]
    pub const fn empty_means(self, default: &'static str) -> Self {
        Setting { default_fills_field: false, ..self.default(default) }
    }

    /// Shows a default, but leaves the field `None`. So the program can tell whether the user has
    /// given that value.
    #[must_use]
    pub const fn absent_means(self, default: &'static str) -> Self {
        let mut setting = self.empty_means(default);
        setting.flag.can_be_absent = true;
        setting
    }

    /// See [`Flag::repeatable`].
    #[must_use]
    pub const fn repeatable(self) -> Self {
        Setting { flag: self.flag.repeatable(), ..self }
    }

    /// See [`Flag::implied_value`].
    #[must_use]
    pub const fn implied_value(self, value: &'static str) -> Self {
        Setting { flag: self.flag.implied_value(value), ..self }
    }

    /// Keeps the setting out of the file.
    #[must_use]
    pub const fn not_in_file(self) -> Self {
        Setting { is_in_file: false, ..self }
    }

    /// Adds this setting's flag, for [`settings!`]. It leaks the key to get a `&'static str`, which
    /// is harmless because it runs once per process.
    #[doc(hidden)]
    pub fn declare(
        self,
        place: &Place,
        group: &'static str,
        key: &str,
        help: &'static str,
        flags: &mut Vec<Flag>,
    ) {
        if self.is_shared {
            return;
        }
        let full_key: &'static str = format!("{}{key}", place.prefix).leak();
        let name = match self.flag.name {
            "" if self.flag.kind == FlagKind::FileOnly => "",
            "" if place.flags_have_prefix => full_key,
            "" => &full_key[place.prefix.len()..],
            name => name,
        };
        flags.push(Flag {
            name,
            key: if self.is_in_file { full_key } else { "" },
            help,
            group,
            ..self.flag
        });
    }

    /// For [`settings!`].
    #[doc(hidden)]
    pub fn default_value<T: DeserializeOwned + Default>(self) -> T {
        let text = self.flag.default;
        if text.is_empty() || !self.default_fills_field {
            return T::default();
        }
        let value = self.flag.kind.parse(text).ok().flatten();
        let value = value.unwrap_or_else(|| text.parse().unwrap_or_else(|_| Value::from(text)));
        T::deserialize(value)
            .unwrap_or_else(|error| panic!("the default {text} does not fit its field: {error}"))
    }
}

#[doc(hidden)]
impl Table {
    /// For [`settings!`].
    pub fn declare(
        self,
        place: &Place,
        _group: &str,
        key: &str,
        _help: &str,
        flags: &mut Vec<Flag>,
    ) {
        if let Some(Subsection { declare, flags_have_prefix }) = self.0 {
            declare(&Place { prefix: format!("{}{key}.", place.prefix), flags_have_prefix }, flags);
        }
    }

    /// For [`settings!`].
    pub fn default_value<T: Default>(self) -> T {
        T::default()
    }
}
