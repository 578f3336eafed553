//! The two time zones in which an undo writes rows. `server_zone` chooses between them.

/// A time zone in which an undo writes rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteZone {
    /// The server's global time zone, which is the default for new sessions.
    Server,
    /// UTC, which all other statements use.
    Utc,
}

impl WriteZone {
    /// Both zones, in the order that leaves a session in UTC.
    pub const ALL: [Self; 2] = [Self::Server, Self::Utc];

    /// The statement that puts a session into this zone.
    pub fn statement(self) -> &'static str {
        match self {
            Self::Server => "SET time_zone = @@GLOBAL.time_zone",
            Self::Utc => "SET time_zone = '+00:00'",
        }
    }

    /// The SQL variable whose bit n is set if change n of a group is written in this zone.
    pub fn variable(self) -> &'static str {
        match self {
            Self::Server => "@undo_local",
            Self::Utc => "@undo_utc",
        }
    }
}
