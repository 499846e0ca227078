//! Compiles the contract: prost messages, and a constant for each method.

use std::error::Error;
use std::fmt::Write as _;
use std::path::PathBuf;
use std::{env, fs};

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
