//! The words of a one-line command. The simulator uses this file and `build.rs`, too.

use std::collections::BTreeMap;

/// The words of a command: positional ones, and `key=value`.
pub struct Words {
    pub plain: Vec<String>,
    pub keys: BTreeMap<String, String>,
}

impl Words {
    pub fn new(line: &str) -> Self {
        let mut words = Self {
            plain: Vec::new(),
            keys: BTreeMap::new(),
        };
        for word in line.split_whitespace() {
            match word.split_once('=') {
                Some((key, value)) => {
                    words.keys.insert(key.to_owned(), value.to_owned());
                }
                None => words.plain.push(word.to_owned()),
            }
        }
        words
    }

    /// A positional word; it must be there.
    pub fn at(&self, index: usize) -> &str {
        self.plain
            .get(index)
            .unwrap_or_else(|| panic!("word {index} is missing in {:?}", self.plain))
    }

    pub fn key(&self, key: &str) -> Option<&str> {
        self.keys.get(key).map(String::as_str)
    }

    pub fn has(&self, word: &str) -> bool {
        self.plain.iter().any(|plain| plain == word)
    }

    pub fn list(&self, key: &str) -> Vec<&str> {
        self.key(key)
            .map(|list| list.split(',').filter(|item| !item.is_empty()).collect())
            .unwrap_or_default()
    }
}
