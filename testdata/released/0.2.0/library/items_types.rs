//! The public items of `binlog_types`, with their variants, fields, and methods without type parameters.

fn main() {
    use binlog_types::ActionEntry as _;
    let _ = |v: &binlog_types::ActionEntry| {
        let _ = (
            &v.id, &v.time, &v.seconds, &v.user, &v.host, &v.command, &v.after, &v.through,
            &v.rows, &v.result, &v.detail,
        );
    };
    let _ = binlog_types::ActionEntry::set_range;
    let _ = binlog_types::ActionEntry::end;
    let _ = binlog_types::ActionEntry::shortened;
    use binlog_types::ActionResult as _;
    use binlog_types::ActionResult::{Done as _, Failed as _, Interrupted as _, Started as _};
    use binlog_types::Backoff as _;
    let _ = binlog_types::Backoff::new;
    let _ = binlog_types::Backoff::next_pause;
    let _ = binlog_types::Backoff::reset;
    use binlog_types::ByteSize as _;
    let _ = |v: &binlog_types::ByteSize| {
        let _ = (&v.0,);
    };
    let _ = binlog_types::ByteSize::mib;
    let _ = binlog_types::ByteSize::gib;
    use binlog_types::Clock as _;
    use binlog_types::ClockHandle as _;
    use binlog_types::ClusterId as _;
    let _ = |v: &binlog_types::ClusterId| {
        let _ = (&v.0,);
    };
    use binlog_types::CommitTs as _;
    let _ = binlog_types::CommitTs::ZERO;
    let _ = binlog_types::CommitTs::MAX;
    let _ = binlog_types::CommitTs::new;
    let _ = binlog_types::CommitTs::ts;
    let _ = binlog_types::CommitTs::raw;
    let _ = binlog_types::CommitTs::as_i64;
    use binlog_types::Doubt as _;
    let _ = |v: &binlog_types::Doubt| {
        let _ = (&v.database, &v.table, &v.since, &v.cause, &v.reason, &v.after_job);
    };
    let _ = binlog_types::Doubt::ANY;
    let _ = binlog_types::Doubt::name;
    use binlog_types::DoubtCause as _;
    use binlog_types::DoubtCause::{
        Conversion as _, DdlUnderWrites as _, Definition as _, Differs as _, Gap as _, Import as _,
        LeftBehind as _, MisplacedRows as _, MissingRows as _, Other as _, RenamedIntoFilter as _,
        SetAside as _, Skip as _, Value as _, View as _,
    };
    use binlog_types::Fragment as _;
    let _ = |v: &binlog_types::Fragment| {
        let _ = (
            &v.start_ts,
            &v.commit_ts,
            &v.schema_version,
            &v.ddl,
            &v.fake,
            &v.sequence,
            &v.last,
            &v.extra,
            &v.payload,
        );
    };
    let _ = binlog_types::Fragment::size;
    use binlog_types::Gap as _;
    let _ = |v: &binlog_types::Gap| {
        let _ = (&v.range, &v.reason);
    };
    use binlog_types::GapReason as _;
    use binlog_types::GapReason::{
        LateCommit as _, LostOutcome as _, MissingPrewrite as _, NotCaptured as _, Other as _,
        OtherPump as _, Purged as _,
    };
    use binlog_types::HIDDEN_VALUE as _;
    use binlog_types::JobId as _;
    let _ = |v: &binlog_types::JobId| {
        let _ = (&v.0,);
    };
    use binlog_types::KnownPumps as _;
    let _ = binlog_types::KnownPumps::STORE_KEY;
    let _ = binlog_types::KnownPumps::mark_seen;
    let _ = binlog_types::KnownPumps::iter;
    let _ = binlog_types::KnownPumps::to_bytes;
    let _ = binlog_types::KnownPumps::from_bytes;
    use binlog_types::ManualClock as _;
    let _ = binlog_types::ManualClock::new;
    let _ = binlog_types::ManualClock::advance;
    use binlog_types::NodeId as _;
    let _ = binlog_types::NodeId::new;
    let _ = binlog_types::NodeId::as_str;
    use binlog_types::ParseByteSizeError as _;
    use binlog_types::ParseNodeIdError as _;
    use binlog_types::REGISTRATION_TS_KEY as _;
    use binlog_types::Range as _;
    let _ = |v: &binlog_types::Range| {
        let _ = (&v.after, &v.through);
    };
    let _ = binlog_types::Range::contains;
    let _ = binlog_types::Range::is_empty;
    let _ = binlog_types::Range::covers;
    let _ = binlog_types::Range::overlaps;
    let _ = binlog_types::Range::join;
    use binlog_types::RecordId as _;
    let _ = |v: &binlog_types::RecordId| {
        let _ = (&v.commit_ts, &v.start_ts);
    };
    let _ = binlog_types::RecordId::last_at;
    let _ = binlog_types::RecordId::complete_through;
    use binlog_types::Retention as _;
    use binlog_types::SchemaVersion as _;
    let _ = |v: &binlog_types::SchemaVersion| {
        let _ = (&v.0,);
    };
    use binlog_types::SourceGap as _;
    let _ = |v: &binlog_types::SourceGap| {
        let _ = (&v.holder, &v.gap);
    };
    use binlog_types::StartTs as _;
    let _ = binlog_types::StartTs::ZERO;
    let _ = binlog_types::StartTs::MAX;
    let _ = binlog_types::StartTs::new;
    let _ = binlog_types::StartTs::ts;
    let _ = binlog_types::StartTs::raw;
    let _ = binlog_types::StartTs::as_i64;
    use binlog_types::StoreUuid as _;
    let _ = |v: &binlog_types::StoreUuid| {
        let _ = (&v.0,);
    };
    use binlog_types::SystemClock as _;
    let _ = binlog_types::SystemClock::handle;
    use binlog_types::TableId as _;
    let _ = |v: &binlog_types::TableId| {
        let _ = (&v.0,);
    };
    use binlog_types::TimeParseError as _;
    use binlog_types::TlsConfig as _;
    let _ = |v: &binlog_types::TlsConfig| {
        let _ = (&v.ssl_ca, &v.ssl_cert, &v.ssl_key, &v.cert_allowed_cn);
    };
    let _ = binlog_types::TlsConfig::is_on;
    let _ = binlog_types::TlsConfig::scheme;
    use binlog_types::Ts as _;
    let _ = binlog_types::Ts::ZERO;
    let _ = binlog_types::Ts::MAX;
    let _ = binlog_types::Ts::new;
    let _ = binlog_types::Ts::compose;
    let _ = binlog_types::Ts::raw;
    let _ = binlog_types::Ts::as_i64;
    let _ = binlog_types::Ts::physical;
    let _ = binlog_types::Ts::logical;
    let _ = binlog_types::Ts::next;
    let _ = binlog_types::Ts::prev;
    let _ = binlog_types::Ts::minus_millis;
    use binlog_types::Zone as _;
    let _ = binlog_types::Zone::of_location;
    let _ = binlog_types::Zone::name;
    let _ = binlog_types::Zone::is_known;
    let _ = binlog_types::Zone::offset_at_utc;
    let _ = binlog_types::Zone::offset_at_local;
    let _ = binlog_types::Zone::transitions;
    use binlog_types::capped_seconds as _;
    use binlog_types::hide_values as _;
    use binlog_types::hides_values as _;
    use binlog_types::is_plausible_ts as _;
    use binlog_types::local_time as _;
    use binlog_types::message_without_values as _;
    use binlog_types::output_zone as _;
    use binlog_types::parse_retention as _;
    use binlog_types::parse_ts as _;
    use binlog_types::parse_zone as _;
    use binlog_types::server_message_without_values as _;
    use binlog_types::set_output_zone as _;
    use binlog_types::time_in_zone as _;
    use binlog_types::utc as _;
    use binlog_types::value_for_message as _;
    use binlog_types::with_date as _;
}
