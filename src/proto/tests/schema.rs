//! The schema under `include/` is upstream's: every message, field, number, type, label, default, oneof, map,
//! enum, deprecated mark and java option of the 1.11.0 schema, compared descriptor by descriptor.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto};
use serde_json::{Value, json};

fn recorded() -> Option<Vec<Value>> {
    let shared = std::env::var_os("MESOS_SHARED")
        .map_or_else(|| Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../shared"), PathBuf::from);
    let path = shared.join("upstream/schema.json");
    let Ok(text) = std::fs::read_to_string(&path) else {
        println!("SKIPPED: the recorded schema of Apache Mesos: {} absent", path.display());
        return None;
    };
    Some(serde_json::from_str(&text).unwrap())
}

/// Where a file of upstream's schema lies under `include/`.
fn our_path(upstream: &str) -> String {
    if upstream.starts_with("mesos/") || upstream.starts_with("google/") {
        upstream.to_owned()
    } else {
        format!("mesos/internal/{upstream}")
    }
}

fn compile(path: &str) -> FileDescriptorProto {
    let include = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../include");
    let set = protox::compile([path], [include]).unwrap_or_else(|e| panic!("{path}: {e}"));
    set.file.into_iter().find(|f| f.name() == path).unwrap()
}

fn type_text(field: &FieldDescriptorProto) -> String {
    match field.r#type() {
        Type::Message | Type::Enum => field.type_name().trim_start_matches('.').to_owned(),
        other => format!("{other:?}").to_lowercase(),
    }
}

fn field_row(message: &DescriptorProto, field: &FieldDescriptorProto) -> Value {
    let label = match field.label() {
        Label::Optional => "optional",
        Label::Required => "required",
        Label::Repeated => "repeated",
    };
    let mut row = vec![json!(field.number()), json!(field.name()), json!(label), json!(type_text(field))];
    if let Some(default) = &field.default_value {
        row.push(json!({ "default": default }));
    }
    if field.options.as_ref().is_some_and(|o| o.deprecated()) {
        row.push(json!({ "deprecated": true }));
    }
    if field.options.as_ref().is_some_and(|o| o.packed()) {
        row.push(json!({ "packed": true }));
    }
    if let Some(index) = field.oneof_index {
        row.push(json!({ "oneof": message.oneof_decl[index as usize].name() }));
    }
    Value::Array(row)
}

fn enum_row(scope: &str, e: &EnumDescriptorProto, rows: &mut BTreeMap<String, Value>) {
    let values: Vec<Value> = e.value.iter().map(|v| json!([v.name(), v.number()])).collect();
    let name = format!("{scope}.{}", e.name());
    rows.insert(name.clone(), json!({ "enum": name, "values": values }));
}

fn message_rows(scope: &str, message: &DescriptorProto, rows: &mut BTreeMap<String, Value>) {
    let name = format!("{scope}.{}", message.name());
    message.nested_type.iter().for_each(|m| message_rows(&name, m, rows));
    message.enum_type.iter().for_each(|e| enum_row(&name, e, rows));
    let fields: Vec<Value> = message.field.iter().map(|f| field_row(message, f)).collect();
    let mut row = json!({ "message": name, "fields": fields });
    if message.options.as_ref().is_some_and(|o| o.map_entry()) {
        row["map_entry"] = json!(true);
    }
    rows.insert(name, row);
}

fn compare_file(theirs: &Value) -> usize {
    let upstream_path = theirs["file"].as_str().unwrap();
    let ours = compile(&our_path(upstream_path));
    assert_eq!(ours.package(), theirs["package"], "{upstream_path}");
    let syntax = if ours.syntax().is_empty() { "proto2" } else { ours.syntax() };
    assert_eq!(syntax, theirs["syntax"], "{upstream_path}");
    let imports: Vec<String> = theirs["imports"].as_array().unwrap().iter().map(|i| our_path(i.as_str().unwrap())).collect();
    assert_eq!(ours.dependency, imports, "{upstream_path}");
    let options = ours.options.clone().unwrap_or_default();
    assert_eq!(options.java_package(), theirs["java_package"].as_str().unwrap_or(""), "{upstream_path}");
    assert_eq!(options.java_outer_classname(), theirs["java_outer_classname"].as_str().unwrap_or(""), "{upstream_path}");
    let services: Vec<&str> = ours.service.iter().map(|s| s.name()).collect();
    assert_eq!(json!(services), theirs["services"], "{upstream_path}");

    let mut rows = BTreeMap::new();
    ours.message_type.iter().for_each(|m| message_rows(ours.package(), m, &mut rows));
    ours.enum_type.iter().for_each(|e| enum_row(ours.package(), e, &mut rows));
    let types = theirs["types"].as_array().unwrap();
    assert_eq!(rows.len(), types.len(), "{upstream_path}: number of types");
    for theirs in types {
        let name = theirs.get("message").or(theirs.get("enum")).unwrap().as_str().unwrap();
        assert_eq!(rows.get(name), Some(theirs), "{upstream_path}: {name}");
    }
    types.len()
}

#[test]
fn every_type_of_the_recorded_schema_is_ours_to_the_number() {
    let Some(files) = recorded() else { return };
    let types: usize = files.iter().map(compare_file).sum();
    assert!(files.len() >= 52 && types > 1000, "{} files, {types} types", files.len());
}
