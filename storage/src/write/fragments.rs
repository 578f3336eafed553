//! Cuts a prewrite into fragments, and compresses them for the column family `pending`.
//!
//! Compressing one fragment takes as long as about twenty batches of small writes. So a large
//! prewrite gets a thread of its own for that, the *packer*, and the writer goes on with the small
//! writes.

use std::sync::mpsc::{Receiver, sync_channel};
use std::thread::{Builder, Scope};

use crate::failpoint::FailPoint;
use crate::format::packed::Compressor;
use crate::format::record::{self, Header};
use crate::shared::Shared;
use crate::{Error, Prewrite};

/// A part of a prewrite's payload, with its checksum.
#[derive(Clone, Copy)]
pub(crate) struct PrewriteFragment<'p> {
    pub(crate) header: Header,
    /// The primary key, which only the first fragment has.
    attachment: &'p [u8],
    payload: &'p [u8],
}

impl<'p> PrewriteFragment<'p> {
    pub(crate) fn cut(prewrite: &'p Prewrite, fragment_bytes: usize, sequence: u32) -> Self {
        let fragment_bytes = fragment_bytes.max(1);
        let rest = &prewrite.payload[sequence as usize * fragment_bytes..];
        let payload = &rest[..rest.len().min(fragment_bytes)];
        let header = Header {
            ddl: prewrite.ddl,
            fake: false,
            last: payload.len() == rest.len(),
            schema_version: prewrite.schema_version,
            sequence,
            payload_checksum: record::payload_checksum(payload),
        };
        let attachment: &[u8] = if sequence == 0 { &prewrite.key } else { &[] };
        PrewriteFragment { header, attachment, payload }
    }

    /// Returns the value for `pending`. Overwrites `buffer`.
    pub(crate) fn pack<'c>(
        &self,
        buffer: &mut Vec<u8>,
        compressor: &'c mut Compressor,
    ) -> &'c [u8] {
        record::encode(&self.header, self.attachment, self.payload, buffer);
        compressor.pack(buffer)
    }
}

/// The work on a prewrite that is done before its batch. The default is none.
#[derive(Default)]
pub(crate) struct PreparedFragments {
    /// So many fragments are in `pending` already.
    pub(crate) written: u32,
    /// The value of the fragment after them, which is the last one.
    pub(crate) last_value: Option<Vec<u8>>,
}

/// The values of a prewrite's fragments, in order.
pub(crate) type PackedFragments = Receiver<Result<Vec<u8>, Error>>;

/// Starts the packer. It works at most two fragments ahead of the receiver, and ends early if the
/// receiver is dropped. After each fragment, it interrupts the writer's wait for writes.
pub(crate) fn start_packer<'scope>(
    scope: &'scope Scope<'scope, '_>,
    shared: &'scope Shared,
    prewrite: &'scope Prewrite,
    fragments: u32,
) -> Result<PackedFragments, Error> {
    let (sender, receiver) = sync_channel(1);
    let pack_all = move || {
        let mut buffer = Vec::new();
        let mut compressor = Compressor::default();
        for sequence in 0..fragments {
            let value = shared.failpoints().hit(FailPoint::BeforePacking).map(|()| {
                let fragment =
                    PrewriteFragment::cut(prewrite, shared.tuning.fragment_bytes, sequence);
                fragment.pack(&mut buffer, &mut compressor).to_vec()
            });
            if sender.send(value).is_err() {
                return;
            }
            shared.queue.interrupt_wait();
        }
    };
    Builder::new().name("binlog-packer".to_owned()).spawn_scoped(scope, pack_all).map_err(
        |error| Error::Internal {
            action: "start the thread that compresses a large transaction",
            message: error.to_string(),
        },
    )?;
    Ok(receiver)
}
