//! The SHOW statements that are projections of a system table with renamed columns.

use super::lookup::Lookup;
use super::needs::RequiredMetadata;
use super::show_create::{create_database, create_table};
use super::system::{INFORMATION_SCHEMA, PERFORMANCE_SCHEMA};
use crate::error::{SqlError, SqlResult};
use crate::result::{Column, Relation, Type, collation, flag, tp};
use crate::tree::{Scope, Show, ShowFilter, ShowKind};

// Each column is `heading=COLUMN`, or only a heading that is the column's name.
const TABLE_STATUS: &str = "Name=TABLE_NAME, Engine, Version, Row_format, Rows=TABLE_ROWS, \
    Avg_row_length, Data_length, Max_data_length, Index_length, Data_free, Auto_increment, \
    Create_time, Update_time, Check_time, Collation=TABLE_COLLATION, Checksum, Create_options, \
    Comment=TABLE_COMMENT";
const COLUMNS: &str = "Field=COLUMN_NAME, Type=COLUMN_TYPE, Null=IS_NULLABLE, Key=COLUMN_KEY, \
    Default=COLUMN_DEFAULT, Extra";
const FULL_COLUMNS: &str = "Field=COLUMN_NAME, Type=COLUMN_TYPE, Collation=COLLATION_NAME, \
    Null=IS_NULLABLE, Key=COLUMN_KEY, Default=COLUMN_DEFAULT, Extra, Privileges, \
    Comment=COLUMN_COMMENT";
const INDEX: &str = "Table=TABLE_NAME, Non_unique, Key_name=INDEX_NAME, Seq_in_index, \
    Column_name, Collation, Cardinality, Sub_part, Packed, Null=NULLABLE, Index_type, Comment, \
    Index_comment, Visible=IS_VISIBLE, Expression";
const TRIGGERS: &str = "Trigger=TRIGGER_NAME, Event=EVENT_MANIPULATION, Table=EVENT_OBJECT_TABLE, \
    Statement=ACTION_STATEMENT, Timing=ACTION_TIMING, Created, sql_mode, Definer, \
    character_set_client, collation_connection, Database Collation";
const EVENTS: &str = "Db=EVENT_SCHEMA, Name=EVENT_NAME, Definer, Time zone, Type=EVENT_TYPE, \
    Execute at, Interval value, Interval field, Starts, Ends, Status, Originator, \
    character_set_client, collation_connection, Database Collation";
const ROUTINES: &str = "Db=ROUTINE_SCHEMA, Name=ROUTINE_NAME, Type=ROUTINE_TYPE, Definer, \
    Modified=LAST_ALTERED, Created, Security_type, Comment=ROUTINE_COMMENT, character_set_client, \
    collation_connection, Database Collation";
const CHARACTER_SETS: &str =
    "Charset=CHARACTER_SET_NAME, Description, Default collation=DEFAULT_COLLATE_NAME, Maxlen";
const COLLATIONS: &str = "Collation=COLLATION_NAME, Charset=CHARACTER_SET_NAME, Id, \
    Default=IS_DEFAULT, Compiled=IS_COMPILED, Sortlen, Pad_attribute";
const ENGINES: &str = "Engine, Support, Comment, Transactions, XA, Savepoints";
const PLUGINS: &str = "Name=PLUGIN_NAME, Status=PLUGIN_STATUS, Type=PLUGIN_TYPE, \
    Library=PLUGIN_LIBRARY, License=PLUGIN_LICENSE";
const VARIABLES: &str = "Variable_name, Value=VARIABLE_VALUE";

impl Lookup<'_> {
    /// Executes a SHOW statement for definitions or variables. The caller must still apply its
    /// WHERE, or its LIKE to the first column.
    pub fn show(&self, show: &Show) -> SqlResult<Relation> {
        let needs = RequiredMetadata::for_shown_rows(show, self.database);
        let from = |table, layout| self.project(INFORMATION_SCHEMA, table, layout, &needs);

        match &show.kind {
            ShowKind::Databases => {
                let mut list = from("SCHEMATA", "SCHEMA_NAME")?;
                list.rows.sort_by(|left, right| left[0].text().cmp(&right[0].text()));
                Ok(with_heading(show, list, "Database"))
            }
            ShowKind::Tables { database, full } => {
                let database = self.schema.database(&self.database_name(database)?)?;
                let layout = if *full { "TABLE_NAME, Table_type" } else { "TABLE_NAME" };
                Ok(with_heading(
                    show,
                    from("TABLES", layout)?,
                    &format!("Tables_in_{}", database.name),
                ))
            }
            ShowKind::TableStatus { database } => {
                self.schema.database(&self.database_name(database)?)?;
                from("TABLES", TABLE_STATUS)
            }
            ShowKind::Columns { table, full } => {
                self.entry(table)?;
                from("COLUMNS", if *full { FULL_COLUMNS } else { COLUMNS })
            }
            ShowKind::Index { table } => self.entry(table).and(from("STATISTICS", INDEX)),
            ShowKind::Triggers { database } => {
                self.database_name(database).and(from("TRIGGERS", TRIGGERS))
            }
            ShowKind::Events { database } => {
                self.database_name(database).and(from("EVENTS", EVENTS))
            }
            ShowKind::FunctionStatus | ShowKind::ProcedureStatus => from("ROUTINES", ROUTINES),
            ShowKind::CharacterSets => from("CHARACTER_SETS", CHARACTER_SETS),
            ShowKind::Collations => {
                let mut list = from("COLLATIONS", COLLATIONS)?;
                list.rows.sort_by_cached_key(|row| row[0].text().map(|name| name.to_uppercase()));
                Ok(list)
            }
            ShowKind::Engines => from("ENGINES", ENGINES),
            ShowKind::Plugins => from("PLUGINS", PLUGINS),
            ShowKind::Variables { scope } => {
                let is_global = *scope == Scope::Global;
                let table = if is_global { "global_variables" } else { "session_variables" };
                self.project(PERFORMANCE_SCHEMA, table, VARIABLES, &needs)
            }
            ShowKind::OpenTables { .. } => Ok(open_tables()),
            ShowKind::CreateTable { table } => create_table(self, self.entry(table)?),
            ShowKind::CreateView { table } => {
                let database = &self.entry(table)?.database;
                Err(SqlError::new(1347, format!("'{database}.{}' is not VIEW", table.name)))
            }
            ShowKind::CreateDatabase { database, if_not_exists } => {
                Ok(create_database(self, self.schema.database(database)?, *if_not_exists))
            }
            _ => Err(SqlError::unsupported("this SHOW")),
        }
    }

    /// The database that a SHOW names, or else the current one.
    fn database_name(&self, named: &Option<String>) -> SqlResult<String> {
        let name = named.as_deref().or(self.database);
        name.map(str::to_owned).ok_or_else(SqlError::no_database)
    }

    fn project(
        &self,
        database: &str,
        table: &str,
        layout: &str,
        needs: &RequiredMetadata,
    ) -> SqlResult<Relation> {
        let own = self.schema.entry(database, table)?;
        let all = own.columns();
        let columns = layout.split(", ").map(|item| {
            let (heading, name) = item.split_once('=').unwrap_or((item, item));
            let column =
                own.table.column(&name.replace(' ', "_")).expect("the layout fits its table");
            Column { name: heading.to_owned(), ..all[column.offset].clone() }
        });
        self.fill(own, columns.collect(), needs)
    }
}

/// Names the first column as MySQL does, with the pattern of LIKE.
fn with_heading(show: &Show, mut relation: Relation, heading: &str) -> Relation {
    relation.columns[0].name = match &show.filter {
        Some(ShowFilter::Like(pattern)) => format!("{heading} ({pattern})"),
        _ => heading.to_owned(),
    };
    relation
}

/// The MySQL port keeps no tables open.
fn open_tables() -> Relation {
    let name = Type::varchar(64, collation::UTF8MB3_GENERAL_CI).with(flag::NOT_NULL);
    let count = |digits| Type::new(tp::LONGLONG, digits).with(flag::NOT_NULL);
    let columns = vec![
        Column::new("Database", name),
        Column::new("Table", name),
        Column::new("In_use", count(2)),
        Column::new("Name_locked", count(5)),
    ];
    Relation { columns, rows: Vec::new() }
}
