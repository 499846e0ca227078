//! Compiles the contract: prost messages, a constant for each method, and the table of required fields.

use std::error::Error;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::{env, fs};

use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorSet};

const PACKAGE: &str = "mesos.plugin.v1";

fn main() -> Result<(), Box<dyn Error>> {
    let root = PathBuf::from(env::var("CARGO_MANIFEST_DIR")?);
    println!("cargo::rerun-if-changed=proto");
    println!("cargo::rerun-if-changed=build.rs");
    let mut files = Vec::new();
    for entry in fs::read_dir(root.join("proto/mesos/plugin/v1"))? {
        files.push(entry?.path());
    }
    files.retain(|file| file.extension().is_some_and(|ending| ending == "proto"));
    files.sort();
    let descriptors = protox::compile(&files, [root.join("proto"), root.join("../../include")])?;
    fs::write(
        Path::new(&env::var("OUT_DIR")?).join("fields.rs"),
        field_table(&descriptors),
    )?;
    prost_build::Config::new()
        .extern_path(".mesos.v1", "::proto::mesos::v1")
        .extern_path(".mesos.slave", "::proto::mesos::slave")
        .btree_map(["."])
        .bytes(["."])
        .disable_comments(["."])
        .service_generator(Box::new(MethodConstants))
        .compile_fds(descriptors)?;
    Ok(())
}

/// Writes a module for each service, with a `Method` for each of its methods.
struct MethodConstants;

impl prost_build::ServiceGenerator for MethodConstants {
    fn generate(&mut self, service: prost_build::Service, out: &mut String) {
        let _ = writeln!(out, "pub mod {} {{", snake_case(&service.name));
        for method in &service.methods {
            assert!(
                !method.client_streaming && !method.server_streaming,
                "{} must be unary",
                method.proto_name
            );
            let outer = |name: &str| {
                if name.starts_with("::") {
                    name.to_owned()
                } else {
                    format!("super::{name}")
                }
            };
            let _ = writeln!(
                out,
                "pub const {}: crate::Method<{}, {}> = crate::Method::new(\"/{PACKAGE}.{}/{}\", {:?});",
                method.name.trim_start_matches("r#").to_uppercase(),
                outer(&method.input_type),
                outer(&method.output_type),
                service.proto_name,
                method.proto_name,
                method.output_proto_type.trim_start_matches('.'),
            );
        }
        out.push_str("}\n");
    }
}

fn snake_case(name: &str) -> String {
    let mut snake = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !snake.is_empty() {
            snake.push('_');
        }
        snake.push(letter.to_ascii_lowercase());
    }
    snake
}

/// Messages and enums by full name.
#[derive(Default)]
struct Types<'a> {
    messages: Vec<(String, &'a DescriptorProto)>,
    enums: Vec<(String, &'a EnumDescriptorProto)>,
}

impl<'a> Types<'a> {
    fn add(
        &mut self,
        scope: &str,
        messages: &'a [DescriptorProto],
        enums: &'a [EnumDescriptorProto],
    ) {
        self.enums.extend(
            enums
                .iter()
                .map(|one| (format!("{scope}.{}", one.name()), one)),
        );
        for message in messages {
            let name = format!("{scope}.{}", message.name());
            self.add(&name, &message.nested_type, &message.enum_type);
            self.messages.push((name, message));
        }
    }

    fn enum_numbers(&self, name: &str) -> Vec<i32> {
        let found = self.enums.iter().filter(|(known, _)| known == name);
        found
            .flat_map(|(_, one)| &one.value)
            .map(|value| value.number())
            .collect()
    }
}

/// The expression for `required::MESSAGES`.
fn field_table(descriptors: &FileDescriptorSet) -> String {
    let mut types = Types::default();
    for file in &descriptors.file {
        types.add(file.package(), &file.message_type, &file.enum_type);
    }
    let mut table = "&[\n".to_owned();
    for (name, message) in types
        .messages
        .iter()
        .filter(|(name, _)| name.starts_with(PACKAGE))
    {
        let _ = writeln!(table, "({name:?}, &[");
        for field in &message.field {
            let type_name = field.type_name().trim_start_matches('.');
            let content = match field.r#type() {
                Type::Message => format!("Message({type_name:?})"),
                Type::Enum => format!("Enum(&{:?})", types.enum_numbers(type_name)),
                _ => "Scalar".to_owned(),
            };
            let (number, name, required) = (
                field.number(),
                field.name(),
                field.label() == Label::Required,
            );
            let _ = writeln!(
                table,
                "Field {{ number: {number}, name: {name:?}, required: {required}, content: Content::{content} }},"
            );
        }
        table.push_str("]),\n");
    }
    table + "]"
}
