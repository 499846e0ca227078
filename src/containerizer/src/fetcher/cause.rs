//! Why a fetch failed. The fetcher, ours or that of Apache Mesos, says so only in the sandbox's `stderr`.

use std::fs::File;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;

/// The prefix of the cause in the fetcher's log.
const MARK: &str = "EXIT with status 1: ";
/// How much of the end of the log is searched.
const TAIL: u64 = 16 << 10;
const LONGEST_CAUSE: usize = 1000;

/// What may be the `user:password@` of a URI.
fn login(uri: &str) -> Option<&str> {
    let (scheme, mut rest) = uri.split_once("://")?;
    let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    if ["http", "https"].contains(&scheme) && is_whole_authority(authority, path) {
        rest = authority;
    }

    rest.get(..=stout::secrets::login_length(rest)?)
}

/// Whether `authority` ends with a server, and not in the middle of a password that has a slash.
fn is_whole_authority(authority: &str, path: &str) -> bool {
    let server = authority.rsplit('@').next().unwrap_or_default();
    let (host, port) = match server.rsplit_once(':') {
        Some((host, port)) if !server.ends_with(']') => (host, Some(port)),
        _ => (server, None),
    };
    if port.is_some_and(|port| port.parse::<u16>().is_err()) {
        return false;
    }

    // As in `/@scope/package`.
    let has_only_scopes = path.matches('@').count() == path.matches("/@").count();
    // After an `@`, a dot alone could still be part of a password.
    let is_host_name = host.contains(['.', '[']) && (port.is_some() || server == authority);
    has_only_scopes || is_host_name
}

/// A URI without credentials and query.
pub(super) fn redacted(uri: &str) -> String {
    let login = login(uri).unwrap_or_default();
    // The `@` is in a password or in a query, so either side of it can be secret.
    if login.contains('?') {
        return format!("{}://...", uri.split(':').next().unwrap_or_default());
    }

    // With a slash, the host may be among what is left out.
    let uri = uri.replacen(login, if login.contains('/') { "...@" } else { "" }, 1);
    uri.split('?').next().unwrap_or_default().to_owned()
}

/// `log` is open only for writing. Blocks.
pub(super) fn read(log: &File, uris: &[String]) -> Option<String> {
    let length = log
        .metadata()
        .ok()
        .filter(std::fs::Metadata::is_file)?
        .len();
    let mut tail = vec![0; length.min(TAIL) as usize];
    let readable = File::open(format!("/proc/self/fd/{}", log.as_raw_fd())).ok()?;
    readable
        .read_exact_at(&mut tail, length.saturating_sub(TAIL))
        .ok()?;
    find(&String::from_utf8_lossy(&tail), uris)
}

fn find(log: &str, uris: &[String]) -> Option<String> {
    // The longest first, because one may contain another. Errors about the file have only the last part of its URI.
    let mut uris: Vec<&str> = uris.iter().map(|uri| uri.trim_start()).collect();
    uris.sort_by_key(|uri| std::cmp::Reverse(uri.len()));
    let cause = log.rsplit_once(MARK)?.1.to_owned();
    let cause = uris
        .iter()
        .fold(cause, |cause, uri| cause.replace(uri, &redacted(uri)));
    // Hadoop quotes the authority without the path.
    let logins = uris.iter().filter_map(|uri| login(uri));
    // A parser takes a password's first slash for the start of the path.
    let starts = logins.clone().filter_map(|login| login.split('/').next());
    let logins = logins.chain(starts);
    let cause = logins.fold(cause, |cause, login| cause.replace(login, ""));
    let queries = uris
        .iter()
        .filter_map(|uri| uri.split_once('?'))
        .flat_map(|(_, query)| [Some(query), query.rsplit('/').next()]);
    let cause = queries
        .flatten()
        .filter(|query| !query.is_empty())
        .fold(cause, |cause, query| cause.replace(query, "..."));
    Some(cause.lines().next()?.chars().take(LONGEST_CAUSE).collect())
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_redacted_uri_has_nothing_that_may_be_a_password() {
        for (uri, shown) in [
            ("http://host/@shop/a.tgz", "http://host/@shop/a.tgz"),
            ("http://host:81/@shop/a.tgz", "http://host:81/@shop/a.tgz"),
            ("http://me:pw@host:81/@shop/a", "http://host:81/@shop/a"),
            ("https://me:pw@host/@shop/a", "https://host/@shop/a"),
            ("http://[::1]/a@1/b", "http://[::1]/a@1/b"),
            ("https://cdn.test/a@1/b?k=x@y", "https://cdn.test/a@1/b"),
            ("http://me:pw@10.0.0.1:81/a@1", "http://10.0.0.1:81/a@1"),
            ("http://me:pass/@host/a", "http://...@host/a"),
            ("http://m.e:pa/ss@host/a", "http://...@host/a"),
            ("http://me:p@s.s/s@host/a", "http://...@host/a"),
            ("http://me:p@ss@host:81/a.tgz?k=x", "http://host:81/a.tgz"),
            ("http://host:81/a?k=x@y&token=z", "http://..."),
            ("http://me:12/ss@host/a", "http://...@host/a"),
            ("http://me:p@s/s@host/a", "http://...@host/a"),
            ("file:///srv/a@1", "file:///srv/a@1"),
            ("http://me:pa/ss@host/a", "http://...@host/a"),
            ("http://me:pa?ss@host/a", "http://..."),
            ("s3a://key:12/secret@bucket/a", "s3a://...@bucket/a"),
        ] {
            assert_eq!(super::redacted(uri), shown);
        }
    }

    #[test]
    fn a_cause_has_no_credentials() {
        let uri = "https://me:hunter2@host/a.tar?token=hunter2";
        let log = format!(
            "I1 Fetching '{uri}'\nE1 EXIT with status 1: Failed to fetch '{uri}': bad '/s/a.tar?token=hunter2'\n"
        );
        let cause = super::find(&log, &[uri.to_owned()]).unwrap();
        assert_eq!(
            cause,
            "Failed to fetch 'https://host/a.tar': bad '/s/a.tar?...'"
        );
        let log = "E1 EXIT with status 1: Wrong FS: s3a://me:hunter2@bucket\n";
        let cause = super::find(log, &["s3a://me:hunter2@bucket/a.tar".to_owned()]);
        assert_eq!(cause.unwrap(), "Wrong FS: s3a://bucket");
        assert_eq!(super::find("I1 Fetching\n", &[]), None);
    }
}
