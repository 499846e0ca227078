//! Heads, bodies and their limits.

use super::*;

fn decoded(text: &str) -> Result<Vec<Decoded>, DecodeError> {
    let mut decoder = Decoder::new(Limits { max_header: 1000, max_body: 100 });
    let mut buffer = BytesMut::from(text);
    let mut all = Vec::new();
    loop {
        match decoder.decode(&mut buffer)? {
            Decoded::Partial => return Ok(all),
            Decoded::Http => {
                all.push(Decoded::Http);
                return Ok(all);
            }
            message => all.push(message),
        }
    }
}

#[test]
fn what_is_no_post_with_a_sender_is_left_for_the_http_server() {
    for text in [
        "GET /master/x HTTP/1.1\r\nLibprocess-From: a@1.2.3.4:5\r\n\r\n",
        "POST /master/x HTTP/1.1\r\nUser-Agent: curl libprocess/\r\nContent-Length: x\r\n\r\n",
        "POST /master/x HTTP/1.1\r\nTransfer-Encoding: x\r\n\r\n",
        "POST /master/x HTTP/1.1\r\n\r\n",
    ] {
        assert_eq!(decoded(text), Ok(vec![Decoded::Http]), "{text}");
    }
}

#[test]
fn a_version_1_0_message_closes_unless_it_keeps_alive() {
    let message = |headers: &str| {
        let text = format!("POST /p/m HTTP/1.0\r\nLibprocess-From: a@1.2.3.4:5\r\n{headers}\r\n");
        match decoded(&text).unwrap().remove(0) {
            Decoded::Message(message) => message.close,
            other => panic!("{other:?}"),
        }
    };
    assert!(message(""));
    assert!(message("Connection: close\r\n"));
    assert!(!message("Connection: Keep-Alive\r\n"));
}

#[test]
fn heads_and_bodies_have_limits() {
    let head = "POST /p/m HTTP/1.1\r\nLibprocess-From: a@1.2.3.4:5\r\n";
    let long = format!("{head}X: {}\r\n\r\n", "y".repeat(1000));
    assert_eq!(decoded(&long), Err(DecodeError::HeadTooLarge(1000)));
    let endless = "x".repeat(1001);
    assert_eq!(decoded(&endless), Err(DecodeError::HeadTooLarge(1000)));
    let chunks = format!("{head}Transfer-Encoding: chunked\r\n\r\n32\r\n{0}\r\n33\r\n{0}", "z".repeat(50));
    assert_eq!(decoded(&chunks), Err(DecodeError::BodyTooLarge(100)));
}

#[test]
fn a_tls_handshake_is_refused_at_its_first_byte() {
    let mut decoder = Decoder::new(Limits { max_header: 1000, max_body: 100 });
    let answer = decoder.decode(&mut BytesMut::from(&b"\x16\x03\x01"[..]));
    assert_eq!(answer, Err(DecodeError::Head(httparse::Error::Token)));
}

#[test]
fn more_headers_than_usual_are_read() {
    let head = "POST /p/m HTTP/1.1\r\nLibprocess-From: a@1.2.3.4:5\r\n";
    let text = format!("{head}{}\r\n", "A: b\r\n".repeat(100));
    assert_eq!(decoded(&text).unwrap().len(), 1);
}

#[test]
fn empty_lines_before_a_request_neither_matter_nor_pile_up() {
    let message = "POST /p/m HTTP/1.1\r\nLibprocess-From: a@1.2.3.4:5\r\n\r\n";
    assert_eq!(decoded(&format!("\r\n\r\n\n{message}\r\n\r\n{message}")).unwrap().len(), 2);
    let mut decoder = Decoder::new(Limits { max_header: 1000, max_body: 100 });
    let mut buffer = BytesMut::new();
    for _ in 0..1000 {
        buffer.extend_from_slice(b"\r\n\r\n");
        assert_eq!(decoder.decode(&mut buffer), Ok(Decoded::Partial));
        assert!(buffer.is_empty());
    }
    buffer.extend_from_slice(b"\r\n\r\nPOST /p/m HTTP/1.1\r\n");
    let mut result = Ok(Decoded::Partial);
    for _ in 0..1000 {
        buffer.extend_from_slice(b"X: y\r\n");
        result = decoder.decode(&mut buffer);
        if result.is_err() {
            break;
        }
    }
    assert_eq!(result, Err(DecodeError::HeadTooLarge(1000)));
}

#[test]
fn a_head_that_ends_oddly_is_the_same_however_it_is_cut() {
    for text in [" POST /p/m\n+\n\0ab\n\n\r\r\r\n", "POST /p/m HTTP/1.1\n\r\r\nx\r\n\r\n", "\r\n\r\nPOST /p/m HTTP/1.1\r\n\r\n"] {
        let limits = Limits { max_header: 1000, max_body: 100 };
        let whole = {
            let mut buffer = BytesMut::from(text);
            Decoder::new(limits).decode(&mut buffer)
        };
        for size in 1..text.len() {
            let (mut decoder, mut buffer) = (Decoder::new(limits), BytesMut::new());
            let mut result = Ok(Decoded::Partial);
            for piece in text.as_bytes().chunks(size) {
                buffer.extend_from_slice(piece);
                result = decoder.decode(&mut buffer);
                if result != Ok(Decoded::Partial) {
                    break;
                }
            }
            assert_eq!(result, whole, "{text:?} in pieces of {size}");
        }
    }
}

#[test]
fn the_first_message_shows_an_http_proxy() {
    for (header, expected) in [("Connection: Keep-Alive", false), ("Connection: close", true), ("via: 1.1 proxy", true)] {
        let request = format!("POST /master/name HTTP/1.1\r\nLibprocess-From: a@10.0.0.1:1\r\n{header}\r\nContent-Length: 0\r\n\r\n");
        let mut decoder = Decoder::new(Limits { max_header: 1024, max_body: 1024 });
        assert!(matches!(decoder.decode(&mut BytesMut::from(request.as_str())), Ok(Decoded::Message(_))));
        assert_eq!(decoder.may_be_proxied(), expected, "{header}");
    }
}
