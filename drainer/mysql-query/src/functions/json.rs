//! The result type of `JSON_EXTRACT`. Only TiDB evaluates JSON documents, and the drainer's system
//! tables contain none. A query on those tables may still refer to the function, as mysqldump does
//! when it looks for histograms.

use super::call::{Function, MANY};
use crate::result::{Type, collation, tp};
use crate::term::Term;

pub(super) const FUNCTIONS: &[Function] = &[Function::new("json_extract", 2..=MANY, |call| {
    let ty =
        Type { code: tp::JSON, length: u32::MAX / 4, ..Type::string(0, collation::UTF8MB4_BIN) };
    let lack = call.unsupported();
    call.strict(ty, move |_| Err(lack.clone())).map(Term::nullable)
})
.with_any_types()];
