//! The path of a URI that names a file of this host.
//!
//! Upstream: the static functions of `Fetcher` in `src/slave/containerizer/fetcher.cpp`.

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

#[cfg(test)]
mod tests {
    use super::*;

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
