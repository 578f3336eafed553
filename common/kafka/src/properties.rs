//! Reads the properties of librdkafka from a section of a configuration file.

use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;
use serde_json::{Map, Value};

/// Properties of librdkafka, such as `compression.type` or `sasl.password`. `Debug` shows only
/// their names.
#[derive(Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Map<String, Value>")]
pub struct Properties(BTreeMap<String, String>);

impl Properties {
    /// Names and values, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// The value of a property.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// TOML reads `a.b = 1` as a table in a table, and `"a.b" = 1` as one key. Both name the same
    /// property.
    fn add(&mut self, prefix: &str, table: Map<String, Value>) -> Result<(), String> {
        for (key, value) in table {
            let name = format!("{prefix}{key}");
            let text = match value {
                Value::Object(inner) => {
                    self.add(&format!("{name}."), inner)?;
                    continue;
                }
                Value::String(text) => text,
                Value::Bool(_) | Value::Number(_) => value.to_string(),
                Value::Null | Value::Array(_) => {
                    return Err(format!(
                        "the Kafka setting {name} must be a text, a number, true or false"
                    ));
                }
            };
            if self.0.insert(name.clone(), text).is_some() {
                return Err(format!("the Kafka setting {name} is given twice"));
            }
        }
        Ok(())
    }
}

impl TryFrom<Map<String, Value>> for Properties {
    type Error = String;

    fn try_from(table: Map<String, Value>) -> Result<Self, String> {
        let mut properties = Properties::default();
        properties.add("", table)?;
        Ok(properties)
    }
}

impl<N: Into<String>, V: Into<String>> FromIterator<(N, V)> for Properties {
    fn from_iter<I: IntoIterator<Item = (N, V)>>(pairs: I) -> Self {
        Properties(pairs.into_iter().map(|(name, value)| (name.into(), value.into())).collect())
    }
}

impl fmt::Debug for Properties {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.keys()).finish()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn names_with_and_without_quotes_are_the_same_and_values_are_hidden() {
        let found: Properties = from_value(
            json!({"sasl": {"password": "secret"}, "linger.ms": 7, "log": {"queue": true}}),
        )
        .unwrap();
        let expected = [("sasl.password", "secret"), ("linger.ms", "7"), ("log.queue", "true")];
        assert_eq!(found, expected.into_iter().collect());
        assert!(!format!("{found:?}").contains("secret"));
        let refusal = |table| from_value::<Properties>(table).unwrap_err().to_string();
        assert!(refusal(json!({"a": {"b": 1}, "a.b": 2})).contains("a.b is given twice"));
        assert!(refusal(json!({"a": [1]})).contains("a must be a text, a number"));
    }
}
