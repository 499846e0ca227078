//! What can be told about a URI without fetching it.
//!
//! Upstream: `Fetcher::validateOutputFile` in `src/slave/containerizer/fetcher.cpp`.

use launch::fetcher::basename;
use proto::mesos::CommandInfo;

/// Refuses a command of which a URI cannot be fetched.
pub fn validate(command: &CommandInfo) -> Result<(), String> {
    for uri in &command.uris {
        basename(&uri.value)?;
        let is_inline = stout::downloads::inline_content(&uri.value).is_some();
        if is_inline && (uri.output_file.is_none() || uri.cache()) {
            return Err("A data: URI needs an output file, and cannot be cached".to_owned());
        }
        match uri.output_file.as_deref() {
            Some("") => return Err("URI output file path is empty".to_owned()),
            Some(path) if path.starts_with('/') => {
                return Err("URI output file must be within the sandbox directory".to_owned());
            }
            Some(_) | None => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::mesos::command_info::Uri;

    // upstream: FetcherTest.AbsoluteCustomSubdirectoryFails
    #[test]
    fn an_output_file_outside_the_sandbox_is_refused() {
        let uri = Uri { value: "/a".to_owned(), output_file: Some("/b".to_owned()), ..Uri::default() };
        let command = CommandInfo { uris: vec![uri], ..CommandInfo::default() };
        assert_eq!(validate(&command).unwrap_err(), "URI output file must be within the sandbox directory");
    }
}
