//! Parses function arguments. Many functions have special syntax in MySQL.

use sqlparser::parser::Parser;

use super::dialect::Level;
use super::reader::Reader;
use super::words;
use crate::allowlist::AGGREGATES;
use crate::charset::Charset;
use crate::error::{SqlError, SqlResult};
use crate::tree::{Aggregate, BinaryOp, CastType, Expr, Order};

pub(super) fn call(name: &str, args: Vec<Expr>) -> Expr {
    Expr::Call { name: name.to_owned(), args }
}

impl Reader<'_> {
    /// Reads what is between the parentheses after `name`, which is in lower case.
    pub(super) fn arguments_of(&mut self, name: &str) -> SqlResult<Expr> {
        if let Some(name) = AGGREGATES.into_iter().find(|known| *known == name) {
            return self.aggregate(name);
        }
        match name {
            "exists" => self.query().map(Expr::Exists),
            "any" | "some" => Err(SqlError::unsupported("comparisons with ANY")),
            "row" => {
                let first = self.expr_before(",")?;
                Ok(Expr::Row([first].into_iter().chain(self.list(Self::expr)?).collect()))
            }
            "mod" => {
                let left = Box::new(self.expr_before(",")?);
                Ok(Expr::Binary { left, op: BinaryOp::Modulo, right: Box::new(self.expr()?) })
            }
            "cast" | "convert" => self.cast(name),
            "char" => {
                let bytes = call(name, self.list(Self::expr)?);
                if !self.take("using") {
                    return Ok(bytes);
                }
                Ok(Expr::Cast { expr: Box::new(bytes), to: self.string_type(None)? })
            }
            "position" => {
                let part = self.expr_above(Level::Predicate)?;
                self.expect("in")?;
                Ok(call("locate", vec![part, self.expr()?]))
            }
            "substring" | "substr" | "mid" => {
                let text = self.expr()?;
                let before_length = if self.is_at("from") { "for" } else { "," };
                self.expect_any(&["from", ","])?;
                let mut args = vec![text, self.expr()?];
                args.extend(self.after(before_length, Self::expr)?);
                Ok(call("substring", args))
            }
            "trim" => self.trim(),
            "ltrim" | "rtrim" => Ok(call(name, vec![self.expr()?])),
            "extract" => {
                let unit = self.unit()?;
                self.expect("from")?;
                Ok(call(name, vec![unit, self.expr()?]))
            }
            "timestampadd" | "timestampdiff" => {
                let unit = self.unit()?;
                self.expect(",")?;
                Ok(call(name, vec![unit, self.expr_before(",")?, self.expr()?]))
            }
            "date_add" | "date_sub" | "adddate" | "subdate" => self.date_arithmetic(name),
            _ if self.is_at(")") => Ok(call(name, Vec::new())),
            _ => Ok(call(name, self.list(Self::expr)?)),
        }
    }

    fn expr_before(&mut self, phrase: &str) -> SqlResult<Expr> {
        let expr = self.expr()?;
        self.expect(phrase)?;
        Ok(expr)
    }

    fn aggregate(&mut self, name: &'static str) -> SqlResult<Expr> {
        let distinct = !self.take("all") && self.take("distinct");
        let args = match name {
            "count" if distinct => self.list(Self::expr)?,
            "count" if self.take("*") => Vec::new(),
            "group_concat" => self.list(Self::expr)?,
            "json_objectagg" => vec![self.expr_before(",")?, self.expr()?],
            _ => vec![self.expr()?],
        };
        let mut aggregate =
            Aggregate { name, distinct, args, order_by: Vec::new(), separator: None };
        if name == "group_concat" {
            if self.take("order by") {
                aggregate.order_by = self.list(Self::order)?;
            }
            aggregate.separator = self.after("separator", Self::string)?;
        }
        Ok(Expr::Aggregate(Box::new(aggregate)))
    }

    fn order(&mut self) -> SqlResult<Order> {
        let order = self.by_library(Parser::parse_order_by_expr)?;
        self.convert_order(&order)
    }

    fn trim(&mut self) -> SqlResult<Expr> {
        let name = match self.tokens.spelling(self.at).to_ascii_lowercase().as_str() {
            "leading" => "ltrim",
            "trailing" => "rtrim",
            _ => "trim",
        };
        let has_side = self.take_any(&["leading", "trailing", "both"]);
        if has_side && self.take("from") {
            return Ok(call(name, vec![self.expr()?]));
        }
        let first = self.expr()?;
        match self.after("from", Self::expr)? {
            Some(text) => Ok(call(name, vec![text, first])),
            None if has_side => Err(self.error()),
            None => Ok(call(name, vec![first])),
        }
    }

    fn date_arithmetic(&mut self, name: &str) -> SqlResult<Expr> {
        let date = self.expr_before(",")?;
        let args = if matches!(name, "adddate" | "subdate") && !self.is_at("interval") {
            vec![date, self.expr()?, Expr::Unit("DAY")]
        } else {
            self.expect("interval")?;
            vec![date, self.expr()?, self.unit()?]
        };
        Ok(call(if matches!(name, "date_add" | "adddate") { "date_add" } else { "date_sub" }, args))
    }

    fn unit(&mut self) -> SqlResult<Expr> {
        self.at += 1;
        self.unit_at(self.at - 1)
    }

    pub(super) fn unit_at(&self, at: usize) -> SqlResult<Expr> {
        let word = self.tokens.spelling(at).to_ascii_uppercase();
        let unit = words::find(words::UNITS, word.strip_prefix("SQL_TSI_").unwrap_or(&word));
        unit.map(Expr::Unit).ok_or_else(|| self.tokens.syntax_error(at))
    }

    fn cast(&mut self, name: &str) -> SqlResult<Expr> {
        let expr = Box::new(self.expr()?);
        if name == "convert" && self.take("using") {
            return Ok(Expr::Cast { expr, to: self.string_type(None)? });
        }
        self.expect(if name == "cast" { "as" } else { "," })?;
        Ok(Expr::Cast { expr, to: self.cast_type()? })
    }

    fn cast_type(&mut self) -> SqlResult<CastType> {
        let start = self.at;
        let name = self.tokens.spelling(start).to_ascii_lowercase();
        self.at += 1;
        let mut sizes: Vec<u32> = Vec::new();
        if self.is_at("(") {
            sizes = self.in_parentheses(|reader| reader.list(Self::number))?;
        }
        let length = sizes.first().copied();
        Ok(match (name.as_str(), sizes.as_slice()) {
            ("signed" | "unsigned", []) => {
                self.take_any(&["integer", "int"]);
                if name == "signed" { CastType::Signed } else { CastType::Unsigned }
            }
            ("decimal" | "dec", [] | [_]) => decimal(length.unwrap_or(10), 0)?,
            ("decimal" | "dec", [precision, scale]) => decimal(*precision, *scale)?,
            ("float", [] | [..=24]) => CastType::Float,
            ("float", [..=53]) | ("real", []) => CastType::Double,
            ("double", []) => {
                self.take("precision");
                CastType::Double
            }
            ("char" | "character", [] | [_]) => self.char_type(length)?,
            ("nchar", [] | [_]) => {
                CastType::Char { length, charset: Some("utf8mb3".to_owned()), is_bin: false }
            }
            ("binary", [] | [_]) => CastType::Binary { length },
            ("date", []) => CastType::Date,
            ("time" | "datetime", [decimals @ (7..)]) => return Err(too_precise(*decimals, 6)),
            ("time", [] | [_]) => CastType::Time { decimals: length.unwrap_or(0) },
            ("datetime", [] | [_]) => CastType::DateTime { decimals: length.unwrap_or(0) },
            ("year", []) => CastType::Year,
            ("json", []) => CastType::Json,
            _ => return Err(self.tokens.syntax_error(start)),
        })
    }

    /// Reads what follows `CHAR(length)`. BINARY may come before or after the character set.
    fn char_type(&mut self, length: Option<u32>) -> SqlResult<CastType> {
        let begins_with_binary = self.take("binary");
        let mut to = if self.take_any(&["character set", "char set", "charset"]) {
            self.string_type(length)?
        } else {
            CastType::Char { length, charset: None, is_bin: false }
        };
        if let CastType::Char { is_bin, .. } = &mut to {
            *is_bin = begins_with_binary || self.take("binary");
        }
        Ok(to)
    }

    /// Reads the name of a character set, and returns the type of its strings.
    fn string_type(&mut self, length: Option<u32>) -> SqlResult<CastType> {
        let name = self.charset_name()?;
        match Charset::named(&name) {
            None => Err(SqlError::new(1115, format!("Unknown character set: '{name}'"))),
            Some(Charset::BINARY) => Ok(CastType::Binary { length }),
            Some(charset) => Ok(CastType::Char {
                length,
                charset: Some(charset.name().to_owned()),
                is_bin: false,
            }),
        }
    }
}

fn decimal(precision: u32, scale: u32) -> SqlResult<CastType> {
    if precision < scale {
        Err(SqlError::new(1427, "For decimal(M,D), M must be >= D"))
    } else if precision > 65 {
        Err(too_precise(precision, 65))
    } else if scale > 30 {
        Err(SqlError::new(1425, format!("Too big scale {scale} specified. Maximum is 30.")))
    } else {
        Ok(CastType::Decimal { precision: if precision == 0 { 10 } else { precision }, scale })
    }
}

fn too_precise(precision: u32, limit: u32) -> SqlError {
    SqlError::new(1426, format!("Too-big precision {precision} specified. Maximum is {limit}."))
}
