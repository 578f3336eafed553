//! MySQL's rules for single values: their types, conversions and order.

pub(crate) mod comparison;
pub(crate) mod convert;
pub(crate) mod decimal;
pub(crate) mod temporal;
pub(crate) mod text;
pub(crate) mod types;
