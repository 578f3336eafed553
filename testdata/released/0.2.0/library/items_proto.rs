//! The public items of `binlog_proto`, with their variants, fields, and methods without type parameters.

fn main() {
    use binlog_proto::Envelope as _;
    let _ = |v: &binlog_proto::Envelope| {
        let _ = (&v.head, &v.tail);
    };
    let _ = binlog_proto::Envelope::new;
    use binlog_proto::PrewriteBody as _;
    let _ = |v: &binlog_proto::PrewriteBody| {
        let _ = (&v.prewrite_value, &v.ddl_query, &v.ddl_job_id, &v.ddl_schema_state);
    };
    let _ = binlog_proto::PrewriteBody::prewrite_value;
    let _ = binlog_proto::PrewriteBody::ddl_query;
    let _ = binlog_proto::PrewriteBody::schema_version;
    use binlog_proto::SizedCodec as _;
    use binlog_proto::SizedEncoder as _;
    use binlog_proto::UnknownExtra as _;
    let _ = |v: &binlog_proto::UnknownExtra| {
        let _ = (&v.0,);
    };
    use binlog_proto::binlog::Binlog as _;
    use binlog_proto::decode_extra as _;
    use binlog_proto::detail_of as _;
    use binlog_proto::encode_extra as _;
    use binlog_proto::prewrite_body as _;
    use binlog_proto::typed_status as _;
    let _ = |v: &binlog_proto::binlog::Binlog| {
        let _ = (
            &v.tp,
            &v.start_ts,
            &v.commit_ts,
            &v.prewrite_key,
            &v.prewrite_value,
            &v.ddl_query,
            &v.ddl_job_id,
            &v.ddl_schema_state,
        );
    };
    let _ = binlog_proto::binlog::Binlog::tp;
    let _ = binlog_proto::binlog::Binlog::set_tp;
    let _ = binlog_proto::binlog::Binlog::prewrite_key;
    let _ = binlog_proto::binlog::Binlog::prewrite_value;
    let _ = binlog_proto::binlog::Binlog::ddl_query;
    use binlog_proto::binlog::BinlogType as _;
    use binlog_proto::binlog::BinlogType::{
        Commit as _, PostDdl as _, PreDdl as _, Prewrite as _, Rollback as _,
    };
    let _ = binlog_proto::binlog::BinlogType::is_valid;
    let _ = binlog_proto::binlog::BinlogType::from_i32;
    let _ = binlog_proto::binlog::BinlogType::as_str_name;
    let _ = binlog_proto::binlog::BinlogType::from_str_name;
    use binlog_proto::binlog::Entity as _;
    let _ = |v: &binlog_proto::binlog::Entity| {
        let _ = (&v.pos, &v.payload, &v.checksum, &v.meta);
    };
    use binlog_proto::binlog::Meta as _;
    let _ = |v: &binlog_proto::binlog::Meta| {
        let _ = (&v.start_ts, &v.commit_ts);
    };
    use binlog_proto::binlog::MutationType as _;
    use binlog_proto::binlog::MutationType::{
        DeleteId as _, DeletePk as _, DeleteRow as _, Insert as _, Update as _,
    };
    let _ = binlog_proto::binlog::MutationType::is_valid;
    let _ = binlog_proto::binlog::MutationType::from_i32;
    let _ = binlog_proto::binlog::MutationType::as_str_name;
    let _ = binlog_proto::binlog::MutationType::from_str_name;
    use binlog_proto::binlog::NotifyReq as _;
    use binlog_proto::binlog::NotifyResp as _;
    use binlog_proto::binlog::Pos as _;
    let _ = |v: &binlog_proto::binlog::Pos| {
        let _ = (&v.suffix, &v.offset);
    };
    use binlog_proto::binlog::PrewriteValue as _;
    let _ = |v: &binlog_proto::binlog::PrewriteValue| {
        let _ = (&v.schema_version, &v.mutations);
    };
    use binlog_proto::binlog::PullBinlogReq as _;
    let _ = |v: &binlog_proto::binlog::PullBinlogReq| {
        let _ = (&v.cluster_id, &v.start_from);
    };
    use binlog_proto::binlog::PullBinlogResp as _;
    let _ = |v: &binlog_proto::binlog::PullBinlogResp| {
        let _ = (&v.entity,);
    };
    use binlog_proto::binlog::TableMutation as _;
    let _ = |v: &binlog_proto::binlog::TableMutation| {
        let _ = (
            &v.table_id,
            &v.inserted_rows,
            &v.updated_rows,
            &v.deleted_ids,
            &v.deleted_pks,
            &v.deleted_rows,
            &v.sequence,
        );
    };
    let _ = binlog_proto::binlog::TableMutation::sequence;
    let _ = binlog_proto::binlog::TableMutation::push_sequence;
    use binlog_proto::binlog::WriteBinlogReq as _;
    let _ = |v: &binlog_proto::binlog::WriteBinlogReq| {
        let _ = (&v.cluster_id, &v.payload);
    };
    use binlog_proto::binlog::WriteBinlogResp as _;
    let _ = |v: &binlog_proto::binlog::WriteBinlogResp| {
        let _ = (&v.errmsg,);
    };
    use binlog_proto::binlog::cistern_client::CisternClient as _;
    use binlog_proto::binlog::cistern_server::Cistern as _;
    use binlog_proto::binlog::cistern_server::CisternServer as _;
    use binlog_proto::binlog::cistern_server::SERVICE_NAME as _;
    use binlog_proto::binlog::pump_client::PumpClient as _;
    use binlog_proto::binlog::pump_server::Pump as _;
    use binlog_proto::binlog::pump_server::PumpServer as _;
    use binlog_proto::binlog::pump_server::SERVICE_NAME as _;
    use binlog_proto::cdcpb::ChangeDataEvent as _;
    let _ = |v: &binlog_proto::cdcpb::ChangeDataEvent| {
        let _ = (&v.events, &v.resolved_ts);
    };
    use binlog_proto::cdcpb::ChangeDataRequest as _;
    let _ = |v: &binlog_proto::cdcpb::ChangeDataRequest| {
        let _ = (
            &v.header,
            &v.region_id,
            &v.region_epoch,
            &v.checkpoint_ts,
            &v.start_key,
            &v.end_key,
            &v.request_id,
            &v.extra_op,
            &v.request,
        );
    };
    let _ = binlog_proto::cdcpb::ChangeDataRequest::extra_op;
    let _ = binlog_proto::cdcpb::ChangeDataRequest::set_extra_op;
    use binlog_proto::cdcpb::ClusterIdMismatch as _;
    let _ = |v: &binlog_proto::cdcpb::ClusterIdMismatch| {
        let _ = (&v.current, &v.request);
    };
    use binlog_proto::cdcpb::Compatibility as _;
    let _ = |v: &binlog_proto::cdcpb::Compatibility| {
        let _ = (&v.required_version,);
    };
    use binlog_proto::cdcpb::Congested as _;
    let _ = |v: &binlog_proto::cdcpb::Congested| {
        let _ = (&v.region_id,);
    };
    use binlog_proto::cdcpb::DuplicateRequest as _;
    let _ = |v: &binlog_proto::cdcpb::DuplicateRequest| {
        let _ = (&v.region_id,);
    };
    use binlog_proto::cdcpb::Error as _;
    let _ = |v: &binlog_proto::cdcpb::Error| {
        let _ = (
            &v.not_leader,
            &v.region_not_found,
            &v.epoch_not_match,
            &v.duplicate_request,
            &v.compatibility,
            &v.cluster_id_mismatch,
            &v.server_is_busy,
            &v.congested,
        );
    };
    use binlog_proto::cdcpb::Event as _;
    let _ = |v: &binlog_proto::cdcpb::Event| {
        let _ = (&v.region_id, &v.request_id, &v.event);
    };
    use binlog_proto::cdcpb::ExtraOp as _;
    use binlog_proto::cdcpb::ExtraOp::{Noop as _, ReadOldValue as _};
    let _ = binlog_proto::cdcpb::ExtraOp::is_valid;
    let _ = binlog_proto::cdcpb::ExtraOp::from_i32;
    let _ = binlog_proto::cdcpb::ExtraOp::as_str_name;
    let _ = binlog_proto::cdcpb::ExtraOp::from_str_name;
    use binlog_proto::cdcpb::Header as _;
    let _ = |v: &binlog_proto::cdcpb::Header| {
        let _ = (&v.cluster_id, &v.ticdc_version);
    };
    use binlog_proto::cdcpb::ResolvedTs as _;
    let _ = |v: &binlog_proto::cdcpb::ResolvedTs| {
        let _ = (&v.regions, &v.ts, &v.request_id);
    };
    use binlog_proto::cdcpb::change_data_client::ChangeDataClient as _;
    use binlog_proto::cdcpb::change_data_request::Deregister as _;
    use binlog_proto::cdcpb::change_data_request::Register as _;
    use binlog_proto::cdcpb::change_data_request::Request as _;
    use binlog_proto::cdcpb::change_data_request::Request::{Deregister as _, Register as _};
    let _ = binlog_proto::cdcpb::change_data_request::Request::encoded_len;
    use binlog_proto::cdcpb::change_data_server::ChangeData as _;
    use binlog_proto::cdcpb::change_data_server::ChangeDataServer as _;
    use binlog_proto::cdcpb::change_data_server::SERVICE_NAME as _;
    use binlog_proto::cdcpb::event::Entries as _;
    let _ = |v: &binlog_proto::cdcpb::event::Entries| {
        let _ = (&v.entries,);
    };
    use binlog_proto::cdcpb::event::Event as _;
    use binlog_proto::cdcpb::event::Event::{Entries as _, Error as _};
    let _ = binlog_proto::cdcpb::event::Event::encoded_len;
    use binlog_proto::cdcpb::event::LogType as _;
    use binlog_proto::cdcpb::event::LogType::{
        Commit as _, Committed as _, Initialized as _, Prewrite as _, Rollback as _, Unknown as _,
    };
    let _ = binlog_proto::cdcpb::event::LogType::is_valid;
    let _ = binlog_proto::cdcpb::event::LogType::from_i32;
    let _ = binlog_proto::cdcpb::event::LogType::as_str_name;
    let _ = binlog_proto::cdcpb::event::LogType::from_str_name;
    use binlog_proto::cdcpb::event::Row as _;
    let _ = |v: &binlog_proto::cdcpb::event::Row| {
        let _ = (&v.start_ts, &v.commit_ts, &v.r#type, &v.op_type, &v.key, &v.value, &v.old_value);
    };
    let _ = binlog_proto::cdcpb::event::Row::r#type;
    let _ = binlog_proto::cdcpb::event::Row::set_type;
    let _ = binlog_proto::cdcpb::event::Row::op_type;
    let _ = binlog_proto::cdcpb::event::Row::set_op_type;
    use binlog_proto::cdcpb::event::row::OpType as _;
    use binlog_proto::cdcpb::event::row::OpType::{Delete as _, Put as _, Unknown as _};
    let _ = binlog_proto::cdcpb::event::row::OpType::is_valid;
    let _ = binlog_proto::cdcpb::event::row::OpType::from_i32;
    let _ = binlog_proto::cdcpb::event::row::OpType::as_str_name;
    let _ = binlog_proto::cdcpb::event::row::OpType::from_str_name;
    use binlog_proto::errorpb::EpochNotMatch as _;
    let _ = |v: &binlog_proto::errorpb::EpochNotMatch| {
        let _ = (&v.current_regions,);
    };
    use binlog_proto::errorpb::Error as _;
    let _ = |v: &binlog_proto::errorpb::Error| {
        let _ = (
            &v.message,
            &v.not_leader,
            &v.region_not_found,
            &v.key_not_in_region,
            &v.epoch_not_match,
            &v.server_is_busy,
        );
    };
    use binlog_proto::errorpb::KeyNotInRegion as _;
    let _ = |v: &binlog_proto::errorpb::KeyNotInRegion| {
        let _ = (&v.key, &v.region_id);
    };
    use binlog_proto::errorpb::NotLeader as _;
    let _ = |v: &binlog_proto::errorpb::NotLeader| {
        let _ = (&v.region_id, &v.leader);
    };
    use binlog_proto::errorpb::RegionNotFound as _;
    let _ = |v: &binlog_proto::errorpb::RegionNotFound| {
        let _ = (&v.region_id,);
    };
    use binlog_proto::errorpb::ServerIsBusy as _;
    let _ = |v: &binlog_proto::errorpb::ServerIsBusy| {
        let _ = (&v.reason, &v.backoff_ms);
    };
    use binlog_proto::kvrpcpb::Action as _;
    use binlog_proto::kvrpcpb::Action::{
        LockNotExistDoNothing as _, LockNotExistRollback as _, MinCommitTsPushed as _,
        NoAction as _, TtlExpirePessimisticRollback as _, TtlExpireRollback as _,
    };
    let _ = binlog_proto::kvrpcpb::Action::is_valid;
    let _ = binlog_proto::kvrpcpb::Action::from_i32;
    let _ = binlog_proto::kvrpcpb::Action::as_str_name;
    let _ = binlog_proto::kvrpcpb::Action::from_str_name;
    use binlog_proto::kvrpcpb::CheckSecondaryLocksRequest as _;
    let _ = |v: &binlog_proto::kvrpcpb::CheckSecondaryLocksRequest| {
        let _ = (&v.context, &v.keys, &v.start_version);
    };
    use binlog_proto::kvrpcpb::CheckSecondaryLocksResponse as _;
    let _ = |v: &binlog_proto::kvrpcpb::CheckSecondaryLocksResponse| {
        let _ = (&v.region_error, &v.error, &v.locks, &v.commit_ts);
    };
    use binlog_proto::kvrpcpb::CheckTxnStatusRequest as _;
    let _ = |v: &binlog_proto::kvrpcpb::CheckTxnStatusRequest| {
        let _ = (
            &v.context,
            &v.primary_key,
            &v.lock_ts,
            &v.caller_start_ts,
            &v.current_ts,
            &v.rollback_if_not_exist,
            &v.force_sync_commit,
            &v.resolving_pessimistic_lock,
            &v.verify_is_primary,
        );
    };
    use binlog_proto::kvrpcpb::CheckTxnStatusResponse as _;
    let _ = |v: &binlog_proto::kvrpcpb::CheckTxnStatusResponse| {
        let _ =
            (&v.region_error, &v.error, &v.lock_ttl, &v.commit_version, &v.action, &v.lock_info);
    };
    let _ = binlog_proto::kvrpcpb::CheckTxnStatusResponse::action;
    let _ = binlog_proto::kvrpcpb::CheckTxnStatusResponse::set_action;
    use binlog_proto::kvrpcpb::Context as _;
    let _ = |v: &binlog_proto::kvrpcpb::Context| {
        let _ = (&v.region_id, &v.region_epoch, &v.peer);
    };
    use binlog_proto::kvrpcpb::GetRequest as _;
    let _ = |v: &binlog_proto::kvrpcpb::GetRequest| {
        let _ = (&v.context, &v.key, &v.version);
    };
    use binlog_proto::kvrpcpb::GetResponse as _;
    let _ = |v: &binlog_proto::kvrpcpb::GetResponse| {
        let _ = (&v.region_error, &v.error, &v.value, &v.not_found);
    };
    use binlog_proto::kvrpcpb::KeyError as _;
    let _ = |v: &binlog_proto::kvrpcpb::KeyError| {
        let _ = (&v.locked, &v.retryable, &v.abort, &v.txn_not_found);
    };
    use binlog_proto::kvrpcpb::KvPair as _;
    let _ = |v: &binlog_proto::kvrpcpb::KvPair| {
        let _ = (&v.error, &v.key, &v.value);
    };
    use binlog_proto::kvrpcpb::LockInfo as _;
    let _ = |v: &binlog_proto::kvrpcpb::LockInfo| {
        let _ = (
            &v.primary_lock,
            &v.lock_version,
            &v.key,
            &v.lock_ttl,
            &v.txn_size,
            &v.lock_type,
            &v.use_async_commit,
            &v.min_commit_ts,
            &v.secondaries,
        );
    };
    let _ = binlog_proto::kvrpcpb::LockInfo::lock_type;
    let _ = binlog_proto::kvrpcpb::LockInfo::set_lock_type;
    use binlog_proto::kvrpcpb::MvccGetByKeyRequest as _;
    let _ = |v: &binlog_proto::kvrpcpb::MvccGetByKeyRequest| {
        let _ = (&v.context, &v.key);
    };
    use binlog_proto::kvrpcpb::MvccGetByKeyResponse as _;
    let _ = |v: &binlog_proto::kvrpcpb::MvccGetByKeyResponse| {
        let _ = (&v.region_error, &v.error, &v.info);
    };
    use binlog_proto::kvrpcpb::MvccInfo as _;
    let _ = |v: &binlog_proto::kvrpcpb::MvccInfo| {
        let _ = (&v.lock, &v.writes, &v.values);
    };
    use binlog_proto::kvrpcpb::MvccLock as _;
    let _ = |v: &binlog_proto::kvrpcpb::MvccLock| {
        let _ = (&v.r#type, &v.start_ts, &v.primary, &v.short_value);
    };
    let _ = binlog_proto::kvrpcpb::MvccLock::r#type;
    let _ = binlog_proto::kvrpcpb::MvccLock::set_type;
    use binlog_proto::kvrpcpb::MvccValue as _;
    let _ = |v: &binlog_proto::kvrpcpb::MvccValue| {
        let _ = (&v.start_ts, &v.value);
    };
    use binlog_proto::kvrpcpb::MvccWrite as _;
    let _ = |v: &binlog_proto::kvrpcpb::MvccWrite| {
        let _ = (&v.r#type, &v.start_ts, &v.commit_ts, &v.short_value);
    };
    let _ = binlog_proto::kvrpcpb::MvccWrite::r#type;
    let _ = binlog_proto::kvrpcpb::MvccWrite::set_type;
    use binlog_proto::kvrpcpb::Op as _;
    use binlog_proto::kvrpcpb::Op::{
        CheckNotExists as _, Del as _, Insert as _, Lock as _, PessimisticLock as _, Put as _,
        Rollback as _,
    };
    let _ = binlog_proto::kvrpcpb::Op::is_valid;
    let _ = binlog_proto::kvrpcpb::Op::from_i32;
    let _ = binlog_proto::kvrpcpb::Op::as_str_name;
    let _ = binlog_proto::kvrpcpb::Op::from_str_name;
    use binlog_proto::kvrpcpb::ResolveLockRequest as _;
    let _ = |v: &binlog_proto::kvrpcpb::ResolveLockRequest| {
        let _ = (&v.context, &v.start_version, &v.commit_version);
    };
    use binlog_proto::kvrpcpb::ResolveLockResponse as _;
    let _ = |v: &binlog_proto::kvrpcpb::ResolveLockResponse| {
        let _ = (&v.region_error, &v.error);
    };
    use binlog_proto::kvrpcpb::ScanLockRequest as _;
    let _ = |v: &binlog_proto::kvrpcpb::ScanLockRequest| {
        let _ = (&v.context, &v.max_version, &v.start_key, &v.limit, &v.end_key);
    };
    use binlog_proto::kvrpcpb::ScanLockResponse as _;
    let _ = |v: &binlog_proto::kvrpcpb::ScanLockResponse| {
        let _ = (&v.region_error, &v.error, &v.locks);
    };
    use binlog_proto::kvrpcpb::ScanRequest as _;
    let _ = |v: &binlog_proto::kvrpcpb::ScanRequest| {
        let _ =
            (&v.context, &v.start_key, &v.limit, &v.version, &v.key_only, &v.reverse, &v.end_key);
    };
    use binlog_proto::kvrpcpb::ScanResponse as _;
    let _ = |v: &binlog_proto::kvrpcpb::ScanResponse| {
        let _ = (&v.region_error, &v.pairs, &v.error);
    };
    use binlog_proto::kvrpcpb::TxnNotFound as _;
    let _ = |v: &binlog_proto::kvrpcpb::TxnNotFound| {
        let _ = (&v.start_ts, &v.primary_key);
    };
    use binlog_proto::metapb::Peer as _;
    let _ = |v: &binlog_proto::metapb::Peer| {
        let _ = (&v.id, &v.store_id);
    };
    use binlog_proto::metapb::Region as _;
    let _ = |v: &binlog_proto::metapb::Region| {
        let _ = (&v.id, &v.start_key, &v.end_key, &v.region_epoch, &v.peers);
    };
    use binlog_proto::metapb::RegionEpoch as _;
    let _ = |v: &binlog_proto::metapb::RegionEpoch| {
        let _ = (&v.conf_ver, &v.version);
    };
    use binlog_proto::metapb::Store as _;
    let _ = |v: &binlog_proto::metapb::Store| {
        let _ = (&v.id, &v.address, &v.state, &v.labels, &v.version);
    };
    let _ = binlog_proto::metapb::Store::state;
    let _ = binlog_proto::metapb::Store::set_state;
    use binlog_proto::metapb::StoreLabel as _;
    let _ = |v: &binlog_proto::metapb::StoreLabel| {
        let _ = (&v.key, &v.value);
    };
    use binlog_proto::metapb::StoreState as _;
    use binlog_proto::metapb::StoreState::{Offline as _, Tombstone as _, Up as _};
    let _ = binlog_proto::metapb::StoreState::is_valid;
    let _ = binlog_proto::metapb::StoreState::from_i32;
    let _ = binlog_proto::metapb::StoreState::as_str_name;
    let _ = binlog_proto::metapb::StoreState::from_str_name;
    use binlog_proto::pb_binlog::Binlog as _;
    let _ = |v: &binlog_proto::pb_binlog::Binlog| {
        let _ = (&v.tp, &v.commit_ts, &v.dml_data, &v.ddl_query, &v.has_details);
    };
    let _ = binlog_proto::pb_binlog::Binlog::tp;
    let _ = binlog_proto::pb_binlog::Binlog::set_tp;
    let _ = binlog_proto::pb_binlog::Binlog::ddl_query;
    let _ = binlog_proto::pb_binlog::Binlog::has_details;
    use binlog_proto::pb_binlog::BinlogType as _;
    use binlog_proto::pb_binlog::BinlogType::{Ddl as _, Dml as _};
    let _ = binlog_proto::pb_binlog::BinlogType::is_valid;
    let _ = binlog_proto::pb_binlog::BinlogType::from_i32;
    let _ = binlog_proto::pb_binlog::BinlogType::as_str_name;
    let _ = binlog_proto::pb_binlog::BinlogType::from_str_name;
    use binlog_proto::pb_binlog::Column as _;
    let _ = |v: &binlog_proto::pb_binlog::Column| {
        let _ = (
            &v.name,
            &v.tp,
            &v.mysql_type,
            &v.value,
            &v.changed_value,
            &v.flags,
            &v.value_utc_offset,
            &v.changed_value_utc_offset,
        );
    };
    let _ = binlog_proto::pb_binlog::Column::tp;
    let _ = binlog_proto::pb_binlog::Column::value;
    let _ = binlog_proto::pb_binlog::Column::changed_value;
    let _ = binlog_proto::pb_binlog::Column::flags;
    let _ = binlog_proto::pb_binlog::Column::value_utc_offset;
    let _ = binlog_proto::pb_binlog::Column::changed_value_utc_offset;
    use binlog_proto::pb_binlog::ColumnFlag as _;
    use binlog_proto::pb_binlog::ColumnFlag::{Generated as _, Key as _, Unsigned as _};
    let _ = binlog_proto::pb_binlog::ColumnFlag::is_valid;
    let _ = binlog_proto::pb_binlog::ColumnFlag::from_i32;
    let _ = binlog_proto::pb_binlog::ColumnFlag::as_str_name;
    let _ = binlog_proto::pb_binlog::ColumnFlag::from_str_name;
    use binlog_proto::pb_binlog::DmlData as _;
    let _ = |v: &binlog_proto::pb_binlog::DmlData| {
        let _ = (&v.events,);
    };
    use binlog_proto::pb_binlog::Event as _;
    let _ = |v: &binlog_proto::pb_binlog::Event| {
        let _ = (&v.schema_name, &v.table_name, &v.tp, &v.row);
    };
    let _ = binlog_proto::pb_binlog::Event::schema_name;
    let _ = binlog_proto::pb_binlog::Event::table_name;
    let _ = binlog_proto::pb_binlog::Event::tp;
    let _ = binlog_proto::pb_binlog::Event::set_tp;
    use binlog_proto::pb_binlog::EventType as _;
    use binlog_proto::pb_binlog::EventType::{Delete as _, Insert as _, Update as _};
    let _ = binlog_proto::pb_binlog::EventType::is_valid;
    let _ = binlog_proto::pb_binlog::EventType::from_i32;
    let _ = binlog_proto::pb_binlog::EventType::as_str_name;
    let _ = binlog_proto::pb_binlog::EventType::from_str_name;
    use binlog_proto::pdpb::Error as _;
    let _ = |v: &binlog_proto::pdpb::Error| {
        let _ = (&v.r#type, &v.message);
    };
    let _ = binlog_proto::pdpb::Error::r#type;
    let _ = binlog_proto::pdpb::Error::set_type;
    use binlog_proto::pdpb::ErrorType as _;
    use binlog_proto::pdpb::ErrorType::{
        AlreadyBootstrapped as _, IncompatibleVersion as _, NotBootstrapped as _, Ok as _,
        RegionNotFound as _, StoreTombstone as _, Unknown as _,
    };
    let _ = binlog_proto::pdpb::ErrorType::is_valid;
    let _ = binlog_proto::pdpb::ErrorType::from_i32;
    let _ = binlog_proto::pdpb::ErrorType::as_str_name;
    let _ = binlog_proto::pdpb::ErrorType::from_str_name;
    use binlog_proto::pdpb::GetAllStoresRequest as _;
    let _ = |v: &binlog_proto::pdpb::GetAllStoresRequest| {
        let _ = (&v.header, &v.exclude_tombstone_stores);
    };
    use binlog_proto::pdpb::GetAllStoresResponse as _;
    let _ = |v: &binlog_proto::pdpb::GetAllStoresResponse| {
        let _ = (&v.header, &v.stores);
    };
    use binlog_proto::pdpb::GetGcSafePointRequest as _;
    let _ = |v: &binlog_proto::pdpb::GetGcSafePointRequest| {
        let _ = (&v.header,);
    };
    use binlog_proto::pdpb::GetGcSafePointResponse as _;
    let _ = |v: &binlog_proto::pdpb::GetGcSafePointResponse| {
        let _ = (&v.header, &v.safe_point);
    };
    use binlog_proto::pdpb::GetMembersRequest as _;
    let _ = |v: &binlog_proto::pdpb::GetMembersRequest| {
        let _ = (&v.header,);
    };
    use binlog_proto::pdpb::GetMembersResponse as _;
    let _ = |v: &binlog_proto::pdpb::GetMembersResponse| {
        let _ = (&v.header, &v.members, &v.leader, &v.etcd_leader);
    };
    use binlog_proto::pdpb::GetRegionRequest as _;
    let _ = |v: &binlog_proto::pdpb::GetRegionRequest| {
        let _ = (&v.header, &v.region_key);
    };
    use binlog_proto::pdpb::GetRegionResponse as _;
    let _ = |v: &binlog_proto::pdpb::GetRegionResponse| {
        let _ = (&v.header, &v.region, &v.leader);
    };
    use binlog_proto::pdpb::GetStoreRequest as _;
    let _ = |v: &binlog_proto::pdpb::GetStoreRequest| {
        let _ = (&v.header, &v.store_id);
    };
    use binlog_proto::pdpb::GetStoreResponse as _;
    let _ = |v: &binlog_proto::pdpb::GetStoreResponse| {
        let _ = (&v.header, &v.store);
    };
    use binlog_proto::pdpb::Member as _;
    let _ = |v: &binlog_proto::pdpb::Member| {
        let _ = (&v.name, &v.member_id, &v.peer_urls, &v.client_urls);
    };
    use binlog_proto::pdpb::RequestHeader as _;
    let _ = |v: &binlog_proto::pdpb::RequestHeader| {
        let _ = (&v.cluster_id, &v.sender_id);
    };
    use binlog_proto::pdpb::ResponseHeader as _;
    let _ = |v: &binlog_proto::pdpb::ResponseHeader| {
        let _ = (&v.cluster_id, &v.error);
    };
    use binlog_proto::pdpb::ScanRegionsRequest as _;
    let _ = |v: &binlog_proto::pdpb::ScanRegionsRequest| {
        let _ = (&v.header, &v.start_key, &v.limit, &v.end_key);
    };
    use binlog_proto::pdpb::ScanRegionsResponse as _;
    let _ = |v: &binlog_proto::pdpb::ScanRegionsResponse| {
        let _ = (&v.header, &v.region_metas, &v.leaders);
    };
    use binlog_proto::pdpb::Timestamp as _;
    let _ = |v: &binlog_proto::pdpb::Timestamp| {
        let _ = (&v.physical, &v.logical, &v.suffix_bits);
    };
    use binlog_proto::pdpb::TsoRequest as _;
    let _ = |v: &binlog_proto::pdpb::TsoRequest| {
        let _ = (&v.header, &v.count, &v.dc_location);
    };
    use binlog_proto::pdpb::TsoResponse as _;
    let _ = |v: &binlog_proto::pdpb::TsoResponse| {
        let _ = (&v.header, &v.count, &v.timestamp);
    };
    use binlog_proto::pdpb::UpdateServiceGcSafePointRequest as _;
    let _ = |v: &binlog_proto::pdpb::UpdateServiceGcSafePointRequest| {
        let _ = (&v.header, &v.service_id, &v.ttl, &v.safe_point);
    };
    use binlog_proto::pdpb::UpdateServiceGcSafePointResponse as _;
    let _ = |v: &binlog_proto::pdpb::UpdateServiceGcSafePointResponse| {
        let _ = (&v.header, &v.service_id, &v.ttl, &v.min_safe_point);
    };
    use binlog_proto::pdpb::pd_client::PdClient as _;
    use binlog_proto::pdpb::pd_server::Pd as _;
    use binlog_proto::pdpb::pd_server::PdServer as _;
    use binlog_proto::pdpb::pd_server::SERVICE_NAME as _;
    use binlog_proto::store::CapturedPeriod as _;
    let _ = |v: &binlog_proto::store::CapturedPeriod| {
        let _ = (&v.range, &v.tables);
    };
    use binlog_proto::store::CapturedRequest as _;
    let _ = |v: &binlog_proto::store::CapturedRequest| {
        let _ = (&v.cluster_id,);
    };
    use binlog_proto::store::CapturedResponse as _;
    let _ = |v: &binlog_proto::store::CapturedResponse| {
        let _ = (&v.periods,);
    };
    use binlog_proto::store::Counting as _;
    let _ = |v: &binlog_proto::store::Counting| {
        let _ = (&v.interval_millis, &v.top, &v.uncounted);
    };
    use binlog_proto::store::DuplicatesRequest as _;
    let _ = |v: &binlog_proto::store::DuplicatesRequest| {
        let _ = (&v.cluster_id, &v.range);
    };
    use binlog_proto::store::DuplicatesResponse as _;
    let _ = |v: &binlog_proto::store::DuplicatesResponse| {
        let _ = (&v.ranges,);
    };
    use binlog_proto::store::ErrorDetail as _;
    let _ = |v: &binlog_proto::store::ErrorDetail| {
        let _ = (&v.kind,);
    };
    use binlog_proto::store::Fragment as _;
    let _ = |v: &binlog_proto::store::Fragment| {
        let _ = (
            &v.commit_ts,
            &v.start_ts,
            &v.schema_version,
            &v.flags,
            &v.sequence,
            &v.last,
            &v.extra,
            &v.payload,
        );
    };
    use binlog_proto::store::GapInfo as _;
    let _ = |v: &binlog_proto::store::GapInfo| {
        let _ = (&v.after, &v.through, &v.reason);
    };
    use binlog_proto::store::HelloRequest as _;
    let _ = |v: &binlog_proto::store::HelloRequest| {
        let _ = (&v.cluster_id,);
    };
    use binlog_proto::store::HelloResponse as _;
    let _ = |v: &binlog_proto::store::HelloResponse| {
        let _ = (
            &v.cluster_id,
            &v.node_id,
            &v.store_uuid,
            &v.incarnation,
            &v.protocol,
            &v.features,
            &v.watermark,
            &v.safe_point,
            &v.state,
            &v.registration_ts,
            &v.captured_after,
        );
    };
    let _ = binlog_proto::store::HelloResponse::captured_after;
    use binlog_proto::store::IntervalCounts as _;
    let _ = |v: &binlog_proto::store::IntervalCounts| {
        let _ = (&v.start_millis, &v.transactions, &v.tables);
    };
    use binlog_proto::store::NotOnline as _;
    let _ = |v: &binlog_proto::store::NotOnline| {
        let _ = (&v.state,);
    };
    use binlog_proto::store::NotYet as _;
    let _ = |v: &binlog_proto::store::NotYet| {
        let _ = (&v.watermark,);
    };
    use binlog_proto::store::ObjectKind as _;
    use binlog_proto::store::ObjectKind::{
        Database as _, EnforcedIndexes as _, Job as _, Table as _, Unspecified as _,
    };
    let _ = binlog_proto::store::ObjectKind::is_valid;
    let _ = binlog_proto::store::ObjectKind::from_i32;
    let _ = binlog_proto::store::ObjectKind::as_str_name;
    let _ = binlog_proto::store::ObjectKind::from_str_name;
    use binlog_proto::store::PeriodsResponse as _;
    let _ = |v: &binlog_proto::store::PeriodsResponse| {
        let _ = (&v.periods,);
    };
    use binlog_proto::store::Purged as _;
    let _ = |v: &binlog_proto::store::Purged| {
        let _ = (&v.safe_point,);
    };
    use binlog_proto::store::PutSchemaRequest as _;
    let _ = |v: &binlog_proto::store::PutSchemaRequest| {
        let _ = (&v.cluster_id, &v.objects, &v.complete_version);
    };
    use binlog_proto::store::PutSchemaResponse as _;
    use binlog_proto::store::RangeInfo as _;
    let _ = |v: &binlog_proto::store::RangeInfo| {
        let _ = (&v.after, &v.through);
    };
    use binlog_proto::store::RowKey as _;
    let _ = |v: &binlog_proto::store::RowKey| {
        let _ = (&v.columns, &v.values);
    };
    use binlog_proto::store::ScanRequest as _;
    let _ = |v: &binlog_proto::store::ScanRequest| {
        let _ = (
            &v.cluster_id,
            &v.store_uuid,
            &v.after,
            &v.through,
            &v.follow,
            &v.max_batch_bytes,
            &v.wait_millis,
            &v.accepted_gaps,
            &v.selection,
        );
    };
    use binlog_proto::store::ScanResponse as _;
    let _ = |v: &binlog_proto::store::ScanResponse| {
        let _ =
            (&v.fragments, &v.complete_through, &v.end, &v.read_bytes, &v.skipped_bytes, &v.counts);
    };
    use binlog_proto::store::SchemaNotYet as _;
    let _ = |v: &binlog_proto::store::SchemaNotYet| {
        let _ = (&v.known_version,);
    };
    use binlog_proto::store::SchemaObject as _;
    let _ = |v: &binlog_proto::store::SchemaObject| {
        let _ =
            (&v.kind, &v.id, &v.schema_version, &v.dropped, &v.parent_id, &v.finished_ts, &v.json);
    };
    let _ = binlog_proto::store::SchemaObject::kind;
    let _ = binlog_proto::store::SchemaObject::set_kind;
    use binlog_proto::store::SchemaRequest as _;
    let _ = |v: &binlog_proto::store::SchemaRequest| {
        let _ = (
            &v.cluster_id,
            &v.after_version,
            &v.need_version,
            &v.need_job,
            &v.wait_millis,
            &v.base_version,
            &v.base_ts,
        );
    };
    use binlog_proto::store::SchemaResponse as _;
    let _ = |v: &binlog_proto::store::SchemaResponse| {
        let _ = (&v.objects, &v.complete_version, &v.steps);
    };
    use binlog_proto::store::SelectedSchemaRequest as _;
    let _ = |v: &binlog_proto::store::SelectedSchemaRequest| {
        let _ = (&v.schema, &v.tables);
    };
    use binlog_proto::store::SelectedSchemaResponse as _;
    let _ = |v: &binlog_proto::store::SelectedSchemaResponse| {
        let _ = (&v.schema, &v.omitted_tables, &v.omitted_jobs);
    };
    use binlog_proto::store::Selection as _;
    let _ = |v: &binlog_proto::store::Selection| {
        let _ = (&v.tables, &v.keys, &v.counting);
    };
    use binlog_proto::store::SelectionPeriod as _;
    let _ = |v: &binlog_proto::store::SelectionPeriod| {
        let _ = (&v.range, &v.tables, &v.except);
    };
    use binlog_proto::store::StatsRequest as _;
    let _ = |v: &binlog_proto::store::StatsRequest| {
        let _ = (&v.cluster_id,);
    };
    use binlog_proto::store::StatsResponse as _;
    let _ = |v: &binlog_proto::store::StatsResponse| {
        let _ = (
            &v.watermark,
            &v.safe_point,
            &v.pending,
            &v.oldest_pending_ts,
            &v.pending_start_ts,
            &v.gaps,
            &v.schema_version,
            &v.max_commit_ts,
            &v.poisoned,
            &v.numbers,
        );
    };
    use binlog_proto::store::TableCounts as _;
    let _ = |v: &binlog_proto::store::TableCounts| {
        let _ = (&v.database, &v.table, &v.inserted, &v.updated, &v.deleted);
    };
    use binlog_proto::store::TablePattern as _;
    let _ = |v: &binlog_proto::store::TablePattern| {
        let _ = (&v.database, &v.table);
    };
    use binlog_proto::store::TableSelection as _;
    let _ = |v: &binlog_proto::store::TableSelection| {
        let _ = (&v.do_databases, &v.do_tables, &v.ignored_databases, &v.ignored_tables);
    };
    use binlog_proto::store::TsoRequest as _;
    let _ = |v: &binlog_proto::store::TsoRequest| {
        let _ = (&v.cluster_id, &v.count);
    };
    use binlog_proto::store::TsoResponse as _;
    let _ = |v: &binlog_proto::store::TsoResponse| {
        let _ = (&v.last, &v.count);
    };
    use binlog_proto::store::WrongCluster as _;
    let _ = |v: &binlog_proto::store::WrongCluster| {
        let _ = (&v.requested, &v.own);
    };
    use binlog_proto::store::WrongStore as _;
    let _ = |v: &binlog_proto::store::WrongStore| {
        let _ = (&v.requested, &v.own);
    };
    use binlog_proto::store::error_detail::Kind as _;
    use binlog_proto::store::error_detail::Kind::{
        Gap as _, NotOnline as _, NotYet as _, Purged as _, SchemaNotYet as _, WrongCluster as _,
        WrongStore as _,
    };
    let _ = binlog_proto::store::error_detail::Kind::encoded_len;
    use binlog_proto::store::selections_client::SelectionsClient as _;
    use binlog_proto::store::selections_server::SERVICE_NAME as _;
    use binlog_proto::store::selections_server::Selections as _;
    use binlog_proto::store::selections_server::SelectionsServer as _;
    use binlog_proto::store::store_client::StoreClient as _;
    use binlog_proto::store::store_server::SERVICE_NAME as _;
    use binlog_proto::store::store_server::Store as _;
    use binlog_proto::store::store_server::StoreServer as _;
    use binlog_proto::store::tables_client::TablesClient as _;
    use binlog_proto::store::tables_server::SERVICE_NAME as _;
    use binlog_proto::store::tables_server::Tables as _;
    use binlog_proto::store::tables_server::TablesServer as _;
    use binlog_proto::tikvpb::tikv_client::TikvClient as _;
    use binlog_proto::tikvpb::tikv_server::SERVICE_NAME as _;
    use binlog_proto::tikvpb::tikv_server::Tikv as _;
    use binlog_proto::tikvpb::tikv_server::TikvServer as _;
}
