//! Defines gRPC messages and clients.
//!
//! - [`binlog`]: the protocol of the Go version of TiDB Binlog (the original) between TiDB, pumps
//!   and drainers.
//! - [`store`]: our own protocol, for reading ranges from a pump.
//! - [`pb_binlog`]: the records in the binlog files of the original drainer.
//! - [`pdpb`], [`metapb`], [`errorpb`], [`kvrpcpb`], [`tikvpb`]: the parts of PD and TiKV that we
//!   use.
//!
//! These modules are generated from the `.proto` files. The other files support them: `codec` sizes
//! gRPC's buffers, `detail` adds typed errors to a status, `conversions` maps our types to
//! messages, and `wire` rebuilds the original's responses from stored records.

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
    /// The original's package `binlog`: TiDB's messages, and the services of pump and drainer.
    binlog,
    "binlog"
);
generated_module!(
    /// The records in the binlog files of the original drainer.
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
    /// Errors of TiKV about regions.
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
