//! `--uri`: files that the agent downloads into the sandbox.

use std::collections::BTreeSet;

use proto::mesos::v1::command_info::Uri;
use stout::downloads;

pub fn parse(text: &str) -> Result<String, &'static str> {
    if !text.contains("://") && !text.starts_with('/') {
        return Err("expected a URL, or an absolute path on the agent. \
            Local files are not uploaded");
    }
    if text.contains(['\\', '\'']) {
        return Err("agents refuse \\ and '. In a URL, write %5C and %27");
    }
    match file_name(text).as_str() {
        "" | "." | ".." => Err("it must end with a file name"),
        "stdout" | "stderr" => Err("that file would replace the task's output"),
        _ => Ok(text.to_owned()),
    }
}

/// Without the query, which the agent would make part of the name.
fn file_name(text: &str) -> String {
    let path = match text.split_once(['?', '#']) {
        Some((path, _)) if downloads::is_net(text) => path,
        _ => text,
    };
    downloads::basename(path).unwrap_or_default()
}

pub fn have_same_name(texts: &[String]) -> bool {
    let names: BTreeSet<_> = texts.iter().map(|text| file_name(text)).collect();
    names.len() < texts.len()
}

pub fn has_archive(texts: &[String]) -> bool {
    plain_files(texts).len() < texts.len()
}

/// The names of the files that stay as they are downloaded.
pub fn plain_files(texts: &[String]) -> Vec<String> {
    let names = texts.iter().map(|text| file_name(text));
    names.filter(|name| !downloads::is_archive(name)).collect()
}

/// An archive is unpacked, and any other file is made executable.
pub fn download(text: &str) -> Uri {
    let name = file_name(text);
    Uri {
        value: text.to_owned(),
        executable: Some(!downloads::is_archive(&name)),
        output_file: Some(name),
        ..Uri::default()
    }
}
