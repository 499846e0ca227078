//! What a URI says about itself: the name of its file, and its path if it is one of this host.
//!
//! Upstream: the static functions of `Fetcher` in `src/slave/containerizer/fetcher.cpp`.

/// The name of the file that a URI becomes; the error says why it cannot be fetched.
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

/// The path of a local file; nothing for a URI of another host.
pub fn local_path(uri: &str, frameworks_home: Option<&str>) -> Result<Option<String>, String> {
    let (path, is_file_uri) = match uri.strip_prefix("file://") {
        Some(path) => (path, true),
        None if uri.contains("://") => return Ok(None),
        None => (uri, false),
    };
    // Apache Mesos also drops this name from a URI that has no scheme.
    let path = path.strip_prefix("localhost").unwrap_or(path);
    if path.starts_with('/') {
        return Ok(Some(path.to_owned()));
    }
    if is_file_uri {
        return Err("File URI only supports absolute paths".to_owned());
    }
    match frameworks_home.filter(|home| !home.is_empty()) {
        Some(home) => Ok(Some(format!("{}/{path}", home.trim_end_matches('/')))),
        None => Err("A relative path was passed for the resource but the Mesos framework home was not specified. \
                     Please either provide this config option or avoid using a relative path"
            .to_owned()),
    }
}

/// Whether `curl` is asked for it.
pub fn is_net(uri: &str) -> bool {
    ["http://", "https://", "ftp://", "ftps://"].iter().any(|scheme| uri.starts_with(scheme))
}

#[cfg(test)]
mod tests {
    use super::*;

    // upstream: FetcherTest.MalformedURI, FetcherTest.AbsoluteFilePath
    #[test]
    fn the_name_is_what_follows_the_last_slash() {
        assert_eq!(basename("http://host/a/b.tgz"), Ok("b.tgz".to_owned()));
        assert_eq!(basename("/a/b"), Ok("b".to_owned()));
        assert_eq!(basename("b"), Ok("b".to_owned()));
        assert_eq!(basename("lala://nope"), Err("Malformed URI (missing path): lala://nope".to_owned()));
        assert_eq!(basename("http://host/"), Err("Malformed URI (missing path): http://host/".to_owned()));
        assert_eq!(basename("/a/b'c"), Err("Illegal characters in URI".to_owned()));
    }

    // upstream: FetcherTest.FileLocalhostURI, FetcherTest.RelativeFilePath
    #[test]
    fn a_local_path_is_absolute_or_below_the_frameworks_home() {
        assert_eq!(local_path("file:///a/b", None), Ok(Some("/a/b".to_owned())));
        assert_eq!(local_path("file://localhost/a/b", None), Ok(Some("/a/b".to_owned())));
        assert_eq!(local_path("/a/b", None), Ok(Some("/a/b".to_owned())));
        assert_eq!(local_path("a", Some("/home")), Ok(Some("/home/a".to_owned())));
        assert_eq!(local_path("localhost/a", Some("/home")), Ok(Some("/a".to_owned())));
        assert_eq!(local_path("http://h/a", None), Ok(None));
        assert_eq!(local_path("file://a/b", None), Err("File URI only supports absolute paths".to_owned()));
        assert!(local_path("a", None).is_err());
    }
}
