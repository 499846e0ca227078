//! The program on pipes of the test's own, which plays the container and the clients.

use std::fs::File;
use std::io::{PipeReader, PipeWriter, Read, Seek, Write};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::thread::JoinHandle;
use std::time::Duration;

use super::protocol::{Order, order};
use super::*;

/// A running program with both ends of the container.
struct Container {
    stdin: PipeReader,
    stdout: Option<PipeWriter>,
    _stderr: PipeWriter,
    log: File,
    socket: PathBuf,
    _directory: tempfile::TempDir,
    program: JoinHandle<Result<(), String>>,
}

fn start(flags: SwitchboardFlags) -> Container {
    let directory = tempfile::tempdir().unwrap();
    let (socket, log) = (directory.path().join("socket"), directory.path().join("log"));
    let log = File::options().read(true).write(true).create(true).truncate(true).open(log).unwrap();
    let (stdin, to) = std::io::pipe().unwrap();
    let (out, stdout) = std::io::pipe().unwrap();
    let (err, stderr) = std::io::pipe().unwrap();
    let outputs = vec![Output::stdout(out.into(), log.as_raw_fd()), Output::stderr(err.into(), log.as_raw_fd())];
    let (unblock, never) = std::io::pipe().unwrap();
    let stdin_end = Stdin::new(to.into(), false).unwrap();
    let server = Server::new(socket.to_str().unwrap(), stdin_end, outputs, unblock.into(), &flags).unwrap();
    let program = std::thread::spawn(move || {
        let _never = never;
        server.run()
    });
    Container { stdin, stdout: Some(stdout), _stderr: stderr, log, socket, _directory: directory, program }
}

impl Container {
    fn post(&self, headers: &str, body: &[u8]) -> UnixStream {
        let mut stream = UnixStream::connect(&self.socket).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        let head = format!("POST / HTTP/1.1\r\nHost: \r\n{headers}\r\n");
        stream.write_all(&[head.as_bytes(), body].concat()).unwrap();
        stream
    }

    fn attach_output(&self) -> UnixStream {
        let body = br#"{"type":"ATTACH_CONTAINER_OUTPUT","attach_container_output":{"container_id":{"value":"c"}}}"#;
        let types = "Content-Type: application/json\r\nAccept: application/recordio\r\nMessage-Accept: application/json\r\n";
        self.post(&format!("{types}Content-Length: {}\r\n", body.len()), body)
    }

    fn attach_input(&self) -> UnixStream {
        let types = "Content-Type: application/recordio\r\nMessage-Content-Type: application/json\r\nAccept: application/json\r\n";
        // In one piece: who is refused is refused at once.
        let first = chunk(r#"{"type":"CONTAINER_ID","container_id":{"value":"c"}}"#);
        self.post(&format!("{types}Transfer-Encoding: chunked\r\n"), first.as_bytes())
    }

    fn end(mut self) -> String {
        self.stdout = None;
        drop(self._stderr);
        self.program.join().unwrap().unwrap();
        let mut text = String::new();
        self.log.rewind().unwrap();
        self.log.read_to_string(&mut text).unwrap();
        text
    }
}

fn chunk(attach: &str) -> String {
    let call = format!(r#"{{"type":"ATTACH_CONTAINER_INPUT","attach_container_input":{attach}}}"#);
    let record = format!("{}\n{call}", call.len());
    format!("{:x}\r\n{record}\r\n", record.len())
}

fn record(mut stream: &UnixStream, attach: &str) {
    stream.write_all(chunk(attach).as_bytes()).unwrap();
}

fn data(base64: &str) -> String {
    format!(r#"{{"type":"PROCESS_IO","process_io":{{"type":"DATA","data":{{"type":"STDIN","data":"{base64}"}}}}}}"#)
}

/// Everything until the answer contains `end`.
fn until(mut stream: &UnixStream, end: &str) -> String {
    let mut text = String::new();
    let mut buffer = [0; 1024];
    while !text.contains(end) {
        let length = stream.read(&mut buffer).unwrap();
        assert!(length > 0, "the connection was closed after {text}");
        text += std::str::from_utf8(&buffer[..length]).unwrap();
    }
    text
}

// upstream: IOSwitchboardServerTest.RedirectLog, IOSwitchboardServerTest.AttachOutput
#[test]
fn output_goes_to_the_log_and_to_all_clients_until_the_container_ends() {
    let mut container = start(SwitchboardFlags::defaults());
    let clients = [container.attach_output(), container.attach_output()];
    for client in &clients {
        let head = until(client, "\r\n\r\n");
        assert!(head.contains("Content-Type: application/recordio\r\nMessage-Content-Type: application/json\r\n"), "{head}");
    }
    container.stdout.as_mut().unwrap().write_all(b"hello").unwrap();
    for client in &clients {
        let record = r#"{"type":"DATA","data":{"type":"STDOUT","data":"aGVsbG8="}}"#;
        until(client, &format!("{}\n{record}\r\n", record.len()));
    }
    assert_eq!(container.end(), "hello");
    clients.iter().for_each(|client| drop(until(client, "0\r\n\r\n")));
}

// upstream: IOSwitchboardServerTest.AttachInput
#[test]
fn one_client_writes_to_the_container_and_its_answer_must_be_acknowledged() {
    let mut container = start(SwitchboardFlags::defaults());
    let writer = container.attach_input();
    record(&writer, &data("aGVsbG8="));
    let mut read = [0; 5];
    container.stdin.read_exact(&mut read).unwrap();
    assert_eq!(&read, b"hello");
    assert!(until(&container.attach_input(), "\r\n\r\nMultiple").starts_with("HTTP/1.1 409 Conflict\r\n"));
    record(&writer, &data(""));
    assert_eq!(container.stdin.read(&mut read).unwrap(), 0);
    (&writer).write_all(b"0\r\n\r\n").unwrap();
    until(&writer, "HTTP/1.1 200 OK\r\n");
    container.stdout = None;
    for _ in 0..2 {
        assert!(!container.program.is_finished());
        let mut stream = UnixStream::connect(&container.socket).unwrap();
        stream.write_all(b"POST /acknowledge_container_input_response HTTP/1.1\r\nHost: \r\n\r\n").unwrap();
        until(&stream, "HTTP/1.1 200 OK\r\n");
    }
    container.end();
}

#[test]
fn output_waits_for_the_first_client_if_it_is_to() {
    let flags = SwitchboardFlags { wait_for_connection: true, ..SwitchboardFlags::defaults() };
    let mut container = start(flags);
    container.stdout.as_mut().unwrap().write_all(b"early").unwrap();
    let client = container.attach_output();
    until(&client, "ZWFybHk=");
    assert_eq!(container.end(), "early");
}

#[test]
fn records_that_make_no_sense_are_refused_in_upstreams_words() {
    let judge = |attach: &str| {
        let call = format!(r#"{{"type":"ATTACH_CONTAINER_INPUT","attach_container_input":{attach}}}"#);
        order(proto::json::from_str(call.as_bytes()).unwrap())
    };
    let io = |io: &str| judge(&format!(r#"{{"type":"PROCESS_IO","process_io":{io}}}"#)).unwrap_err();
    assert_eq!(io("{}"), "Expecting 'process_io.type' to be present");
    assert_eq!(io(r#"{"type":"DATA"}"#), "Expecting 'process_io.data' to be present");
    assert_eq!(
        io(r#"{"type":"DATA","data":{"type":"STDOUT","data":""}}"#),
        "Expecting 'process_io.data.type' to be 'STDIN'"
    );
    assert_eq!(io(r#"{"type":"CONTROL","control":{"type":"TTY_INFO"}}"#), "Expecting 'process_io.control.tty_info' to be present");
    let first = r#"{"type":"CONTAINER_ID","container_id":{"value":"c"}}"#;
    assert_eq!(judge(first).unwrap_err(), "Expecting 'attach_container_input.type' to be 'PROCESS_IO' instead of: 'CONTAINER_ID'");
    assert_eq!(judge(&data("YQ==")), Ok(Order::Write("a".into())));
}
