//! What the fetcher makes of a URI. Schedulers use the same rules to predict a sandbox's files.

/// The endings of the archives that `tar` reads.
pub const TAR: [&str; 7] = [
    ".tar", ".tgz", ".tar.gz", ".tbz2", ".tar.bz2", ".txz", ".tar.xz",
];

/// Whether the fetcher unpacks a file with this name.
pub fn is_archive(name: &str) -> bool {
    TAR.iter()
        .chain(&[".zip", ".gz"])
        .any(|ending| name.ends_with(ending))
}

/// The name of the file that a URI becomes; the error says why it cannot be fetched.
pub fn basename(uri: &str) -> Result<String, String> {
    if uri.contains(['\\', '\'', '\0']) {
        return Err("Illegal characters in URI".to_owned());
    }
    match uri.find("://") {
        Some(index) if index > 1 => {
            let path = uri.get(index + 3..).unwrap_or_default();
            match path.find('/') {
                Some(slash) if path.len() > slash + 1 => {
                    Ok(path.rsplit('/').next().unwrap_or_default().to_owned())
                }
                _ => Err(format!(
                    "Malformed URI (missing path): {}",
                    crate::secrets::uri(uri)
                )),
            }
        }
        _ => Ok(uri
            .trim_end_matches('/')
            .rsplit('/')
            .next()
            .unwrap_or_default()
            .to_owned()),
    }
}

/// The start of a URI that has the file's content, in Base64.
pub const INLINE_PREFIX: &str = "data:;base64,";

/// The encoded content, if the URI has it.
pub fn inline_content(uri: &str) -> Option<&str> {
    uri.strip_prefix(INLINE_PREFIX)
}

/// What logs and views show in place of such a URI.
pub fn without_content(uri: &str) -> Option<String> {
    inline_content(uri).map(|_| format!("{INLINE_PREFIX}{}", crate::secrets::HIDDEN))
}

/// Whether `curl` is asked for it.
pub fn is_net(uri: &str) -> bool {
    ["http://", "https://", "ftp://", "ftps://"]
        .iter()
        .any(|scheme| uri.starts_with(scheme))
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
        assert_eq!(
            basename("lala://nope"),
            Err("Malformed URI (missing path): lala://nope".to_owned())
        );
        assert_eq!(
            basename("http://host/"),
            Err("Malformed URI (missing path): http://host/".to_owned())
        );
        assert_eq!(
            basename("/a/b'c"),
            Err("Illegal characters in URI".to_owned())
        );
    }
}
