//! The public items of `binlog_catalog`, with their variants, fields, and methods without type parameters.

fn main() {
    use binlog_catalog::CapturedTables as _;
    let _ = binlog_catalog::CapturedTables::to_bytes;
    let _ = binlog_catalog::CapturedTables::from_bytes;
    let _ = binlog_catalog::CapturedTables::FEATURE;
    let _ = binlog_catalog::CapturedTables::CHECKED;
    let _ = binlog_catalog::CapturedTables::is_everything;
    let _ = binlog_catalog::CapturedTables::switch_to;
    let _ = binlog_catalog::CapturedTables::describe;
    let _ = binlog_catalog::CapturedTables::check;
    use binlog_catalog::ChangeKind as _;
    use binlog_catalog::ChangeKind::{Delete as _, Insert as _, Update as _};
    use binlog_catalog::Chunk as _;
    let _ = |v: &binlog_catalog::Chunk| {
        let _ = (&v.before, &v.through);
    };
    let _ = binlog_catalog::Chunk::WHOLE;
    use binlog_catalog::Column as _;
    let _ = |v: &binlog_catalog::Column| {
        let _ = (
            &v.id,
            &v.name,
            &v.offset,
            &v.ty,
            &v.public,
            &v.hidden,
            &v.generated_expr,
            &v.generated_stored,
            &v.default,
            &v.default_is_expr,
            &v.origin_default,
            &v.comment,
        );
    };
    let _ = binlog_catalog::Column::time_default;
    let _ = binlog_catalog::Column::is_generated;
    let _ = binlog_catalog::Column::updates_itself;
    let _ = binlog_catalog::Column::is_visible;
    let _ = binlog_catalog::Column::is_writable;
    let _ = binlog_catalog::Column::origin_value;
    let _ = binlog_catalog::Column::value_of;
    let _ = binlog_catalog::Column::zero;
    let _ = binlog_catalog::Column::is_compatible_with;
    let _ = binlog_catalog::Column::cast;
    use binlog_catalog::ColumnType as _;
    let _ = |v: &binlog_catalog::ColumnType| {
        let _ = (&v.tp, &v.flag, &v.flen, &v.decimal, &v.charset, &v.collate, &v.elems, &v.array);
    };
    let _ = binlog_catalog::ColumnType::int;
    let _ = binlog_catalog::ColumnType::bigint;
    let _ = binlog_catalog::ColumnType::double;
    let _ = binlog_catalog::ColumnType::decimal;
    let _ = binlog_catalog::ColumnType::datetime;
    let _ = binlog_catalog::ColumnType::timestamp;
    let _ = binlog_catalog::ColumnType::date;
    let _ = binlog_catalog::ColumnType::json;
    let _ = binlog_catalog::ColumnType::varchar;
    let _ = binlog_catalog::ColumnType::char;
    let _ = binlog_catalog::ColumnType::text;
    let _ = binlog_catalog::ColumnType::varbinary;
    let _ = binlog_catalog::ColumnType::blob;
    let _ = binlog_catalog::ColumnType::unsigned;
    let _ = binlog_catalog::ColumnType::not_null;
    let _ = binlog_catalog::ColumnType::name;
    let _ = binlog_catalog::ColumnType::is_unsigned;
    let _ = binlog_catalog::ColumnType::is_not_null;
    let _ = binlog_catalog::ColumnType::fsp;
    let _ = binlog_catalog::ColumnType::is_string;
    let _ = binlog_catalog::ColumnType::is_bytes;
    let _ = binlog_catalog::ColumnType::is_text;
    let _ = binlog_catalog::ColumnType::is_integer;
    use binlog_catalog::ConvertedRow as _;
    let _ = |v: &binlog_catalog::ConvertedRow| {
        let _ = (&v.mutation, &v.split);
    };
    use binlog_catalog::Database as _;
    let _ = |v: &binlog_catalog::Database| {
        let _ = (&v.id, &v.name, &v.charset, &v.collate, &v.version);
    };
    use binlog_catalog::Ddl as _;
    let _ = |v: &binlog_catalog::Ddl| {
        let _ = (
            &v.start_ts,
            &v.commit_ts,
            &v.job_id,
            &v.job_type,
            &v.schema,
            &v.schema_version,
            &v.query,
            &v.user_query,
            &v.zone,
            &v.changes,
            &v.early_index_drop,
        );
    };
    use binlog_catalog::Error as _;
    use binlog_catalog::Error::{
        Codec as _, Column as _, Conflict as _, Json as _, Record as _, Row as _, Schema as _,
        SpoolFailed as _, Undecodable as _, UnknownDdl as _, UnknownTable as _, UnreadableJob as _,
    };
    use binlog_catalog::Event as _;
    use binlog_catalog::Event::{Ddl as _, Transaction as _};
    let _ = binlog_catalog::Event::commit_ts;
    use binlog_catalog::FilterLists as _;
    let _ = |v: &binlog_catalog::FilterLists| {
        let _ = (&v.do_dbs, &v.do_tables, &v.ignore_dbs, &v.ignore_tables);
    };
    use binlog_catalog::Index as _;
    let _ = |v: &binlog_catalog::Index| {
        let _ = (
            &v.id,
            &v.name,
            &v.columns,
            &v.unique,
            &v.primary,
            &v.public,
            &v.invisible,
            &v.comment,
        );
    };
    use binlog_catalog::IndexColumn as _;
    let _ = |v: &binlog_catalog::IndexColumn| {
        let _ = (&v.name, &v.offset, &v.prefix);
    };
    use binlog_catalog::Interpreted as _;
    use binlog_catalog::Interpreted::{
        EarlyIndexDrop as _, Event as _, NeedJob as _, NeedVersion as _, Skipped as _,
    };
    use binlog_catalog::InterpretedLarge as _;
    use binlog_catalog::InterpretedLarge::{
        EarlyIndexDrop as _, NeedVersion as _, NoRows as _, Rows as _,
    };
    use binlog_catalog::Interpreter as _;
    let _ = binlog_catalog::Interpreter::move_ddls_early;
    let _ = binlog_catalog::Interpreter::set_next_stop;
    let _ = binlog_catalog::Interpreter::is_inside_ddl;
    let _ = binlog_catalog::Interpreter::begin_large;
    let _ = binlog_catalog::Interpreter::next_chunk;
    let _ = binlog_catalog::Interpreter::tables_of;
    let _ = binlog_catalog::Interpreter::take_remarks;
    let _ = binlog_catalog::Interpreter::selects;
    let _ = binlog_catalog::Interpreter::set_omitted;
    let _ = binlog_catalog::Interpreter::add_table;
    let _ = binlog_catalog::Interpreter::new;
    let _ = binlog_catalog::Interpreter::set_unknown_ddl;
    let _ = binlog_catalog::Interpreter::set_virtual_values;
    let _ = binlog_catalog::Interpreter::add_schema_objects;
    let _ = binlog_catalog::Interpreter::interpret;
    let _ = binlog_catalog::Interpreter::schema_version;
    let _ = binlog_catalog::Interpreter::tables;
    let _ = binlog_catalog::Interpreter::history;
    let _ = binlog_catalog::Interpreter::skipped_rows;
    use binlog_catalog::JsonBinary as _;
    let _ = |v: &binlog_catalog::JsonBinary| {
        let _ = (&v.type_code, &v.body);
    };
    let _ = binlog_catalog::JsonBinary::decode;
    let _ = binlog_catalog::JsonBinary::text;
    let _ = binlog_catalog::JsonBinary::typed_text;
    let _ = binlog_catalog::JsonBinary::as_double;
    let _ = binlog_catalog::JsonBinary::validate;
    let _ = binlog_catalog::JsonBinary::to_mysql;
    use binlog_catalog::LargeTransaction as _;
    let _ = binlog_catalog::LargeTransaction::table_ids;
    use binlog_catalog::NamePattern as _;
    let _ = binlog_catalog::NamePattern::new;
    let _ = binlog_catalog::NamePattern::matches;
    use binlog_catalog::Omitted as _;
    let _ = binlog_catalog::Omitted::new;
    use binlog_catalog::PayloadReader as _;
    use binlog_catalog::Projection as _;
    let _ = binlog_catalog::Projection::new;
    let _ = binlog_catalog::Projection::in_zone;
    let _ = binlog_catalog::Projection::converts_timestamps;
    let _ = binlog_catalog::Projection::source;
    let _ = binlog_catalog::Projection::is_identity;
    let _ = binlog_catalog::Projection::dropped;
    let _ = binlog_catalog::Projection::added;
    let _ = binlog_catalog::Projection::row;
    use binlog_catalog::Remarks as _;
    let _ = |v: &binlog_catalog::Remarks| {
        let _ = (&v.doubts, &v.sequences);
    };
    let _ = binlog_catalog::Remarks::append;
    let _ = binlog_catalog::Remarks::truncate;
    use binlog_catalog::Row as _;
    use binlog_catalog::RowChange as _;
    let _ = |v: &binlog_catalog::RowChange| {
        let _ = (&v.table, &v.kind);
    };
    use binlog_catalog::RowConverter as _;
    let _ = binlog_catalog::RowConverter::new;
    let _ = binlog_catalog::RowConverter::convert;
    let _ = binlog_catalog::RowConverter::integer;
    use binlog_catalog::SYSTEM_SCHEMAS as _;
    use binlog_catalog::SchemaChange as _;
    use binlog_catalog::SchemaChange::{
        AlterDatabase as _, AlterTable as _, CreateDatabase as _, CreateTable as _,
        DropDatabase as _, DropPartitions as _, DropTable as _, ExchangePartition as _,
        RecoverTable as _, RenameTable as _, TruncateTable as _,
    };
    let _ = binlog_catalog::SchemaChange::tables;
    use binlog_catalog::SchemaHistory as _;
    let _ = binlog_catalog::SchemaHistory::insert;
    let _ = binlog_catalog::SchemaHistory::complete_to;
    let _ = binlog_catalog::SchemaHistory::complete_version;
    let _ = binlog_catalog::SchemaHistory::table_at;
    let _ = binlog_catalog::SchemaHistory::identity_changes;
    let _ = binlog_catalog::SchemaHistory::job;
    let _ = binlog_catalog::SchemaHistory::recovered_tables;
    let _ = binlog_catalog::SchemaHistory::names;
    let _ = binlog_catalog::SchemaHistory::size;
    use binlog_catalog::SequenceValue as _;
    let _ = |v: &binlog_catalog::SequenceValue| {
        let _ = (&v.sequence, &v.value, &v.commit_ts);
    };
    use binlog_catalog::SkipReason as _;
    use binlog_catalog::SkipReason::{Fake as _, NoEffect as _};
    use binlog_catalog::Start as _;
    use binlog_catalog::Start::{At as _, Version as _};
    use binlog_catalog::Table as _;
    let _ = |v: &binlog_catalog::Table| {
        let _ = (
            &v.id,
            &v.name,
            &v.version,
            &v.kind,
            &v.columns,
            &v.indexes,
            &v.pk_is_handle,
            &v.is_common_handle,
            &v.charset,
            &v.collate,
            &v.comment,
            &v.auto_increment,
            &v.partitioned,
            &v.foreign_keys,
            &v.checks,
            &v.temporary,
            &v.json,
        );
    };
    let _ = binlog_catalog::Table::row_key;
    let _ = binlog_catalog::Table::key_columns;
    let _ = binlog_catalog::Table::primary_key;
    let _ = binlog_catalog::Table::column;
    use binlog_catalog::TableBuilder as _;
    let _ = binlog_catalog::TableBuilder::primary_key;
    let _ = binlog_catalog::TableBuilder::unique;
    let _ = binlog_catalog::TableBuilder::index;
    let _ = binlog_catalog::TableBuilder::build;
    use binlog_catalog::TableFilter as _;
    let _ = binlog_catalog::TableFilter::new;
    let _ = binlog_catalog::TableFilter::lists;
    let _ = binlog_catalog::TableFilter::user_tables;
    let _ = binlog_catalog::TableFilter::ignoring;
    let _ = binlog_catalog::TableFilter::needs_database;
    let _ = binlog_catalog::TableFilter::allows;
    use binlog_catalog::TableKind as _;
    use binlog_catalog::TableKind::{Sequence as _, Table as _, View as _};
    use binlog_catalog::TableList as _;
    let _ = binlog_catalog::TableList::parse;
    let _ = binlog_catalog::TableList::filter;
    use binlog_catalog::TableRef as _;
    let _ = |v: &binlog_catalog::TableRef| {
        let _ = (&v.schema, &v.table);
    };
    use binlog_catalog::TimeDefault as _;
    use binlog_catalog::TimeDefault::{Date as _, Timestamp as _};
    use binlog_catalog::TimeKind as _;
    use binlog_catalog::TimeKind::{Date as _, DateTime as _, Timestamp as _};
    use binlog_catalog::Transaction as _;
    let _ = |v: &binlog_catalog::Transaction| {
        let _ = (&v.start_ts, &v.commit_ts, &v.schema_version, &v.chunk, &v.changes);
    };
    use binlog_catalog::UnknownDdlPolicy as _;
    use binlog_catalog::UnknownDdlPolicy::{Skip as _, Stop as _, Store as _};
    use binlog_catalog::Value as _;
    use binlog_catalog::Value::{
        Bit as _, Bytes as _, Decimal as _, Double as _, Duration as _, Enum as _, Float as _,
        Int as _, Json as _, Null as _, Set as _, Text as _, Time as _, UInt as _, Year as _,
    };
    let _ = binlog_catalog::Value::to_text;
    let _ = binlog_catalog::Value::from_text;
    use binlog_catalog::codec::CodecError as _;
    use binlog_catalog::codec::CodecError::{Flag as _, Invalid as _, Truncated as _};
    use binlog_catalog::codec::Datum as _;
    use binlog_catalog::codec::Datum::{
        Bytes as _, Decimal as _, Duration as _, Float as _, Int as _, Json as _, Null as _,
        UInt as _, Vector as _,
    };
    use binlog_catalog::comment_tidb_clauses as _;
    use binlog_catalog::doubt_about as _;
    use binlog_catalog::object_key as _;
    use binlog_catalog::precedes_start as _;
    use binlog_catalog::same_object as _;
    use binlog_catalog::wildcard_pattern as _;
    let _ = binlog_catalog::codec::Datum::decode;
    let _ = binlog_catalog::codec::Datum::skip;
    use binlog_catalog::codec::Duration as _;
    let _ = |v: &binlog_catalog::codec::Duration| {
        let _ = (&v.nanos,);
    };
    let _ = binlog_catalog::codec::Duration::pack;
    let _ = binlog_catalog::codec::Duration::text;
    let _ = binlog_catalog::codec::Duration::rounded;
    let _ = binlog_catalog::codec::Duration::parse;
    use binlog_catalog::codec::JsonBinary as _;
    let _ = |v: &binlog_catalog::codec::JsonBinary| {
        let _ = (&v.type_code, &v.body);
    };
    let _ = binlog_catalog::codec::JsonBinary::decode;
    let _ = binlog_catalog::codec::JsonBinary::text;
    let _ = binlog_catalog::codec::JsonBinary::typed_text;
    let _ = binlog_catalog::codec::JsonBinary::as_double;
    let _ = binlog_catalog::codec::JsonBinary::validate;
    let _ = binlog_catalog::codec::JsonBinary::to_mysql;
    use binlog_catalog::codec::JsonScalar as _;
    let _ = |v: &binlog_catalog::codec::JsonScalar| {
        let _ = (&v.path, &v.ty, &v.text, &v.bytes);
    };
    use binlog_catalog::codec::PackedTime as _;
    let _ = |v: &binlog_catalog::codec::PackedTime| {
        let _ = (&v.year, &v.month, &v.day, &v.hour, &v.minute, &v.second, &v.micros);
    };
    let _ = binlog_catalog::codec::PackedTime::unpack;
    let _ = binlog_catalog::codec::PackedTime::pack;
    let _ = binlog_catalog::codec::PackedTime::parse;
    let _ = binlog_catalog::codec::PackedTime::seconds;
    let _ = binlog_catalog::codec::PackedTime::of_seconds;
    let _ = binlog_catalog::codec::PackedTime::rounded;
    let _ = binlog_catalog::codec::PackedTime::text;
    use binlog_catalog::codec::Reader as _;
    let _ = binlog_catalog::codec::Reader::new;
    let _ = binlog_catalog::codec::Reader::position;
    let _ = binlog_catalog::codec::Reader::is_empty;
    let _ = binlog_catalog::codec::Reader::rest;
    let _ = binlog_catalog::codec::Reader::peek;
    let _ = binlog_catalog::codec::Reader::byte;
    let _ = binlog_catalog::codec::Reader::slice;
    let _ = binlog_catalog::codec::Reader::take;
    let _ = binlog_catalog::codec::Reader::uvarint;
    let _ = binlog_catalog::codec::Reader::varint;
    use binlog_catalog::codec::ScalarType as _;
    use binlog_catalog::codec::ScalarType::{
        Date as _, DateTime as _, Integer as _, Opaque as _, Time as _, Unsigned as _,
        WholeDouble as _,
    };
    use binlog_catalog::codec::TimeKind as _;
    use binlog_catalog::codec::TimeKind::{Date as _, DateTime as _, Timestamp as _};
    use binlog_catalog::codec::decode_bytes_key as _;
    use binlog_catalog::codec::decode_decimal as _;
    use binlog_catalog::codec::encode_bytes_key as _;
    use binlog_catalog::codec::encode_decimal as _;
    use binlog_catalog::codec::float_text as _;
    use binlog_catalog::codec::json_number_text as _;
    use binlog_catalog::codec::put_uvarint as _;
    use binlog_catalog::codec::put_varint as _;
    use binlog_catalog::encode::Mutation as _;
    use binlog_catalog::encode::Mutation::{Delete as _, Insert as _, Update as _};
    use binlog_catalog::encode::delete_row as _;
    use binlog_catalog::encode::insert_row as _;
    use binlog_catalog::encode::prewrite_value as _;
    use binlog_catalog::encode::update_row as _;
    use binlog_catalog::flag::AUTO_INCREMENT as _;
    use binlog_catalog::flag::BINARY as _;
    use binlog_catalog::flag::BLOB as _;
    use binlog_catalog::flag::NOT_NULL as _;
    use binlog_catalog::flag::ON_UPDATE_NOW as _;
    use binlog_catalog::flag::PRI_KEY as _;
    use binlog_catalog::flag::UNSIGNED as _;
    use binlog_catalog::flag::ZEROFILL as _;
    use binlog_catalog::meta::JOB_TABLE_ID as _;
    use binlog_catalog::meta::Job as _;
    let _ = |v: &binlog_catalog::meta::Job| {
        let _ = (
            &v.id,
            &v.job_type,
            &v.schema_id,
            &v.table_id,
            &v.schema_name,
            &v.query,
            &v.version,
            &v.done,
            &v.effective,
            &v.zone,
        );
    };
    let _ = binlog_catalog::meta::Job::ran_after;
    let _ = binlog_catalog::meta::Job::parse;
    let _ = binlog_catalog::meta::Job::is_internal;
    use binlog_catalog::meta::JobSpec as _;
    let _ = |v: &binlog_catalog::meta::JobSpec| {
        let _ = (
            &v.id,
            &v.job_type,
            &v.schema_id,
            &v.schema_name,
            &v.table_id,
            &v.query,
            &v.schema_version,
            &v.start_ts,
            &v.finished_ts,
            &v.database,
            &v.table,
        );
    };
    use binlog_catalog::meta::JobStep as _;
    let _ = |v: &binlog_catalog::meta::JobStep| {
        let _ = (&v.id, &v.table_id, &v.schema_state, &v.query, &v.local_mode, &v.json);
    };
    let _ = binlog_catalog::meta::JobStep::was_in_effect_at;
    let _ = binlog_catalog::meta::JobStep::last_version;
    let _ = binlog_catalog::meta::JobStep::last_table;
    let _ = binlog_catalog::meta::JobStep::mark_in_effect;
    let _ = binlog_catalog::meta::JobStep::parse;
    let _ = binlog_catalog::meta::JobStep::of_row;
    let _ = binlog_catalog::meta::JobStep::is_done;
    let _ = binlog_catalog::meta::JobStep::has_ended;
    let _ = binlog_catalog::meta::JobStep::has_truncated_partitions;
    let _ = binlog_catalog::meta::JobStep::is_cleaning_up;
    let _ = binlog_catalog::meta::JobStep::hides_data_of;
    let _ = binlog_catalog::meta::JobStep::may_have_changed;
    let _ = binlog_catalog::meta::JobStep::start_ts;
    let _ = binlog_catalog::meta::JobStep::completed;
    use binlog_catalog::meta::MAX_GLOBAL_ID as _;
    use binlog_catalog::meta::MetaKey as _;
    use binlog_catalog::meta::MetaKey::{Database as _, Diff as _, FinishedJob as _, Table as _};
    let _ = binlog_catalog::meta::MetaKey::parse;
    use binlog_catalog::meta::Notice as _;
    let _ = |v: &binlog_catalog::meta::Notice| {
        let _ = (&v.imported_tables, &v.unknown_tables, &v.sequences);
    };
    let _ = binlog_catalog::meta::Notice::is_empty;
    let _ = binlog_catalog::meta::Notice::into_payload;
    use binlog_catalog::meta::SchemaDiff as _;
    let _ = |v: &binlog_catalog::meta::SchemaDiff| {
        let _ = (
            &v.version,
            &v.action,
            &v.schema_id,
            &v.table_id,
            &v.old_table_id,
            &v.old_schema_id,
            &v.affected,
        );
    };
    use binlog_catalog::meta::database_json as _;
    use binlog_catalog::meta::database_key as _;
    use binlog_catalog::meta::database_object as _;
    use binlog_catalog::meta::databases_range as _;
    use binlog_catalog::meta::diff_key as _;
    use binlog_catalog::meta::enforced_indexes_object as _;
    use binlog_catalog::meta::has_no_running_ddl as _;
    use binlog_catalog::meta::is_being_imported as _;
    use binlog_catalog::meta::job_history_range as _;
    use binlog_catalog::meta::job_json as _;
    use binlog_catalog::meta::job_key as _;
    use binlog_catalog::meta::job_of_key as _;
    use binlog_catalog::meta::job_type::ADD_CHECK as _;
    use binlog_catalog::meta::job_type::ADD_COLUMN as _;
    use binlog_catalog::meta::job_type::ADD_COLUMNAR_INDEX as _;
    use binlog_catalog::meta::job_type::ADD_COLUMNS as _;
    use binlog_catalog::meta::job_type::ADD_FOREIGN_KEY as _;
    use binlog_catalog::meta::job_type::ADD_INDEX as _;
    use binlog_catalog::meta::job_type::ADD_PRIMARY_KEY as _;
    use binlog_catalog::meta::job_type::ADD_TABLE_PARTITION as _;
    use binlog_catalog::meta::job_type::ALTER_CACHE_TABLE as _;
    use binlog_catalog::meta::job_type::ALTER_CHECK as _;
    use binlog_catalog::meta::job_type::ALTER_INDEX_VISIBILITY as _;
    use binlog_catalog::meta::job_type::ALTER_NO_CACHE_TABLE as _;
    use binlog_catalog::meta::job_type::ALTER_PLACEMENT_POLICY as _;
    use binlog_catalog::meta::job_type::ALTER_RESOURCE_GROUP as _;
    use binlog_catalog::meta::job_type::ALTER_SEQUENCE as _;
    use binlog_catalog::meta::job_type::ALTER_TABLE_AFFINITY as _;
    use binlog_catalog::meta::job_type::ALTER_TABLE_ALTER_PARTITION as _;
    use binlog_catalog::meta::job_type::ALTER_TABLE_ATTRIBUTES as _;
    use binlog_catalog::meta::job_type::ALTER_TABLE_MODE as _;
    use binlog_catalog::meta::job_type::ALTER_TABLE_PARTITION_ATTRIBUTES as _;
    use binlog_catalog::meta::job_type::ALTER_TABLE_PARTITION_PLACEMENT as _;
    use binlog_catalog::meta::job_type::ALTER_TABLE_PARTITIONING as _;
    use binlog_catalog::meta::job_type::ALTER_TABLE_PLACEMENT as _;
    use binlog_catalog::meta::job_type::ALTER_TABLE_STATS_OPTIONS as _;
    use binlog_catalog::meta::job_type::ALTER_TTL_INFO as _;
    use binlog_catalog::meta::job_type::ALTER_TTL_REMOVE as _;
    use binlog_catalog::meta::job_type::CREATE_PLACEMENT_POLICY as _;
    use binlog_catalog::meta::job_type::CREATE_RESOURCE_GROUP as _;
    use binlog_catalog::meta::job_type::CREATE_SCHEMA as _;
    use binlog_catalog::meta::job_type::CREATE_SEQUENCE as _;
    use binlog_catalog::meta::job_type::CREATE_TABLE as _;
    use binlog_catalog::meta::job_type::CREATE_TABLES as _;
    use binlog_catalog::meta::job_type::CREATE_VIEW as _;
    use binlog_catalog::meta::job_type::DROP_CHECK as _;
    use binlog_catalog::meta::job_type::DROP_COLUMN as _;
    use binlog_catalog::meta::job_type::DROP_COLUMNS as _;
    use binlog_catalog::meta::job_type::DROP_FOREIGN_KEY as _;
    use binlog_catalog::meta::job_type::DROP_INDEX as _;
    use binlog_catalog::meta::job_type::DROP_INDEXES as _;
    use binlog_catalog::meta::job_type::DROP_PLACEMENT_POLICY as _;
    use binlog_catalog::meta::job_type::DROP_PRIMARY_KEY as _;
    use binlog_catalog::meta::job_type::DROP_RESOURCE_GROUP as _;
    use binlog_catalog::meta::job_type::DROP_SCHEMA as _;
    use binlog_catalog::meta::job_type::DROP_SEQUENCE as _;
    use binlog_catalog::meta::job_type::DROP_TABLE as _;
    use binlog_catalog::meta::job_type::DROP_TABLE_PARTITION as _;
    use binlog_catalog::meta::job_type::DROP_VIEW as _;
    use binlog_catalog::meta::job_type::EXCHANGE_TABLE_PARTITION as _;
    use binlog_catalog::meta::job_type::FLASHBACK_CLUSTER as _;
    use binlog_catalog::meta::job_type::LOCK_TABLE as _;
    use binlog_catalog::meta::job_type::MODIFY_AUTO_ID_CACHE as _;
    use binlog_catalog::meta::job_type::MODIFY_COLUMN as _;
    use binlog_catalog::meta::job_type::MODIFY_ENGINE_ATTRIBUTE as _;
    use binlog_catalog::meta::job_type::MODIFY_SCHEMA_CHARSET as _;
    use binlog_catalog::meta::job_type::MODIFY_SCHEMA_DEFAULT_PLACEMENT as _;
    use binlog_catalog::meta::job_type::MODIFY_SCHEMA_READ_ONLY as _;
    use binlog_catalog::meta::job_type::MODIFY_TABLE_CHARSET as _;
    use binlog_catalog::meta::job_type::MODIFY_TABLE_COMMENT as _;
    use binlog_catalog::meta::job_type::MULTI_SCHEMA_CHANGE as _;
    use binlog_catalog::meta::job_type::REBASE_AUTO_ID as _;
    use binlog_catalog::meta::job_type::REBASE_AUTO_RANDOM_BASE as _;
    use binlog_catalog::meta::job_type::RECOVER_SCHEMA as _;
    use binlog_catalog::meta::job_type::RECOVER_TABLE as _;
    use binlog_catalog::meta::job_type::REFRESH_META as _;
    use binlog_catalog::meta::job_type::REMOVE_PARTITIONING as _;
    use binlog_catalog::meta::job_type::RENAME_INDEX as _;
    use binlog_catalog::meta::job_type::RENAME_TABLE as _;
    use binlog_catalog::meta::job_type::RENAME_TABLES as _;
    use binlog_catalog::meta::job_type::REORGANIZE_PARTITION as _;
    use binlog_catalog::meta::job_type::REPAIR_TABLE as _;
    use binlog_catalog::meta::job_type::SET_DEFAULT_VALUE as _;
    use binlog_catalog::meta::job_type::SET_TIFLASH_REPLICA as _;
    use binlog_catalog::meta::job_type::SHARD_ROW_ID as _;
    use binlog_catalog::meta::job_type::TRUNCATE_TABLE as _;
    use binlog_catalog::meta::job_type::TRUNCATE_TABLE_PARTITION as _;
    use binlog_catalog::meta::job_type::UNLOCK_TABLE as _;
    use binlog_catalog::meta::job_type::UPDATE_TIFLASH_REPLICA as _;
    use binlog_catalog::meta::job_type::creates as _;
    use binlog_catalog::meta::job_type::is_known as _;
    use binlog_catalog::meta::may_be_in_effect as _;
    use binlog_catalog::meta::may_drop_unique_index as _;
    use binlog_catalog::meta::objects_of_job as _;
    use binlog_catalog::meta::parse_database as _;
    use binlog_catalog::meta::parse_diff as _;
    use binlog_catalog::meta::parse_table as _;
    use binlog_catalog::meta::partial_unique_indexes as _;
    use binlog_catalog::meta::partition_ids as _;
    use binlog_catalog::meta::reorganised_partition_ids as _;
    use binlog_catalog::meta::running_jobs_range as _;
    use binlog_catalog::meta::schema_version_key as _;
    use binlog_catalog::meta::sequence_of_key as _;
    use binlog_catalog::meta::table_json as _;
    use binlog_catalog::meta::table_key as _;
    use binlog_catalog::meta::table_object as _;
    use binlog_catalog::meta::tables_range as _;
    use binlog_catalog::meta::unreadable_job as _;
    use binlog_catalog::meta::with_finished_ts as _;
    use binlog_catalog::packed::MAX_CACHED_TABLES as _;
    use binlog_catalog::packed::PackedTable as _;
    let _ = |v: &binlog_catalog::packed::PackedTable| {
        let _ = (&v.id, &v.name, &v.version, &v.kind, &v.partitioned);
    };
    let _ = binlog_catalog::packed::PackedTable::parse;
    let _ = binlog_catalog::packed::PackedTable::unpack;
    use binlog_catalog::packed::limit_cache as _;
    use binlog_catalog::packed::pack as _;
    use binlog_catalog::packed::unpack as _;
    use binlog_catalog::packed::unpack_json as _;
    use binlog_catalog::sql::Token as _;
    let _ = |v: &binlog_catalog::sql::Token| {
        let _ = (&v.kind, &v.text, &v.start);
    };
    let _ = binlog_catalog::sql::Token::end;
    let _ = binlog_catalog::sql::Token::is_word;
    let _ = binlog_catalog::sql::Token::is_symbol;
    let _ = binlog_catalog::sql::Token::name;
    use binlog_catalog::sql::TokenKind as _;
    use binlog_catalog::sql::TokenKind::{QuotedName as _, Symbol as _, Text as _, Word as _};
    use binlog_catalog::sql::backtick as _;
    use binlog_catalog::sql::statement_for_message as _;
    use binlog_catalog::sql::tokens as _;
    use binlog_catalog::tp::BIT as _;
    use binlog_catalog::tp::BLOB as _;
    use binlog_catalog::tp::DATE as _;
    use binlog_catalog::tp::DATETIME as _;
    use binlog_catalog::tp::DOUBLE as _;
    use binlog_catalog::tp::DURATION as _;
    use binlog_catalog::tp::ENUM as _;
    use binlog_catalog::tp::FLOAT as _;
    use binlog_catalog::tp::GEOMETRY as _;
    use binlog_catalog::tp::INT24 as _;
    use binlog_catalog::tp::JSON as _;
    use binlog_catalog::tp::LONG as _;
    use binlog_catalog::tp::LONG_BLOB as _;
    use binlog_catalog::tp::LONGLONG as _;
    use binlog_catalog::tp::MEDIUM_BLOB as _;
    use binlog_catalog::tp::NEW_DATE as _;
    use binlog_catalog::tp::NEW_DECIMAL as _;
    use binlog_catalog::tp::NULL as _;
    use binlog_catalog::tp::SET as _;
    use binlog_catalog::tp::SHORT as _;
    use binlog_catalog::tp::STRING as _;
    use binlog_catalog::tp::TIMESTAMP as _;
    use binlog_catalog::tp::TINY as _;
    use binlog_catalog::tp::TINY_BLOB as _;
    use binlog_catalog::tp::VAR_STRING as _;
    use binlog_catalog::tp::VARCHAR as _;
    use binlog_catalog::tp::VECTOR_FLOAT32 as _;
    use binlog_catalog::tp::YEAR as _;
}
