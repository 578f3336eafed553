//! The protobuf messages and gRPC stubs of TiDB Binlog, PD and TiKV.
//!
//! A pump must be wire-compatible with TiDB and with PingCAP's TiDB Binlog (the Go implementation),
//! whose protocol can neither report a gap nor serve the schema history. It therefore implements
//! that protocol byte for byte, and serves our own protocol alongside it.
//!
//! - [`binlog`]: the Go implementation's protocol between TiDB, pumps and drainers.
//! - [`store`]: our own protocol, for reading ranges from a pump.
//! - [`pb_binlog`]: the records in the Go drainer's binlog files.
//! - [`pdpb`], [`metapb`], [`errorpb`], [`kvrpcpb`], [`tikvpb`], `cdcpb`: the subset of the PD and
//!   TiKV APIs that we use.
//!
//! These modules are generated from the `.proto` files, and the others support them: `codec` sizes
//! gRPC buffers, `detail` attaches typed errors to a status, `conversions` maps our types to
//! messages, and `wire` rebuilds the Go pump's responses from stored records.
//!
//! ```
//! use binlog_proto::binlog::{Binlog, BinlogType, WriteBinlogReq};
//! use prost::Message;
//!
//! // The request with which TiDB reports a commit to a pump.
//! let tp = BinlogType::Commit as i32;
//! let commit = Binlog { tp, start_ts: 100, commit_ts: 105, ..Binlog::default() };
//! let request = WriteBinlogReq { cluster_id: 1, payload: commit.encode_to_vec().into() };
//!
//! let received = Binlog::decode(request.payload)?;
//! assert_eq!((received.tp(), received.commit_ts), (BinlogType::Commit, 105));
//! # Ok::<(), prost::DecodeError>(())
//! ```
//!
//! `reparo/range/examples/follow_pump.rs` is a complete CDC consumer that uses the gRPC client.

mod codec;
mod conversions;
mod detail;
mod wire;

pub use codec::{SizedCodec, SizedEncoder};
pub use detail::{detail_of, typed_status};
pub use wire::{Envelope, PrewriteBody, UnknownExtra, decode_extra, encode_extra, prewrite_body};

macro_rules! generated_module {
    ($(#[$doc:meta])* $name:ident, $package:literal) => {
        $(#[$doc])*
        #[allow(
            missing_docs,
            unreachable_pub,
            unused_qualifications,
            clippy::all,
            clippy::allow_attributes_without_reason,
            reason = "generated code"
        )]
        pub mod $name {
            tonic::include_proto!($package);
        }
    };
}

generated_module!(
    /// The Go implementation's `binlog` package: TiDB's messages, and the pump and drainer
    /// services.
    binlog,
    "binlog"
);
generated_module!(
    /// The records in the Go drainer's binlog files.
    pb_binlog,
    "pb_binlog"
);
generated_module!(
    /// Our own pump service.
    store,
    "tidb_binlog.store.v1"
);
generated_module!(
    /// PD's service.
    pdpb,
    "pdpb"
);
generated_module!(
    /// Regions and stores, as PD describes them.
    metapb,
    "metapb"
);
generated_module!(
    /// TiKV's region errors.
    errorpb,
    "errorpb"
);
generated_module!(
    /// TiKV's key-value requests and responses.
    kvrpcpb,
    "kvrpcpb"
);
generated_module!(
    /// TiKV's service.
    tikvpb,
    "tikvpb"
);
generated_module!(
    /// TiKV's change feed.
    cdcpb,
    "cdcpb"
);
generated_module!(
    /// A pump's saved copies. This module is internal: its items may change in any release.
    #[doc(hidden)]
    saved,
    "tidb_binlog.saved.v1"
);
