//! Attaching, reading, browsing, authorizing, and staying inside.

use super::*;

async fn data(files: &Files, offset: u64, length: Option<u64>, path: &str) -> Result<(u64, Vec<u8>), FilesError> {
    files.read(offset, length, path, None).await.map(|read| (read.size, read.data.to_vec()))
}

// upstream: FilesTest.AttachTest
#[tokio::test]
async fn only_what_exists_can_be_attached_and_detaching_hides_it() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("file");
    std::fs::write(&file, "body").unwrap();
    let files = Files::new();
    assert!(matches!(files.attach(directory.path().join("none"), "none", None), Err(AttachError::Realpath(..))));
    files.attach(&file, "myname", None).unwrap();
    files.attach(&file, "/virtual/name/", None).unwrap();
    assert_eq!(data(&files, 0, None, "myname").await, Ok((4, b"body".to_vec())));
    assert_eq!(data(&files, 0, None, "/virtual/name").await, Ok((4, b"body".to_vec())));
    assert_eq!(data(&files, 0, None, "/virtual/name/x").await, Err(FilesError::NotFound));
    files.detach("myname");
    assert_eq!(data(&files, 0, None, "myname").await, Err(FilesError::NotFound));
}

// upstream: FilesTest.ReadTest
#[tokio::test]
async fn a_read_is_cut_at_the_end_of_the_file_and_at_sixteen_pages() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("file"), "body").unwrap();
    std::fs::write(directory.path().join("large"), vec![b'x'; 1 << 20]).unwrap();
    let files = Files::new();
    files.attach(directory.path(), "d", None).unwrap();
    assert_eq!(data(&files, 2, Some(100), "d/file").await, Ok((4, b"dy".to_vec())));
    assert_eq!(data(&files, 4, None, "d/file").await, Ok((4, Vec::new())));
    assert_eq!(data(&files, 400, None, "d/file").await, Ok((4, Vec::new())));
    assert_eq!(data(&files, 0, Some(0), "d/file").await, Ok((4, Vec::new())));
    let (size, large) = data(&files, 5, None, "d/large").await.unwrap();
    assert_eq!((size, large.len() as u64), (1 << 20, 16 * page_size()));
    assert_eq!(data(&files, 0, None, "d").await, Err(FilesError::Invalid("Cannot read a directory.\n".into())));
}

// upstream: FilesTest.ResolveTest
#[tokio::test]
async fn nothing_outside_of_what_is_attached_can_be_reached() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::create_dir(directory.path().join("inside")).unwrap();
    std::fs::write(directory.path().join("secret"), "secret").unwrap();
    std::fs::write(directory.path().join("inside/two"), "two").unwrap();
    std::os::unix::fs::symlink("../secret", directory.path().join("inside/link")).unwrap();
    std::os::unix::fs::symlink("two", directory.path().join("inside/good")).unwrap();
    let files = Files::new();
    files.attach(directory.path().join("inside"), "sandbox", None).unwrap();
    assert_eq!(data(&files, 0, None, "sandbox//two").await, Ok((3, b"two".to_vec())));
    assert_eq!(data(&files, 0, None, "sandbox/good").await, Ok((3, b"two".to_vec())));
    for path in ["sandbox/link", "sandbox/../secret"] {
        let error = data(&files, 0, None, path).await.unwrap_err();
        assert!(matches!(&error, FilesError::Invalid(text) if text.ends_with("is inaccessible.\n")), "{error:?}");
    }
    assert_eq!(data(&files, 0, None, "sandbox/none").await, Err(FilesError::NotFound));
    assert_eq!(data(&files, 0, None, "sandbox/two/three").await, Err(FilesError::NotFound));
    assert_eq!(data(&files, 0, None, "elsewhere").await, Err(FilesError::NotFound));
}

// upstream: FilesTest.BrowseTest
#[tokio::test]
async fn a_listing_is_sorted_and_shows_virtual_paths() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::create_dir(directory.path().join("b")).unwrap();
    std::fs::write(directory.path().join("a"), "body").unwrap();
    let files = Files::new();
    files.attach(directory.path(), "/one/", None).unwrap();
    let listed = files.browse("/one/", None).await.unwrap();
    let shown: Vec<_> = listed.iter().map(|info| (info.path.as_str(), info.mode_text().remove(0))).collect();
    assert_eq!(shown, [("/one/a", '-'), ("/one/b", 'd')]);
    assert_eq!(listed.first().map(|info| (info.size, info.nlink)), Some((4, 1)));
    assert_eq!(files.browse("/one/a", None).await, Ok(Vec::new()));
    assert_eq!(files.browse("/two", None).await, Err(FilesError::NotFound));
}

#[tokio::test]
async fn the_nearest_authorization_above_a_path_decides() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::create_dir(directory.path().join("b")).unwrap();
    std::fs::write(directory.path().join("b/file"), "body").unwrap();
    let files = Files::new();
    let only = |name: &'static str| -> Option<Authorized> {
        Some(Arc::new(move |principal: Option<Arc<Principal>>| {
            let admitted = principal.is_some_and(|principal| principal.value.as_deref() == Some(name));
            Box::pin(async move { admitted })
        }))
    };
    files.attach(directory.path(), "/a", only("outer")).unwrap();
    files.attach(directory.path().join("b"), "/a/b", only("inner")).unwrap();
    let read = |path: &'static str, name: &str| {
        let principal = Principal { value: Some(name.to_owned()), ..Principal::default() };
        let files = files.clone();
        async move { files.read(0, None, path, Some(Arc::new(principal))).await.map(|read| read.size) }
    };
    for path in ["/a/b/file", "/a//b/file", "/a/b//file/"] {
        assert_eq!(read(path, "inner").await, Ok(4));
        assert_eq!(read(path, "outer").await, Err(FilesError::Unauthorized));
    }
    assert_eq!(read("/a/none", "outer").await, Err(FilesError::NotFound));
    assert_eq!(read("/a/none", "inner").await, Err(FilesError::Unauthorized));
    assert_eq!(files.browse("/a", None).await, Err(FilesError::Unauthorized));
}

#[test]
fn a_fifo_is_an_error_and_not_a_wait() {
    let directory = tempfile::tempdir().unwrap();
    let fifo = directory.path().join("fifo");
    let status = std::process::Command::new("mkfifo").arg(&fifo).status().unwrap();
    assert!(status.success());
    let fifo = guards::Held::trusted(fifo).unwrap();
    assert!(matches!(read(&fifo, 0, 1), Err(FilesError::Unknown(text)) if text.ends_with("Illegal seek.\n")));
}

#[test]
fn prefixes_come_longest_first() {
    let expected = [("/a/b", ""), ("/a", "b"), ("", "a/b")].map(|(prefix, rest)| (prefix.as_bytes(), rest.as_bytes()));
    assert_eq!(prefixes(b"/a/b").collect::<Vec<_>>(), expected);
    assert_eq!(normalized(b"file:///a//b/"), b"/a/b");
}

#[tokio::test]
async fn a_listed_name_finds_a_file_that_is_not_utf8_unless_it_is_ambiguous() {
    let directory = tempfile::tempdir().unwrap();
    let inner = directory.path().join(OsStr::from_bytes(b"caf\xe9"));
    std::fs::create_dir(&inner).unwrap();
    std::fs::write(inner.join(OsStr::from_bytes(b"\xe4.txt")), "one").unwrap();
    let files = Files::new();
    files.attach(directory.path(), "/sandbox", None).unwrap();

    let listed = files.browse("/sandbox", None).await.unwrap().remove(0).path;
    let listed = files.browse(&listed, None).await.unwrap().remove(0).path;
    assert_eq!(data(&files, 0, None, &listed).await, Ok((3, b"one".to_vec())));

    std::fs::write(inner.join(OsStr::from_bytes(b"\xf6.txt")), "other").unwrap();
    assert_eq!(data(&files, 0, None, &listed).await, Err(FilesError::NotFound));
    assert_eq!(files.read(0, None, b"/sandbox/caf\xe9/\xf6.txt", None).await.unwrap().data, "other");
}
