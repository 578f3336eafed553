//! Classifies a DDL by its first words: what it does, and to which kind of object.

use crate::cursor::Cursor;
use crate::sql::{Token, tokens};

/// How many tokens after the verb are searched for the object. A view can have many modifiers:
/// `OR REPLACE ALGORITHM = … DEFINER = … SQL SECURITY …`.
const MAX_PREFIX_TOKENS: usize = 40;

/// The first word of a DDL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// `CREATE`.
    Create,
    /// `ALTER`.
    Alter,
    /// `DROP`.
    Drop,
    /// `TRUNCATE`.
    Truncate,
    /// `RENAME`.
    Rename,
    /// TiDB's `RECOVER`.
    Recover,
    /// TiDB's `FLASHBACK`.
    Flashback,
}

const VERBS: [(&str, Verb); 7] = [
    ("create", Verb::Create),
    ("alter", Verb::Alter),
    ("drop", Verb::Drop),
    ("truncate", Verb::Truncate),
    ("rename", Verb::Rename),
    ("recover", Verb::Recover),
    ("flashback", Verb::Flashback),
];

impl Verb {
    /// The verb with which a statement begins.
    pub fn of(sql: &str) -> Option<Self> {
        let first = [tokens(sql).next()?];
        Self::take(&mut Cursor::new(&first))
    }

    /// Takes a verb, if one comes next. `ALTER IGNORE` is `ALTER`: TiDB's grammar drops the word.
    pub fn take(cursor: &mut Cursor<'_>) -> Option<Self> {
        if cursor.take("alter ignore") {
            return Some(Verb::Alter);
        }
        VERBS.into_iter().find_map(|(keyword, verb)| cursor.take(keyword).then_some(verb))
    }
}

/// The kind of object that a DDL changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Object {
    /// `DATABASE` or `SCHEMA`.
    Database,
    /// `TABLE` or `TABLES`.
    Table,
    /// `VIEW`.
    View,
    /// `SEQUENCE`.
    Sequence,
    /// `INDEX`.
    Index,
}

const OBJECTS: [(&str, Object); 7] = [
    ("database", Object::Database),
    ("schema", Object::Database),
    ("table", Object::Table),
    ("tables", Object::Table),
    ("view", Object::View),
    ("sequence", Object::Sequence),
    ("index", Object::Index),
];

impl Object {
    /// Takes the keyword of an object, if one comes next.
    pub fn take(cursor: &mut Cursor<'_>) -> Option<Self> {
        OBJECTS.into_iter().find_map(|(keyword, object)| cursor.take(keyword).then_some(object))
    }

    /// Like [`Self::take`], but first skips modifiers such as `UNIQUE` and `OR REPLACE`.
    pub(crate) fn take_after_modifiers(cursor: &mut Cursor<'_>) -> Option<Self> {
        for _ in 0..MAX_PREFIX_TOKENS {
            if let Some(object) = Self::take(cursor) {
                return Some(object);
            }
            // Statements on a PLACEMENT POLICY, USER, ROLE, BINDING or RESOURCE GROUP change no
            // table.
            if cursor.take_any(&["placement", "user", "role", "binding", "resource"]) {
                return None;
            }
            // The value in `DEFINER = tables` is not a keyword.
            cursor.take("=");
            cursor.take_token()?;
        }
        None
    }
}

/// The kind of a DDL on a database, table, view, sequence or index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DdlKind {
    pub(crate) verb: Verb,
    pub(crate) object: Object,
    /// Whether modifiers such as `TEMPORARY` appear between the verb and the object.
    has_modifiers: bool,
}

impl DdlKind {
    /// The kind of a DDL without modifiers: `DROP TABLE`, but not `DROP TEMPORARY TABLE`.
    pub fn plain(verb: Verb, object: Object) -> Self {
        DdlKind { verb, object, has_modifiers: false }
    }

    /// Classifies a statement. Returns `None` if it is not a DDL, or changes another kind of
    /// object.
    pub fn of(sql: &str) -> Option<Self> {
        let head: Vec<Token<'_>> = tokens(sql).take(1 + MAX_PREFIX_TOKENS).collect();
        Self::take(&mut Cursor::new(&head))
    }

    /// Takes the first words of a statement, through the keyword of its object.
    pub(crate) fn take(cursor: &mut Cursor<'_>) -> Option<Self> {
        let verb = Verb::take(cursor)?;
        let after_verb = cursor.position();
        let object = match verb {
            Verb::Create | Verb::Alter | Verb::Drop => Object::take_after_modifiers(cursor)?,
            Verb::Rename | Verb::Recover | Verb::Flashback => Object::take(cursor)?,
            Verb::Truncate => {
                cursor.take("table");
                Object::Table
            }
        };
        let has_modifiers = cursor.position() > after_verb + 1;
        Some(DdlKind { verb, object, has_modifiers })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ddl_is_classified_by_its_first_words() {
        let plain = |verb, object| Some(DdlKind::plain(verb, object));
        let modified = |verb, object| Some(DdlKind { verb, object, has_modifiers: true });
        for (sql, expected) in [
            ("/* create */ drop SCHEMA d", plain(Verb::Drop, Object::Database)),
            ("ALTER SEQUENCE s RESTART", plain(Verb::Alter, Object::Sequence)),
            ("TRUNCATE view", plain(Verb::Truncate, Object::Table)),
            ("RENAME TABLE a TO b", plain(Verb::Rename, Object::Table)),
            ("RENAME TABLES a TO b", plain(Verb::Rename, Object::Table)),
            ("DROP TABLES view, b", plain(Verb::Drop, Object::Table)),
            ("ALTER IGNORE TABLE t DROP c", plain(Verb::Alter, Object::Table)),
            ("CREATE DEFINER = tables@h VIEW v", modified(Verb::Create, Object::View)),
            ("RENAME USER a TO b", None),
            ("RECOVER TABLE t", plain(Verb::Recover, Object::Table)),
            ("CREATE UNIQUE INDEX i ON t (a)", modified(Verb::Create, Object::Index)),
            ("CREATE DEFINER = `table`@`%` VIEW v", modified(Verb::Create, Object::View)),
            ("CREATE PLACEMENT POLICY view", None),
            ("FLASHBACK CLUSTER TO TSO 1", None),
            ("SHOW CREATE TABLE t", None),
            ("DROP", None),
            ("", None),
        ] {
            assert_eq!(DdlKind::of(sql), expected, "{sql}");
        }
    }

    #[test]
    fn a_verb_needs_no_known_object() {
        assert_eq!(Verb::of("/*!50001 create */ USER u"), Some(Verb::Create));
        assert_eq!(Verb::of("`create`"), None);
    }
}
