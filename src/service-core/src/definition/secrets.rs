//! `env-secret`: a variable whose value the agent's secret resolver looks up.

use serde::{Serialize, Serializer};

#[derive(Clone)]
pub struct Secret {
    pub name: String,
    pub key: Option<String>,
}

impl Secret {
    pub fn parse(reference: &str) -> Result<Self, &'static str> {
        let (name, key) = match reference.rsplit_once('#') {
            Some((name, key)) => (name, Some(key)),
            None => (reference, None),
        };
        if name.is_empty() || key == Some("") {
            return Err("expected NAME=SECRET[#KEY], such as DB_PASSWORD=shop/db#password");
        }

        Ok(Self {
            name: name.to_owned(),
            key: key.map(str::to_owned),
        })
    }
}

/// The version of a service depends on this form.
impl Serialize for Secret {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        (&self.name, &self.key).serialize(to)
    }
}
