//! Compiles `include/mesos/**/*.proto` without protoc: prost structs, and the descriptor tables
//! (`tables.rs`) from which the required-field check and the JSON mapping work.

#[path = "src/name_index.rs"]
mod name_index;
#[path = "build/numbers.rs"]
mod numbers;
#[path = "build/tables.rs"]
mod tables;

use std::error::Error;
use std::path::{Path, PathBuf};
use std::{env, fs};

use prost_types::{EnumValueDescriptorProto, FileDescriptorSet};

fn proto_files(dir: &Path, found: &mut Vec<PathBuf>) -> Result<(), Box<dyn Error>> {
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            proto_files(&path, found)?;
        } else if path.extension().is_some_and(|e| e == "proto") {
            found.push(path);
        }
    }
    Ok(())
}

/// prost leaves out values of maps that equal the default of their type, and with them required fields: peers refuse
/// `limits: {"cpus": 0}` without its zero. An amount that is not a number equals nothing. No default is ever decoded, since
/// the field is required.
fn write_zeros_in_maps(descriptors: &mut FileDescriptorSet) {
    let values = descriptors.file.iter_mut().flat_map(|file| &mut file.message_type).filter(|message| message.name() == "Value");
    let scalars = values.flat_map(|value| &mut value.nested_type).filter(|message| message.name() == "Scalar");
    scalars.flat_map(|scalar| &mut scalar.field).for_each(|field| field.default_value = Some("nan".to_owned()));
}

/// Large parts that few messages have: on their own, so that lists of messages without them stay small.
const APART: [&str; 4] = [".mesos.Resource.disk", ".mesos.Task.container", ".mesos.Task.discovery", ".mesos.Task.health_check"];

fn is_scheduler_only() -> bool {
    env::var_os("CARGO_FEATURE_SCHEDULER_SCHEMA").is_some() && env::var_os("CARGO_FEATURE_WHOLE_SCHEMA").is_none()
}

/// The tables also describe the plug-in contract, for the required-field check. The crate `plugins` generates its structs.
fn with_plugin_contract(schema: &[PathBuf], include: &Path) -> Result<FileDescriptorSet, Box<dyn Error>> {
    let contract = Path::new(env!("CARGO_MANIFEST_DIR")).join("../plugins/proto");
    let mut files = schema.to_vec();
    if !is_scheduler_only() {
        println!("cargo::rerun-if-changed={}", contract.display());
        proto_files(&contract, &mut files)?;
    }
    Ok(protox::compile(&files, [include, &contract])?)
}

/// Mesos 1.12 added these to `CapabilityInfo.Capability`.
const NEWER_CAPABILITIES: [(&str, i32); 3] = [("PERFMON", 1038), ("BPF", 1039), ("CHECKPOINT_RESTORE", 1040)];

/// Only the tables get them, so that decoding and JSON keep the values while the schema and the generated enums stay those of 1.11.0.
fn with_newer_capabilities(mut descriptors: FileDescriptorSet) -> FileDescriptorSet {
    let infos = descriptors.file.iter_mut().flat_map(|file| &mut file.message_type).filter(|message| message.name() == "CapabilityInfo");
    for capability in infos.flat_map(|info| &mut info.enum_type) {
        let value = |(name, number): (&str, i32)| EnumValueDescriptorProto { name: Some(name.to_owned()), number: Some(number), options: None };
        capability.value.extend(NEWER_CAPABILITIES.map(value));
    }
    descriptors
}

fn main() -> Result<(), Box<dyn Error>> {
    let include = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../include");
    println!("cargo::rerun-if-changed={}", include.display());
    println!("cargo::rerun-if-changed=build");
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-changed=src/name_index.rs");
    let mut files = Vec::new();
    proto_files(&include.join("mesos"), &mut files)?;
    files.sort();
    if is_scheduler_only() {
        files.retain(|file| file.ends_with("v1/scheduler/scheduler.proto"));
    }
    let out = PathBuf::from(env::var("OUT_DIR")?);
    let mut descriptors = protox::compile(&files, [&include])?;
    fs::write(out.join("tables.rs"), tables::generate(&with_newer_capabilities(with_plugin_contract(&files, &include)?))?)?;
    fs::write(out.join("numbers.rs"), numbers::generate(&descriptors))?;
    write_zeros_in_maps(&mut descriptors);
    let mut config = prost_build::Config::new();
    APART.iter().for_each(|field| {
        config.boxed(field);
    });
    config
        .include_file("schema.rs")
        .enable_type_names()
        .btree_map(["."])
        .bytes(["."])
        .disable_comments(["."])
        .compile_fds(descriptors)?;
    Ok(())
}
