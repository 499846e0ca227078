//! The versions of each service that a process has read from its files.
//!
//! After a failed update, they let the scheduler replace a lost replica with its own version.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::definition::Definitions;
use crate::template::Template;

const KEPT_VERSIONS: usize = 32;

/// By the name of the service, with the latest version last.
#[derive(Default)]
pub struct History(BTreeMap<String, Vec<Arc<Template>>>);

impl History {
    pub fn add(&mut self, definitions: &Definitions) {
        self.0.retain(|name, _| definitions.contains_key(name));
        for (name, definition) in definitions {
            let template = Template::new(definition);
            let known = self.0.entry(name.clone()).or_default();
            known.retain(|other| other.version != template.version);
            known.push(Arc::new(template));
            if known.len() > KEPT_VERSIONS {
                known.remove(0);
            }
        }
    }

    pub fn of(&self, name: &str) -> Vec<Arc<Template>> {
        self.0.get(name).cloned().unwrap_or_default()
    }
}
