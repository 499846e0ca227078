//! The program's run, without its environment and exit.

use super::*;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

struct Sandbox(tempfile::TempDir);

impl Sandbox {
    fn new() -> Sandbox {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.path().join("sandbox")).unwrap();
        Sandbox(root)
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).to_string_lossy().into_owned()
    }

    fn write(&self, name: &str, text: &str) -> String {
        fs::write(self.0.path().join(name), text).unwrap();
        self.path(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.path().join("sandbox").join(name)).unwrap()
    }

    /// Runs with items in JSON without the braces of `FetcherInfo`.
    fn fetch(&self, items: &str) -> Result<(), String> {
        let (sandbox, cache) = (self.path("sandbox"), self.path("cache"));
        let info = format!(r#"{{"sandbox_directory":"{sandbox}","cache_directory":"{cache}","items":[{items}]}}"#);
        run(&[("MESOS_FETCHER_INFO".to_owned(), info)].into())
    }
}

// upstream: FetcherTest.FileURI, FetcherTest.CustomOutputFileSubdirectory
#[test]
fn a_file_is_copied_to_its_name_or_to_the_one_that_is_asked_for() {
    let sandbox = Sandbox::new();
    let source = sandbox.write("source", "text");
    sandbox.fetch(&format!(r#"{{"uri":{{"value":"file://{source}"}},"action":"BYPASS_CACHE"}}"#)).unwrap();
    assert_eq!(sandbox.read("source"), "text");
    let item = format!(r#"{{"uri":{{"value":"{source}","output_file":"a/b/c"}},"action":"BYPASS_CACHE"}}"#);
    sandbox.fetch(&item).unwrap();
    assert_eq!(sandbox.read("a/b/c"), "text");
}

#[test]
fn an_executable_gets_its_bits() {
    let sandbox = Sandbox::new();
    let source = sandbox.write("source", "text");
    let item = format!(r#"{{"uri":{{"value":"{source}","executable":true}},"action":"BYPASS_CACHE"}}"#);
    sandbox.fetch(&item).unwrap();
    let mode = fs::metadata(sandbox.0.path().join("sandbox/source")).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o755);
}

// upstream: FetcherTest.ExtractTar, FetcherTest.ExtractGzipFile
#[test]
fn archives_are_unpacked_unless_told_otherwise() {
    let sandbox = Sandbox::new();
    sandbox.write("content", "packed");
    let tar = sandbox.path("x.tar.gz");
    let packed = Command::new("tar").args(["-C", &sandbox.path(""), "-czf", &tar, "content"]).status().unwrap();
    assert!(packed.success());
    sandbox.fetch(&format!(r#"{{"uri":{{"value":"{tar}","extract":false}},"action":"BYPASS_CACHE"}}"#)).unwrap();
    assert!(!sandbox.0.path().join("sandbox/content").exists());
    sandbox.fetch(&format!(r#"{{"uri":{{"value":"{tar}"}},"action":"BYPASS_CACHE"}}"#)).unwrap();
    assert_eq!(sandbox.read("content"), "packed");

    let gz = sandbox.path("y.gz");
    let packed = Command::new("gzip").arg("-c").arg(sandbox.path("content")).output().unwrap();
    fs::write(&gz, packed.stdout).unwrap();
    sandbox.fetch(&format!(r#"{{"uri":{{"value":"{gz}"}},"action":"BYPASS_CACHE"}}"#)).unwrap();
    assert_eq!(sandbox.read("y"), "packed");
}

#[test]
fn a_compressed_file_from_the_cache_gets_the_name_of_its_uri_or_output_file() {
    let sandbox = Sandbox::new();
    let packed = Command::new("gzip").arg("-c").arg(sandbox.write("content", "packed")).output().unwrap();
    let gz = sandbox.path("prices.csv.gz");
    fs::write(&gz, packed.stdout).unwrap();

    for (output, name) in [("", "prices.csv"), (r#","output_file":"a/today.gz""#, "today"), (r#","output_file":"b""#, "prices.csv")] {
        let uri = format!(r#"{{"value":"{gz}"{output}}}"#);
        sandbox.fetch(&format!(r#"{{"uri":{uri},"action":"DOWNLOAD_AND_CACHE","cache_filename":"c1-prices.csv.gz"}}"#)).unwrap();
        assert_eq!(sandbox.read(name), "packed");
        fs::remove_file(sandbox.0.path().join("sandbox").join(name)).unwrap();
    }
}

// upstream: FetcherTest.UNZIP_ExtractInvalidFile
#[test]
fn a_broken_archive_is_an_error() {
    let sandbox = Sandbox::new();
    let tar = sandbox.write("x.tgz", "this is no archive");
    let error = sandbox.fetch(&format!(r#"{{"uri":{{"value":"{tar}"}},"action":"BYPASS_CACHE"}}"#)).unwrap_err();
    assert!(error.starts_with(&format!("Failed to fetch '{tar}': Failed to extract archive '")), "{error}");
}

#[test]
fn a_file_that_is_not_there_is_an_error() {
    let sandbox = Sandbox::new();
    let error = sandbox.fetch(r#"{"uri":{"value":"/absent/x"},"action":"BYPASS_CACHE"}"#).unwrap_err();
    assert_eq!(error, "Failed to fetch '/absent/x': cp failed with status: 256");
}

#[test]
fn a_cached_file_is_downloaded_once() {
    let sandbox = Sandbox::new();
    let source = sandbox.write("source", "first");
    let item = |action: &str| format!(r#"{{"uri":{{"value":"{source}"}},"action":"{action}","cache_filename":"c1"}}"#);
    sandbox.fetch(&item("DOWNLOAD_AND_CACHE")).unwrap();
    sandbox.write("source", "second");
    sandbox.fetch(&item("RETRIEVE_FROM_CACHE")).unwrap();
    assert_eq!(sandbox.read("source"), "first");
    let nameless = format!(r#"{{"uri":{{"value":"{source}"}},"action":"RETRIEVE_FROM_CACHE"}}"#);
    let error = sandbox.fetch(&nameless).unwrap_err();
    assert_eq!(error, format!("Failed to fetch '{source}': No cache file name for: {source}"));
}

// upstream: FetcherTest.OSNetUriTest
#[test]
fn http_is_fetched_and_its_refusals_are_told() {
    use std::io::{Read, Write};
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let server = std::thread::spawn(move || {
        for answer in ["200 OK\r\nContent-Length: 4\r\n\r\nbody", "404 Not Found\r\nContent-Length: 0\r\n\r\n"] {
            let (mut peer, _) = listener.accept().unwrap();
            let _ = peer.read(&mut [0; 4096]).unwrap();
            peer.write_all(format!("HTTP/1.1 {answer}").as_bytes()).unwrap();
        }
    });
    let sandbox = Sandbox::new();
    let uri = format!("http://127.0.0.1:{port}/a/file");
    let item = format!(r#"{{"uri":{{"value":"{uri}"}},"action":"BYPASS_CACHE"}}"#);
    sandbox.fetch(&item).unwrap();
    assert_eq!(sandbox.read("file"), "body");
    let error = sandbox.fetch(&item).unwrap_err();
    assert_eq!(error, format!("Failed to fetch '{uri}': Error downloading resource, received HTTP return code 404"));
    server.join().unwrap();
    let error = sandbox.fetch(&item).unwrap_err();
    assert_eq!(error, format!("Failed to fetch '{uri}': Error downloading resource: Couldn't connect to server"));
}

#[test]
fn a_download_is_repeated_past_the_cache_only_if_the_cache_has_failed() {
    use std::io::{Read, Write};
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let uri = format!("http://{}/file", listener.local_addr().unwrap());
    let server = std::thread::spawn(move || {
        for status in ["404 Not Found", "200 OK"] {
            let (mut peer, _) = listener.accept().unwrap();
            let _ = peer.read(&mut [0; 4096]).unwrap();
            write!(peer, "HTTP/1.1 {status}\r\nContent-Length: 4\r\n\r\nbody").unwrap();
        }
    });
    let sandbox = Sandbox::new();
    let item = |name: &str| format!(r#"{{"uri":{{"value":"{uri}"}},"action":"DOWNLOAD_AND_CACHE","cache_filename":"{name}"}}"#);
    assert!(sandbox.fetch(&item("c1")).unwrap_err().ends_with("return code 404"));
    sandbox.fetch(&item("unwritable/c2")).unwrap();
    assert_eq!(sandbox.read("file"), "body");
    server.join().unwrap();
}
