//! Why a fetch failed. The fetcher, ours or that of Apache Mesos, says so only in the sandbox's `stderr`.

use std::fs::File;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;

use stout::secrets::Redaction;

/// The prefix of the cause in the fetcher's log.
const MARK: &str = "EXIT with status 1: ";
/// How much of the end of the log is searched.
const TAIL: u64 = 16 << 10;
const LONGEST_CAUSE: usize = 1000;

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
    // The fetcher of Apache Mesos hides nothing.
    let cause = Redaction::of(uris).apply(log.rsplit_once(MARK)?.1);
    Some(cause.lines().next()?.chars().take(LONGEST_CAUSE).collect())
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_cause_has_no_credentials() {
        let uri = "https://me:hunter2@host/a.tar?token=hunter2";
        let log = format!(
            "I1 Fetching '{uri}'\nE1 EXIT with status 1: Failed to fetch '{uri}': bad '/s/a.tar?token=hunter2'\n"
        );
        let cause = super::find(&log, &[uri.to_owned()]).unwrap();
        assert_eq!(
            cause,
            "Failed to fetch 'https://***@host/a.tar?***': bad '/s/a.tar?***'"
        );
        let log = "E1 EXIT with status 1: Wrong FS: s3a://me:hunter2@bucket\n";
        let cause = super::find(log, &["s3a://me:hunter2@bucket/a.tar".to_owned()]);
        assert_eq!(cause.unwrap(), "Wrong FS: s3a://***@bucket");
        assert_eq!(super::find("I1 Fetching\n", &[]), None);
    }
}
