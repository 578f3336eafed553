//! `UUID()`, which some clients use to identify themselves before requesting the binlog.

use std::hash::{BuildHasher as _, RandomState};

use binlog_formats::mysql_binlog::Uuid;

use super::call::{Call, Function};
use crate::error::SqlResult;
use crate::result::{Type, collation};
use crate::term::Term;

/// A UUID counts tenths of microseconds since October 1582.
const TICKS_BEFORE_1970: i128 = 0x01b2_1dd2_1381_4000;

pub(super) const FUNCTIONS: &[Function] = &[Function::new("uuid", 0..=0, uuid)];

/// Version 1, as in MySQL. Each value has a random node, since all of a statement share their time.
fn uuid(call: Call<'_>) -> SqlResult<Term> {
    let ticks = call.context.now.as_nanosecond() / 100 + TICKS_BEFORE_1970;
    let with_version = (ticks >> 48) as u16 | 0x1000;
    call.partial(Type::string(36, collation::UTF8MB3_GENERAL_CI), move |_| {
        let with_variant = (RandomState::new().hash_one(ticks) >> 2 | 1 << 63).to_be_bytes();
        let uuid =
            Uuid::from_fields(ticks as u32, (ticks >> 32) as u16, with_version, &with_variant);
        Some(uuid.to_string())
    })
}
