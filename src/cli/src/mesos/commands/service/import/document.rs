//! Finds the apps in Marathon's JSON, and gives each a service's name.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::draft::NO_EQUIVALENT;
use super::fields::{Fields, Invalid};
use super::schema;

pub struct App {
    /// The absolute ID, such as `/shop/web`.
    pub id: String,
    pub fields: Fields,
}

#[derive(Default)]
pub struct Document {
    /// By the service's name.
    pub apps: BTreeMap<String, App>,
    /// What is lost outside the apps.
    pub losses: Vec<String>,
    pub warnings: Vec<String>,
}

pub fn parse(text: &str) -> Result<Document, Invalid> {
    let mut top = Fields::new(top_object(text)?);
    let mut document = Document::default();

    if ["apps", "groups", "pods"].iter().any(|key| top.has(key)) {
        document.add_group("", top)?;
    } else if top.has("app") {
        document.add_app("", top.object("app")?)?;
        document.report_unread("/", &top);
    } else {
        document.add_app("", top)?;
    }

    if document.apps.is_empty() && document.losses.is_empty() {
        return Err(Invalid("it has no app".to_owned()));
    }
    Ok(document)
}

fn top_object(text: &str) -> Result<Map<String, Value>, Invalid> {
    let value: Value = serde_json::from_str(text).map_err(|error| {
        let remark = stout::text::remark(text).map(|remark| format!(" ({remark})"));
        Invalid(format!("not JSON: {error}{}", remark.unwrap_or_default()))
    })?;
    match value {
        Value::Object(map) => Ok(map),
        Value::Array(_) => Ok(Map::from_iter([("apps".to_owned(), value)])),
        _ => Err(Invalid("expected an app, a group or a list of apps".into())),
    }
}

impl Document {
    fn add_group(&mut self, parent: &str, mut group: Fields) -> Result<(), Invalid> {
        let id = absolute(parent, &group.text("id")?.unwrap_or_default());
        for app in group.objects("apps")? {
            self.add_app(&id, app)?;
        }
        for mut pod in group.objects("pods")? {
            self.lose_pod(&absolute(&id, &pod.text("id")?.unwrap_or_default()));
        }
        for child in group.objects("groups")? {
            self.add_group(&id, child)?;
        }

        group.take("version");
        group.skip_if("enforceRole", |value| value == false);
        self.report_unread(&id, &group);
        Ok(())
    }

    fn add_app(&mut self, parent: &str, mut fields: Fields) -> Result<(), Invalid> {
        let Some(id) = fields.text("id")? else {
            return Err(Invalid(format!("'{}' is missing", fields.path_of("id"))));
        };
        let id = absolute(parent, &id);
        if fields.has("containers") {
            self.lose_pod(&id);
            return Ok(());
        }

        let name = id.trim_start_matches('/').replace('/', "-");
        if let Some(first) = self.apps.get(&name) {
            return Err(Invalid(format!(
                "both {} and {id} would become the service '{name}'. Change one ID in the JSON",
                first.id
            )));
        }
        fields.path.clear();
        self.apps.insert(name, App { id, fields });
        Ok(())
    }

    fn lose_pod(&mut self, id: &str) {
        self.losses.push(format!("{id}: pods are not supported"));
    }

    fn report_unread(&mut self, id: &str, group: &Fields) {
        for field in group.unread() {
            match schema::why_ignored(schema::GROUP, field) {
                Some(reason) => self.warnings.push(format!("{id}: {field}: {reason}")),
                None => self.losses.push(format!("{id}: {field}: {NO_EQUIVALENT}")),
            }
        }
    }
}

/// An ID without a leading slash is relative to its group.
fn absolute(parent: &str, id: &str) -> String {
    let parent = if id.starts_with('/') { "" } else { parent };
    let mut names = Vec::new();
    for name in parent.split('/').chain(id.split('/')) {
        match name {
            "" | "." => {}
            ".." => {
                names.pop();
            }
            _ => names.push(name),
        }
    }
    format!("/{}", names.join("/"))
}
