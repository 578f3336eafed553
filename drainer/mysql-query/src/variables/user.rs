//! The user variables of a session.

use std::collections::BTreeMap;

use crate::error::{SqlError, SqlResult};
use crate::result::{Constant, NOT_FIXED_DECIMALS, Type, Value, flag, tp};

const MAX_VARIABLES: usize = 1000;
/// For all values together.
const MAX_BYTES: usize = 1 << 20;
const MAX_NAME_CHARACTERS: usize = 64;

#[derive(Clone, Debug, Default)]
pub(super) struct UserVariables {
    by_name: BTreeMap<String, Constant>,
    bytes: usize,
}

impl UserVariables {
    pub(super) fn get(&self, name: &str) -> Constant {
        let unset = || Constant { value: Value::Null, ty: bytes_type(tp::VAR_STRING, 65_532) };
        self.by_name.get(name).cloned().unwrap_or_else(unset)
    }

    pub(super) fn set(&mut self, name: &str, constant: Constant) -> SqlResult<()> {
        if !(1..=MAX_NAME_CHARACTERS).contains(&name.chars().count()) {
            let message = format!("User variable name '{name:.100}' is illegal");
            return Err(SqlError::new(3061, message));
        }
        let size = |constant: &Constant| constant.value.bytes().map_or(0, |bytes| bytes.len());
        let old = self.by_name.get(name);
        let bytes = self.bytes - old.map_or(0, size) + size(&constant);
        if bytes > MAX_BYTES || old.is_none() && self.by_name.len() == MAX_VARIABLES {
            return Err(SqlError::unsupported(format!(
                "more than {MAX_VARIABLES} user variables, or more than {MAX_BYTES} bytes in them"
            )));
        }
        self.bytes = bytes;
        self.by_name.insert(name.to_owned(), Constant { ty: widest_type(&constant), ..constant });
        Ok(())
    }
}

fn bytes_type(code: u8, length: u32) -> Type {
    Type::new(code, length).with(flag::BINARY).with_decimals(NOT_FIXED_DECIMALS)
}

/// A variable keeps only the family of its value's type, and the collation.
fn widest_type(Constant { value, ty }: &Constant) -> Type {
    const LATIN1_SWEDISH_CI: u16 = 8;
    let blob = bytes_type(tp::MEDIUM_BLOB, (1 << 24) - 1);
    let text = blob.without(flag::BINARY);
    match value {
        Value::Int(_) | Value::UInt(_) => Type::BIGINT.with(ty.flags & flag::UNSIGNED),
        Value::Decimal(_) => Type::new(tp::NEW_DECIMAL, 67).with(flag::BINARY).with_decimals(30),
        Value::Double(_) => Type::DOUBLE,
        Value::Null | Value::Bytes(_) => blob,
        Value::Text(_) if ty.is_text() => {
            Type { code: tp::LONG_BLOB, collation: ty.collation, ..text }
        }
        // A date or a time.
        Value::Text(_) => Type { collation: LATIN1_SWEDISH_CI, ..text },
    }
}
