//! Writes the numbers of all fields as constants, for who writes messages field by field.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use prost_types::{DescriptorProto, FileDescriptorSet};

/// A package or a message, which has the same place in the tree as its types have in the generated ones.
#[derive(Default)]
struct Module {
    inner: BTreeMap<String, Module>,
    fields: Vec<(String, i32)>,
}

impl Module {
    fn message(&mut self, message: &DescriptorProto) {
        let module = self.inner.entry(snake_case(message.name())).or_default();
        module.fields = message.field.iter().map(|field| (field.name().to_uppercase(), field.number())).collect();
        message.nested_type.iter().for_each(|nested| module.message(nested));
    }

    fn write(&self, out: &mut String) {
        for (name, number) in &self.fields {
            let _ = writeln!(out, "pub const {name}: u32 = {number};");
        }
        for (name, module) in &self.inner {
            let _ = writeln!(out, "pub mod {name} {{");
            module.write(out);
            out.push_str("}\n");
        }
    }
}

/// `GetState` as `get_state`, `TaskID` as `task_id`.
fn snake_case(name: &str) -> String {
    let letters: Vec<char> = name.chars().collect();
    let mut snake = String::new();
    for (at, letter) in letters.iter().enumerate() {
        let after_small = at > 0 && !letters[at - 1].is_uppercase();
        let before_small = at > 0 && letters.get(at + 1).is_some_and(|next| next.is_lowercase());
        if letter.is_uppercase() && (after_small || before_small) {
            snake.push('_');
        }
        snake.extend(letter.to_lowercase());
    }
    snake
}

/// Those of Mesos's own v0 messages.
pub fn generate(set: &FileDescriptorSet) -> String {
    let mut root = Module::default();
    for file in set.file.iter().filter(|file| matches!(file.package(), "mesos" | "mesos.master" | "mesos.scheduler" | "mesos.internal")) {
        let module = file.package().split('.').fold(&mut root, |module, name| module.inner.entry(name.to_owned()).or_default());
        file.message_type.iter().for_each(|message| module.message(message));
    }
    let mut out = String::new();
    root.write(&mut out);
    out
}
