//! Splits a client's bytes into tokens, by the rules of MySQL 8.0.

use super::limits::{self, MAX_TOKENS};
use super::mode::Mode;
use super::tokens::{Kind, NOT_IN, Token, Tokens, syntax_error};
use crate::charset::Charset;
use crate::error::{SqlError, SqlResult};
use crate::tree::{Literal, Scope, Variable};

/// The version that the MySQL port announces. `/*!80041 ... */` is a comment.
pub(super) const VERSION: u32 = 80040;

/// Each symbol comes before the shorter symbols with which it begins.
const SYMBOLS: [&str; 32] = [
    "(", ")", ",", ".", "=", "<=>", "->>", "<=", ">=", "<>", "!=", "<<", ">>", "&&", "||", ":=",
    "->", "<", ">", "+", "-", "*", "/", "%", "&", "|", "^", "~", "!", ":", "{", "}",
];

/// Takes the first statement from `rest`, with its semicolon.
pub(super) fn take_statement(rest: &mut &[u8], mode: Mode) -> SqlResult<Tokens> {
    let mut lexer = Lexer {
        source: rest,
        mode,
        at: 0,
        start: 0,
        list: Vec::new(),
        open: Vec::new(),
        parameters: 0,
        is_in_executable_comment: false,
    };
    lexer.run()?;
    let Lexer { at, list, .. } = lexer;
    let source = rest[..at].to_vec();
    *rest = rest.get(at + 1..).unwrap_or_default();
    Ok(Tokens { list, source, mode })
}

pub(super) fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t'..=b'\r')
}

fn is_in_word(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..)
}

fn count_digits(bytes: &[u8]) -> usize {
    bytes.iter().take_while(|byte| byte.is_ascii_digit()).count()
}

struct Lexer<'a> {
    source: &'a [u8],
    mode: Mode,
    at: usize,
    /// Where the current token or comment begins.
    start: usize,
    list: Vec<Token>,
    /// The indexes of the parentheses that are open.
    open: Vec<usize>,
    parameters: usize,
    is_in_executable_comment: bool,
}

impl<'a> Lexer<'a> {
    fn rest(&self) -> &'a [u8] {
        &self.source[self.at..]
    }

    fn advance(&mut self, length: usize) -> &'a [u8] {
        self.at += length;
        &self.source[self.at - length..self.at]
    }

    fn take(&mut self, text: &str) -> bool {
        let head = self.rest().get(..text.len());
        let is_next = head.is_some_and(|head| head.eq_ignore_ascii_case(text.as_bytes()));
        if is_next {
            self.at += text.len();
        }
        is_next
    }

    fn take_while(&mut self, wanted: fn(&u8) -> bool) -> &'a [u8] {
        let start = self.at;
        while self.rest().first().is_some_and(wanted) {
            self.at += self.mode.step(self.rest());
        }
        &self.source[start..self.at]
    }

    fn error(&self) -> SqlError {
        syntax_error(self.source, self.start, self.mode)
    }

    fn run(&mut self) -> SqlResult<()> {
        loop {
            self.start = self.at;
            match self.rest() {
                [b';', ..] if self.list.is_empty() => return Err(self.error()),
                [] | [b';', ..] => break,
                [byte, ..] if is_space(*byte) => self.at += 1,
                [b'#', ..] | [b'-', b'-'] | [b'-', b'-', ..=b' ' | 0x7f, ..] => {
                    self.take_while(|byte| *byte != b'\n');
                }
                [b'/', b'*', ..] => self.comment()?,
                [b'*', b'/', ..] if self.is_in_executable_comment => {
                    self.at += 2;
                    self.is_in_executable_comment = false;
                }
                _ => {
                    let kind = self.token()?;
                    self.push(kind)?;
                }
            }
        }
        if self.is_in_executable_comment || !self.open.is_empty() {
            return Err(self.error());
        }
        Ok(())
    }

    fn push(&mut self, kind: Kind) -> SqlResult<()> {
        let index = self.list.len();
        limits::check_count(index + 1, MAX_TOKENS, "tokens")?;
        match kind {
            Kind::Symbol("(") => self.open.push(index),
            Kind::Symbol(")") => {
                let opener = self.open.pop().ok_or_else(|| self.error())?;
                self.list[opener].closer = Some(index);
            }
            _ => {}
        }
        self.list.push(Token { kind, bytes: self.start..self.at, closer: None });
        Ok(())
    }

    /// Makes the last token a part of the current one, if it is a word that `read` accepts.
    fn absorb_word<T>(&mut self, read: impl Fn(&str) -> Option<T>) -> Option<T> {
        let Kind::Word(word) = &self.list.last()?.kind else { return None };
        let value = read(word)?;
        self.start = self.list.pop()?.bytes.start;
        Some(value)
    }

    /// Enters `/*!` if its version allows. Skips all others, also hints, `/*M!` and `/*T!`.
    fn comment(&mut self) -> SqlResult<()> {
        self.at += 2;
        let has_version = self.take("!");
        if has_version && self.version() <= VERSION {
            self.is_in_executable_comment = true;
            return Ok(());
        }
        // Only a comment with a version can contain another one.
        let mut depth = 1;
        while depth > 0 {
            if self.take("*/") {
                depth -= 1;
            } else if has_version && depth == 1 && self.take("/*") {
                depth += 1;
            } else if self.rest().is_empty() {
                return Err(self.error());
            } else {
                self.at += 1;
            }
        }
        Ok(())
    }

    fn version(&mut self) -> u32 {
        let length = match count_digits(self.rest()) {
            ..=4 => 0,
            6 if self.rest().get(6).copied().is_some_and(is_space) => 6,
            _ => 5,
        };
        self.advance(length).iter().fold(0, |number, digit| number * 10 + u32::from(digit - b'0'))
    }

    fn token(&mut self) -> SqlResult<Kind> {
        let attached = self.list.last().filter(|last| last.bytes.end == self.at);
        let attached = attached.map(|last| &last.kind);
        let follows_dot = matches!(attached, Some(Kind::Symbol(".")));
        let follows_name = matches!(attached, Some(Kind::Name(_)));
        match self.rest() {
            [byte, ..] if follows_dot && is_in_word(byte) => self.bare_name().map(Kind::Name),
            [b'`', ..] => self.quoted_name().map(Kind::Name),
            [b'"', ..] if self.mode.ansi_quotes => self.quoted_name().map(Kind::Name),
            [b'\'' | b'"', ..] | [b'n' | b'N', b'\'', ..] => self.string(),
            [b'x' | b'X' | b'b' | b'B', b'\'', ..] => self.quoted_digits(),
            [b'@', ..] => self.variable().map(Kind::Variable),
            [b'?', rest @ ..] if !rest.first().is_some_and(is_in_word) => {
                self.at += 1;
                self.parameters += 1;
                Ok(Kind::Parameter(self.parameters - 1))
            }
            [b'0'..=b'9', ..] => self.number(),
            [b'.', b'0'..=b'9', ..] if !follows_name => self.number(),
            [byte, ..] if is_in_word(byte) => self.word(),
            _ => {
                let symbol = SYMBOLS.into_iter().find(|symbol| self.take(symbol));
                symbol.map(Kind::Symbol).ok_or_else(|| self.error())
            }
        }
    }

    fn word(&mut self) -> SqlResult<Kind> {
        let word = self.bare_name()?;
        let hex = word.strip_prefix("0x").and_then(|digits| pack(digits.as_bytes(), 16));
        let bytes = hex.or_else(|| pack(word.strip_prefix("0b")?.as_bytes(), 2));
        if let Some(bytes) = bytes.filter(|bytes| !bytes.is_empty()) {
            return self.literal_after_introducer(bytes, |bytes| Ok(Literal::Hex(bytes)));
        }
        let not = |last: &str| last.eq_ignore_ascii_case("not").then_some(());
        Ok(if matches!(self.rest(), [b'.', next, ..] if is_in_word(next)) {
            Kind::Name(word)
        } else if word.eq_ignore_ascii_case("in") && self.absorb_word(not).is_some() {
            Kind::Symbol(NOT_IN)
        } else {
            Kind::Word(word)
        })
    }

    fn bare_name(&mut self) -> SqlResult<String> {
        let bytes = self.take_while(is_in_word);
        self.name(bytes)
    }

    fn quoted_name(&mut self) -> SqlResult<String> {
        let bytes = self.quoted(false)?;
        self.name(&bytes)
    }

    fn name(&self, bytes: &[u8]) -> SqlResult<String> {
        let name = self.mode.decode(bytes).filter(|name| !name.contains('\0'));
        name.ok_or_else(|| invalid(self.mode.charset))
    }

    /// Takes what begins with a quote, and returns its content.
    fn quoted(&mut self, has_escapes: bool) -> SqlResult<Vec<u8>> {
        let quote = self.advance(1)[0];
        let mut content = Vec::new();
        loop {
            match *self.rest() {
                [] => return Err(self.error()),
                // LIKE needs these two backslashes.
                [b'\\', b'%' | b'_', ..] if has_escapes => content.extend(self.advance(2)),
                [b'\\', _, ..] if has_escapes => content.push(unescape(self.advance(2)[1])),
                [first, second, ..] if first == quote && second == quote => {
                    content.push(self.advance(2)[0]);
                }
                [first, ..] if first == quote => {
                    self.at += 1;
                    return Ok(content);
                }
                _ => content.extend(self.advance(self.mode.step(self.rest()))),
            }
        }
    }

    fn string(&mut self) -> SqlResult<Kind> {
        // N'...' is UTF-8, whatever the client's character set is.
        let charset = if self.take("n") { Charset::UTF8MB4 } else { self.mode.charset };
        let bytes = self.quoted(!self.mode.no_backslash_escapes)?;
        self.literal_after_introducer(bytes, |bytes| match charset.decode(&bytes) {
            Some(text) => Ok(Literal::Text(text.into())),
            None if charset.has_mapping() => Ok(Literal::Bytes(bytes)),
            None => Err(invalid(charset)),
        })
    }

    /// `x'41'` or `b'1'`.
    fn quoted_digits(&mut self) -> SqlResult<Kind> {
        let radix = if self.advance(2)[0].eq_ignore_ascii_case(&b'x') { 16 } else { 2 };
        let digits = self.take_while(u8::is_ascii_hexdigit);
        let is_whole = self.take("'") && (radix == 2 || digits.len().is_multiple_of(2));
        let bytes = pack(digits, radix).filter(|_| is_whole).ok_or_else(|| self.error())?;
        self.literal_after_introducer(bytes, |bytes| Ok(Literal::Hex(bytes)))
    }

    /// Reads `bytes` in the character set of an introducer such as `_latin1`, or else by `plain`.
    fn literal_after_introducer(
        &mut self,
        bytes: Vec<u8>,
        plain: impl FnOnce(Vec<u8>) -> SqlResult<Literal>,
    ) -> SqlResult<Kind> {
        let literal = match self.absorb_word(|word| Charset::named(word.strip_prefix('_')?)) {
            None => plain(bytes)?,
            Some(Charset::BINARY) => Literal::Bytes(bytes),
            Some(charset) => {
                Literal::Text(charset.decode(&bytes).ok_or_else(|| invalid(charset))?.into())
            }
        };
        Ok(Kind::Literal(literal))
    }

    /// Takes a number, or a word that begins with digits. `1e0INTO` is two tokens, `1INTO` is one.
    fn number(&mut self) -> SqlResult<Kind> {
        self.take_while(u8::is_ascii_digit);
        let has_point = self.take(".");
        self.take_while(u8::is_ascii_digit);
        let exponent_mark = match self.rest() {
            [b'e' | b'E', b'0'..=b'9', ..] => 1,
            [b'e' | b'E', b'+' | b'-', b'0'..=b'9', ..] => 2,
            [b'e' | b'E', ..] if has_point => return Err(self.error()),
            [next, ..] if !has_point && is_in_word(next) => {
                self.at = self.start;
                return self.word();
            }
            _ => 0,
        };
        self.at += exponent_mark;
        self.take_while(u8::is_ascii_digit);
        let text = String::from_utf8_lossy(&self.source[self.start..self.at]);
        let literal = if exponent_mark > 0 {
            let number = text.parse().ok().filter(|number: &f64| number.is_finite());
            let illegal = || SqlError::new(1367, "Illegal double value found during parsing");
            Literal::Float(number.ok_or_else(illegal)?)
        } else if let Ok(number) = text.parse::<u64>() {
            Literal::Integer(number.into())
        } else {
            let digits = text.trim_start_matches('0');
            let zero = if digits.starts_with('.') { "0" } else { "" };
            Literal::Decimal(format!("{zero}{}", digits.trim_end_matches('.')))
        };
        Ok(Kind::Literal(literal))
    }

    fn variable(&mut self) -> SqlResult<Variable> {
        self.at += 1;
        if !self.take("@") {
            return self.variable_name().map(Variable::User);
        }
        let scope = if self.take("global.") {
            Some(Scope::Global)
        } else if self.take("session.") || self.take("local.") {
            Some(Scope::Session)
        } else if self.take("persist.") || self.take("persist_only.") {
            return Err(SqlError::read_only());
        } else {
            None
        };
        Ok(Variable::System { scope, name: self.variable_name()? })
    }

    fn variable_name(&mut self) -> SqlResult<String> {
        let bytes = match self.rest() {
            [b'`', ..] => self.quoted(false)?,
            [b'\'' | b'"', ..] => self.quoted(!self.mode.no_backslash_escapes)?,
            [byte, ..] if is_in_word(byte) => {
                self.take_while(|byte| is_in_word(byte) || *byte == b'.').to_vec()
            }
            _ => return Err(self.error()),
        };
        Ok(self.name(&bytes)?.to_lowercase())
    }
}

fn invalid(charset: Charset) -> SqlError {
    SqlError::new(1300, format!("Invalid {} character string", charset.name()))
}

fn unescape(byte: u8) -> u8 {
    match byte {
        b'0' => 0,
        b'b' => 0x08,
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'Z' => 0x1a,
        other => other,
    }
}

/// Makes bytes of binary or hexadecimal digits. The first byte may have fewer digits.
fn pack(digits: &[u8], radix: u32) -> Option<Vec<u8>> {
    let byte = |digits: &[u8]| u8::from_str_radix(str::from_utf8(digits).ok()?, radix).ok();
    digits.rchunks(if radix == 2 { 8 } else { 2 }).rev().map(byte).collect()
}
