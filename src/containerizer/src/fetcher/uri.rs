//! What can be told about a URI without fetching it.
//!
//! Upstream: `Fetcher::basename`, `Fetcher::validateOutputFile`, `Fetcher::uriToLocalPath` in
//! `src/slave/containerizer/fetcher.cpp`.

use std::path::PathBuf;

use proto::mesos::CommandInfo;

/// The file name that a URI gets; the error says why it cannot be fetched.
pub fn basename(uri: &str) -> Result<String, String> {
    if uri.contains(['\\', '\'', '\0']) {
        return Err("Illegal characters in URI".to_owned());
    }
    match uri.find("://") {
        Some(index) if index > 1 => {
            let path = uri.get(index + 3..).unwrap_or_default();
            match path.find('/') {
                Some(slash) if path.len() > slash + 1 => Ok(path.rsplit('/').next().unwrap_or_default().to_owned()),
                _ => Err(format!("Malformed URI (missing path): {}", stout::secrets::uri(uri))),
            }
        }
        _ => Ok(uri.trim_end_matches('/').rsplit('/').next().unwrap_or_default().to_owned()),
    }
}

/// Refuses a command of which a URI cannot be fetched.
pub fn validate(command: &CommandInfo) -> Result<(), String> {
    for uri in &command.uris {
        basename(&uri.value)?;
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

/// The path of a file on this host; `None` for a URI that is elsewhere.
pub fn local_path(uri: &str, frameworks_home: &str) -> Option<PathBuf> {
    let path = match uri.strip_prefix("file://") {
        Some(path) => path.strip_prefix("localhost").unwrap_or(path),
        None if uri.contains("://") => return None,
        None => uri,
    };
    let path = if path.starts_with('/') { path.to_owned() } else { format!("{frameworks_home}/{path}") };
    Some(path.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::mesos::command_info::Uri;

    // upstream: FetcherTest.MalformedURI
    #[test]
    fn uris_that_cannot_be_fetched_are_refused() {
        assert_eq!(basename("http://host/a/b.tgz").unwrap(), "b.tgz");
        assert_eq!(basename("/a/b").unwrap(), "b");
        assert_eq!(basename("lala\\://nopath").unwrap_err(), "Illegal characters in URI");
        assert_eq!(basename("http://host").unwrap_err(), "Malformed URI (missing path): http://host");
        assert_eq!(basename("http://host/").unwrap_err(), "Malformed URI (missing path): http://host/");
    }

    // upstream: FetcherTest.AbsoluteCustomSubdirectoryFails
    #[test]
    fn an_output_file_outside_the_sandbox_is_refused() {
        let uri = Uri { value: "/a".to_owned(), output_file: Some("/b".to_owned()), ..Uri::default() };
        let command = CommandInfo { uris: vec![uri], ..CommandInfo::default() };
        assert_eq!(validate(&command).unwrap_err(), "URI output file must be within the sandbox directory");
    }

    #[test]
    fn only_files_of_this_host_have_a_path() {
        assert_eq!(local_path("http://host/a", ""), None);
        for uri in ["/home/a", "file:///home/a", "file://localhost/home/a", "a"] {
            assert_eq!(local_path(uri, "/home"), Some("/home/a".into()));
        }
    }
}
