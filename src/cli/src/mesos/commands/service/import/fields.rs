//! A JSON object whose fields are removed as they are read, so that the unread ones can be named.

use serde_json::{Map, Value};

/// The input cannot be converted at all. The text never has a variable's value.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(pub String);

#[derive(Default)]
pub struct Fields {
    /// Where the object is in its app, such as `container.docker`.
    pub path: String,
    map: Map<String, Value>,
}

impl Fields {
    pub fn new(map: Map<String, Value>) -> Self {
        let path = String::new();
        Self { path, map }
    }

    pub fn path_of(&self, key: &str) -> String {
        if self.path.is_empty() {
            return key.to_owned();
        }
        format!("{}.{key}", self.path)
    }

    pub fn has(&self, key: &str) -> bool {
        self.map.get(key).is_some_and(|value| !value.is_null())
    }

    /// As in Marathon, a null is a missing field.
    pub fn take(&mut self, key: &str) -> Option<Value> {
        self.map.remove(key).filter(|value| !value.is_null())
    }

    /// Removes a field if it only states a default.
    pub fn skip_if(&mut self, key: &str, is_default: impl FnOnce(&Value) -> bool) {
        if self.map.get(key).is_some_and(is_default) {
            self.map.remove(key);
        }
    }

    fn typed<T>(
        &mut self,
        key: &str,
        expected: &str,
        convert: impl FnOnce(Value) -> Option<T>,
    ) -> Result<Option<T>, Invalid> {
        let converted = self.take(key).map(convert);
        let invalid = || Invalid(format!("'{}' must be {expected}", self.path_of(key)));
        converted.map(|value| value.ok_or_else(invalid)).transpose()
    }

    /// An empty string is a missing field.
    pub fn text(&mut self, key: &str) -> Result<Option<String>, Invalid> {
        let text = self.typed(key, "a string", string)?;
        Ok(text.filter(|text| !text.is_empty()))
    }

    /// One of Marathon's constants, in upper case.
    pub fn constant(&mut self, key: &str) -> Result<Option<String>, Invalid> {
        Ok(self.text(key)?.map(|text| text.to_ascii_uppercase()))
    }

    pub fn number(&mut self, key: &str) -> Result<Option<f64>, Invalid> {
        self.typed(key, "a number", |value| value.as_f64())
    }

    pub fn count(&mut self, key: &str) -> Result<Option<u32>, Invalid> {
        self.typed(key, "a whole number, 0 or more", count)
    }

    pub fn switch(&mut self, key: &str) -> Result<Option<bool>, Invalid> {
        self.typed(key, "true or false", |value| value.as_bool())
    }

    pub fn list<T>(
        &mut self,
        key: &str,
        expected: &str,
        item: impl FnMut(Value) -> Option<T>,
    ) -> Result<Option<Vec<T>>, Invalid> {
        let expected = format!("an array of {expected}");
        self.typed(key, &expected, |value| array(value, item))
    }

    pub fn texts(&mut self, key: &str) -> Result<Vec<String>, Invalid> {
        Ok(self.list(key, "strings", string)?.unwrap_or_default())
    }

    /// A missing object has no fields.
    pub fn object(&mut self, key: &str) -> Result<Self, Invalid> {
        let map = self.typed(key, "an object", object)?.unwrap_or_default();
        let path = self.path_of(key);
        Ok(Self { path, map })
    }

    pub fn objects(&mut self, key: &str) -> Result<Vec<Self>, Invalid> {
        let maps = self.list(key, "objects", object)?.unwrap_or_default();
        let numbered = maps.into_iter().enumerate().map(|(index, map)| Self {
            path: format!("{}[{index}]", self.path_of(key)),
            map,
        });
        Ok(numbered.collect())
    }

    pub fn into_entries(self) -> Map<String, Value> {
        self.map
    }

    /// The names of the unread fields that have any content.
    pub fn unread(&self) -> Vec<&str> {
        let stated = self.map.iter().filter(|(_, value)| match value {
            Value::Null => false,
            Value::Array(items) => !items.is_empty(),
            Value::Object(map) => !map.is_empty(),
            _ => true,
        });
        stated.map(|(key, _)| key.as_str()).collect()
    }
}

pub fn string(value: Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}

pub fn count(value: Value) -> Option<u32> {
    let number = value.as_f64()?;
    let whole = number as u32;
    (f64::from(whole) == number).then_some(whole)
}

pub fn array<T>(value: Value, item: impl FnMut(Value) -> Option<T>) -> Option<Vec<T>> {
    match value {
        Value::Array(items) => items.into_iter().map(item).collect(),
        _ => None,
    }
}

fn object(value: Value) -> Option<Map<String, Value>> {
    match value {
        Value::Object(map) => Some(map),
        _ => None,
    }
}
