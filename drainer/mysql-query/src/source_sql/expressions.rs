//! Generates the SQL for expressions.

use binlog_catalog::sql::backtick;
use binlog_sql_client::literal::push_hex_digits;

use super::queries::{Writer, clause};
use crate::allowlist::is_harmless;
use crate::error::{SqlError, SqlResult};
use crate::tree::{Aggregate, CastType, Expr, Literal, UnaryOp, When};

impl Writer<'_> {
    pub(super) fn expr(&self, expr: &Expr) -> SqlResult<String> {
        let operation = match expr {
            Expr::Literal(value) => return literal(value),
            Expr::Column { table, name } => {
                return Ok(self.qualifier(table.as_ref())? + &backtick(name));
            }
            Expr::Variable(_) => return Err(SqlError::unsupported("a variable in this query")),
            Expr::Unit(unit) => return Ok((*unit).to_owned()),
            Expr::Call { name, args } => return self.call(name, args),
            Expr::Aggregate(aggregate) => return self.aggregate(aggregate),
            Expr::Cast { expr, to } => return Ok(cast(&self.expr(expr)?, to)),
            Expr::Unary { op, expr } => {
                let op = match op {
                    UnaryOp::Not => "NOT",
                    UnaryOp::Minus => "-",
                    UnaryOp::BitNot => "~",
                };
                format!("{op} {}", self.expr(expr)?)
            }
            Expr::Binary { left, op, right } => {
                format!("{} {} {}", self.expr(left)?, op.sql(), self.expr(right)?)
            }
            Expr::And(list) => self.each(list)?.join(" AND "),
            Expr::Or(list) => self.each(list)?.join(" OR "),
            Expr::Row(list) => self.each(list)?.join(", "),
            Expr::Is { expr, value } => {
                format!(
                    "{} IS {}",
                    self.expr(expr)?,
                    literal(&value.map_or(Literal::Null, Literal::Bool))?
                )
            }
            Expr::Between { expr, low, high } => {
                format!("{} BETWEEN {} AND {}", self.expr(expr)?, self.expr(low)?, self.expr(high)?)
            }
            Expr::InList { expr, list } => {
                format!("{} IN ({})", self.expr(expr)?, self.each(list)?.join(", "))
            }
            Expr::InQuery { expr, query } => {
                format!("{} IN ({})", self.expr(expr)?, self.query(query)?)
            }
            Expr::Like { expr, pattern, escape } => {
                like(&self.expr(expr)?, &self.expr(pattern)?, *escape)
            }
            Expr::Case { operand, branches, otherwise } => {
                self.case(operand.as_deref(), branches, otherwise.as_deref())?
            }
            Expr::Collate { expr, collation } => {
                format!("{} COLLATE {}", self.expr(expr)?, charset_name(collation))
            }
            Expr::Subquery(query) => self.query(query)?,
            Expr::Exists(query) => format!("EXISTS ({})", self.query(query)?),
        };
        Ok(format!("({operation})"))
    }

    fn each(&self, list: &[Expr]) -> SqlResult<Vec<String>> {
        list.iter().map(|expr| self.expr(expr)).collect()
    }

    fn case(
        &self,
        operand: Option<&Expr>,
        branches: &[When],
        otherwise: Option<&Expr>,
    ) -> SqlResult<String> {
        let mut sql = clause(" ", operand.as_slice(), |expr| self.expr(expr))?;
        for When { condition, result } in branches {
            sql += &format!(" WHEN {} THEN {}", self.expr(condition)?, self.expr(result)?);
        }
        sql += &clause(" ELSE ", otherwise.as_slice(), |expr| self.expr(expr))?;
        Ok(format!("CASE{sql} END"))
    }

    fn call(&self, name: &str, args: &[Expr]) -> SqlResult<String> {
        if !is_harmless(name) {
            return Err(SqlError::unsupported(format!("the function {name} in this query")));
        }
        let name = name.to_ascii_uppercase();
        Ok(match (name.as_str(), self.each(args)?.as_slice()) {
            ("DATE_ADD" | "DATE_SUB", [date, count, unit]) => {
                format!("{name}({date}, INTERVAL {count} {unit})")
            }
            ("LEFT" | "RIGHT", [text, count]) => format!("{name}({text}, {})", capped_count(count)),
            ("SUBSTRING", [text, from, count]) => {
                format!("{name}({text}, {from}, {})", capped_count(count))
            }
            ("EXTRACT", [unit, date]) => format!("EXTRACT({unit} FROM {date})"),
            ("TRIM", [text, part]) => format!("TRIM(BOTH {part} FROM {text})"),
            ("LTRIM", [text, part]) => format!("TRIM(LEADING {part} FROM {text})"),
            ("RTRIM", [text, part]) => format!("TRIM(TRAILING {part} FROM {text})"),
            (_, args) => format!("{name}({})", args.join(", ")),
        })
    }

    fn aggregate(&self, aggregate: &Aggregate) -> SqlResult<String> {
        let Aggregate { name, distinct, args, order_by, separator } = aggregate;
        let distinct = if *distinct { "DISTINCT " } else { "" };
        let args = if args.is_empty() { "*".to_owned() } else { self.each(args)?.join(", ") };
        let order_by = self.order_by(order_by)?;
        let separator = clause(" SEPARATOR ", separator.as_slice(), |text| Ok(string(text)))?;
        Ok(format!("{}({distinct}{args}{order_by}{separator})", name.to_ascii_uppercase()))
    }
}

/// Lowers a constant count of characters to one that no string reaches. In TiDB, the greatest
/// ones overflow, and give an empty string.
fn capped_count(count: &str) -> String {
    count.parse::<u64>().map_or_else(|_| count.to_owned(), |it| it.min(u32::MAX.into()).to_string())
}

/// Doubles quotes and backslashes, so the string ends at the same place in every `sql_mode`.
fn string(text: &str) -> String {
    format!("'{}'", text.replace('\\', r"\\").replace('\'', "''").replace('\0', r"\0"))
}

fn literal(value: &Literal) -> SqlResult<String> {
    let hex = |bytes: &[u8]| {
        let mut digits = String::new();
        push_hex_digits(&mut digits, bytes);
        digits
    };
    Ok(match value {
        Literal::Null => "NULL".to_owned(),
        Literal::Bool(true) => "TRUE".to_owned(),
        Literal::Bool(false) => "FALSE".to_owned(),
        Literal::Integer(number) => number.to_string(),
        // A parameter has not passed the lexer.
        Literal::Decimal(text) if is_decimal(text) => text.clone(),
        Literal::Float(number) if number.is_finite() => format!("{number:e}"),
        Literal::Decimal(_) | Literal::Float(_) => {
            return Err(SqlError::new(1367, "Illegal number found during parsing"));
        }
        Literal::Text(text) => string(text),
        // Unlike X'31', this is 1 where a number is needed.
        Literal::Bytes(bytes) => format!("UNHEX('{}')", hex(bytes)),
        Literal::Hex(bytes) => format!("X'{}'", hex(bytes)),
    })
}

fn is_decimal(text: &str) -> bool {
    let digits = text.strip_prefix('-').unwrap_or(text).replacen('.', "", 1);
    !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit())
}

fn like(text: &str, pattern: &str, escape: Option<char>) -> String {
    match escape {
        Some('\\') => format!("{text} LIKE {pattern}"),
        Some(escape) => format!("{text} LIKE {pattern} ESCAPE {}", string(&escape.to_string())),
        // To TiDB, an empty ESCAPE is a backslash.
        None => format!(r"{text} LIKE REPLACE({pattern}, '\\', '\\\\')"),
    }
}

/// Quotes the name of a character set or a collation. Every TiDB knows utf8mb3 as utf8.
fn charset_name(name: &str) -> String {
    string(&name.replace("utf8mb3", "utf8"))
}

fn cast(value: &str, to: &CastType) -> String {
    let sized = |name: &str, length: &Option<u32>| match length {
        Some(length) => format!("{name}({length})"),
        None => name.to_owned(),
    };
    let to: &str = match to {
        CastType::Char { length, charset, is_bin: true } => {
            let charset = charset.as_deref().unwrap_or("utf8mb4");
            let collation = charset_name(&format!("{charset}_bin"));
            let to = CastType::Char {
                length: *length,
                charset: Some(charset.to_owned()),
                is_bin: false,
            };
            return format!("({} COLLATE {collation})", cast(value, &to));
        }
        CastType::Char { length: None, charset: Some(charset), .. } => {
            return format!("CONVERT({value} USING {})", charset_name(charset));
        }
        CastType::Char { length: Some(length), charset: Some(charset), .. } => {
            &format!("CHAR({length}) CHARACTER SET {}", charset_name(charset))
        }
        CastType::Char { length, charset: None, .. } => &sized("CHAR", length),
        CastType::Binary { length } => &sized("BINARY", length),
        CastType::Decimal { precision, scale } => &format!("DECIMAL({precision}, {scale})"),
        CastType::Time { decimals } => &format!("TIME({decimals})"),
        CastType::DateTime { decimals } => &format!("DATETIME({decimals})"),
        CastType::Signed => "SIGNED",
        CastType::Unsigned => "UNSIGNED",
        CastType::Float => "FLOAT",
        CastType::Double => "DOUBLE",
        CastType::Date => "DATE",
        CastType::Year => "YEAR",
        CastType::Json => "JSON",
    };
    format!("CAST({value} AS {to})")
}
