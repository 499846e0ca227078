//! Finds the answers in a stream of HTTP responses. No I/O.

use crate::link::Greeting;

/// How much of the first response is searched for a greeting.
const MAX_HEAD: usize = 1024;

pub(super) struct Responses {
    /// The start of the stream, until the first head is complete.
    first_head: Option<Vec<u8>>,
    /// Bytes of a status line.
    matched: usize,
}

impl Responses {
    pub(super) fn new() -> Self {
        Self {
            first_head: Some(Vec::new()),
            matched: 0,
        }
    }

    /// Calls `found` for each answer, with whether it reports success. Only the first can have a greeting.
    pub(super) fn scan(&mut self, bytes: &[u8], mut found: impl FnMut(bool, Option<Greeting>)) {
        let Some(mut start) = self.first_head.take() else {
            return self.scan_status_lines(bytes, |success| found(success, None));
        };
        start.extend_from_slice(bytes);
        let end = start
            .windows(4)
            .take(MAX_HEAD)
            .position(|window| window == b"\r\n\r\n");
        if end.is_none() && start.len() < MAX_HEAD + 4 {
            self.first_head = Some(start);
            return;
        }
        let head = end.and_then(|end| start.get(..end)).unwrap_or_default();
        let mut lines = head.split(|byte| *byte == b'\n');
        let mut greeting =
            lines.find_map(|line| Greeting::parse(line.strip_prefix(Greeting::HEADER.as_bytes())?));
        self.scan_status_lines(&start, |success| found(success, greeting.take()));
    }

    fn scan_status_lines(&mut self, mut bytes: &[u8], mut found: impl FnMut(bool)) {
        const START: &[u8] = b"HTTP/1.1 ";
        loop {
            if self.matched == 0 {
                let start = memchr::memchr(b'H', bytes);
                bytes = start.and_then(|at| bytes.get(at..)).unwrap_or_default();
            }
            let Some((&byte, rest)) = bytes.split_first() else {
                return;
            };
            bytes = rest;
            self.matched = match START.get(self.matched) {
                Some(&expected) if expected == byte => self.matched + 1,
                Some(_) => usize::from(byte == b'H'),
                None => {
                    found(byte == b'2');
                    0
                }
            };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scan(text: &str, chunk_size: usize) -> Vec<(bool, Option<Greeting>)> {
        let mut responses = Responses::new();
        let mut found = Vec::new();
        for chunk in text.as_bytes().chunks(chunk_size) {
            responses.scan(chunk, |success, greeting| found.push((success, greeting)));
        }
        found
    }

    #[test]
    fn only_the_first_answer_has_a_greeting() {
        let text = "HTTP/1.1 202 Accepted\r\nLibprocess-Link: 1 2 3 later\r\n\r\n".repeat(2);
        let greeting = Greeting::parse(b"1 2 3").unwrap();
        assert_eq!(greeting.to_string(), "1 2 3");
        for chunk_size in 1..text.len() {
            assert_eq!(
                scan(&text, chunk_size),
                [(true, Some(greeting)), (true, None)]
            );
        }
    }

    #[test]
    fn answers_are_found_in_random_text_however_it_is_split() {
        const PARTS: [&str; 9] = [
            "HTTP/1.1 202",
            "HTTP/1.1 404",
            "H",
            "HTTP/1.",
            "\r\n",
            "é",
            "\nLibprocess-Link:",
            " 7 7",
            "99999999999",
        ];
        let mut seed = 1_u32;
        for round in 0..2000 {
            let parts = [(); 200].map(|()| {
                seed = seed.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
                (seed >> 16) as usize % PARTS.len()
            });
            let text = parts.map(|part| PARTS[part]).concat() + "\r\n\r\n";
            let found = scan(&text, 10 + round % 200);
            assert_eq!(found, scan(&text, text.len()));
            let statuses = found.iter().map(|(success, _)| usize::from(!success));
            assert!(parts.into_iter().filter(|part| *part < 2).eq(statuses));
        }
    }
}
