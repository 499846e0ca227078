//! Flags and their values: any command line is accepted or refused, and a value that was read prints as text that
//! is read again.
#![no_main]

use std::collections::BTreeMap;

use libfuzzer_sys::fuzz_target;
use proto::mesos::{DomainInfo, internal::Firewall};
use stout::flags::{
    FilePath, JsonMessage, JsonObject, Outcome, SecurePathOrValue, Source, StandardFlags, Strings, TextMessage,
};
use stout::{Bytes, Duration, RateLimit, Version};

stout::flags! {
    /// One flag of each kind.
    pub struct Kinds {
        /// Kind.
        text: String = "", Implemented;
        /// Kind.
        number: i32 = 1, Implemented;
        /// Kind.
        port: Option<u16>, Implemented;
        /// Kind.
        large: u64 = 1u64, Implemented;
        /// Kind.
        fraction: f64 = 0.5, Implemented;
        /// Kind.
        yes: bool = true, Implemented;
        /// Kind.
        duration: Duration = Duration::from_secs(1), Implemented;
        /// Kind.
        bytes: Bytes = Bytes::gigabytes(2), DefaultOnly;
        /// Kind.
        object: Option<JsonObject>, Implemented;
        /// Kind.
        domain: Option<JsonMessage<DomainInfo>>, Implemented;
        /// Kind.
        rules: Option<TextMessage<Firewall>>, Implemented;
        /// Kind.
        path: Option<FilePath>, Implemented;
        /// Kind.
        secret: Option<SecurePathOrValue>, Implemented, deprecated "old";
        /// Kind.
        names: Option<Strings>, Implemented, alias "n";
        /// Kind.
        numbers: Option<Vec<u32>>, Implemented;
    }
}

stout::flag_groups! {
    /// A program.
    pub struct Program {
        /// Help and version.
        standard: StandardFlags = StandardFlags::defaults();
        /// The kinds.
        kinds: Kinds = Kinds::defaults();
    }
}

impl AsRef<StandardFlags> for Program {
    fn as_ref(&self) -> &StandardFlags {
        &self.standard
    }
}

fn values(text: &str) {
    if let Ok(duration) = Duration::parse(text) {
        let _ = duration.to_string();
        let _ = duration.to_std();
    }
    if let Ok(bytes) = Bytes::parse(text) {
        assert_eq!(Bytes::parse(&bytes.to_string()).as_ref(), Ok(&bytes));
    }
    if let Ok(version) = Version::parse(text) {
        assert_eq!(Version::parse(&version.to_string()).ok().as_ref(), Some(&version));
    }
    if let Ok(rate) = RateLimit::parse(text) {
        let _ = rate.per_second();
    }
    let _ = stout::flags::json::message::<DomainInfo>(text.as_bytes(), drop);
    let _ = stout::secrets::shown("zk", text);
    let _ = stout::room::of_json(text.as_bytes(), usize::MAX);
    let _ = proto::descriptor::MessageDescriptor::of::<DomainInfo>().map(|known| stout::room::of_protobuf(known, text.as_bytes(), usize::MAX));
    let _ = stout::number::numify::<i64>(text);
    let _ = stout::number::numify::<u16>(text);
    let _ = stout::number::numify_f64(text);
    let _ = stout::number::extract_f64(text);
}

/// Lines are arguments; those after an empty line are environment variables.
fn command_line(text: &str) {
    let mut lines = text.lines();
    let mut argv = vec!["program".to_owned()];
    argv.extend(lines.by_ref().take_while(|line| !line.is_empty()).map(str::to_owned));
    let pair = |line: &str| line.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()));
    let environment: BTreeMap<String, String> = lines.filter_map(pair).collect();
    let read_file = |path: &str| if path.len() < 3 { Err("no".to_owned()) } else { Ok(path.to_owned()) };
    let source = Source { argv: &argv, environment: &environment, prefix: Some("MESOS_"), read_file: &read_file };
    let defaults = Program::defaults();
    match stout::flags::run(defaults, &source) {
        Ok(Outcome::Run { flags, .. }) => {
            let _ = flags.effective();
            let _ = flags.to_environment("MESOS_");
        }
        Ok(Outcome::Print(_)) => {}
        Err(error) => {
            let _ = error.to_string();
        }
    }
}

fuzz_target!(|text: &str| {
    values(text);
    command_line(text);
});
