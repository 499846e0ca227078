//! The endpoints of the process `files`.

use std::sync::Arc;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use proto::json;
use stout::number;

use super::{Files, FilesError};
use crate::Node;
use crate::http::{Body, Endpoint, Query, Request, Response, Router, StatusCode, header};
use crate::processes::HelpText;

pub(super) fn install(files: &Files, node: &Node, realm: Option<&str>) {
    let authorization = "Whoever attached a path decides who may see it.";
    let path = ">        path=VALUE          The virtual path.";
    let with = |endpoint: Endpoint, help: HelpText| match realm {
        Some(realm) => endpoint.help(help).realm(realm),
        None => endpoint.help(help),
    };
    let browse = {
        let files = files.clone();
        Endpoint::new(move |request| browse(files.clone(), request))
    };
    let read = {
        let files = files.clone();
        Endpoint::new(move |request| read(files.clone(), request))
    };
    let download = {
        let files = files.clone();
        Endpoint::new(move |request| download(files.clone(), request))
    };
    let debug = {
        let files = files.clone();
        Endpoint::new(move |request| {
            let response = debug(&files, &request);
            async move { response }
        })
    };
    let help = |summary: &str, text: &str| {
        HelpText::new(summary).description(text).authenticated().authorization(authorization)
    };
    let offsets = ">        offset=VALUE        The first byte; -1 only asks for the size.\n\
                   >        length=VALUE        How many bytes; at most 16 pages are sent.";
    let router = Router::new()
        .route("/browse", with(browse, help("Lists a directory.", path)))
        .route("/read", with(read, help("A part of a file.", &format!("{path}\n{offsets}"))))
        .route("/download", with(download, help("A whole file.", path)))
        .route("/debug", with(debug, help("Which virtual paths there are.", "A JSON object of virtual and real paths.")));
    node.route("files", Arc::new(router));
}

/// The virtual path that was asked for, or the text of the 400.
fn path(request: &Request) -> Result<Vec<u8>, String> {
    match Query::bytes(request.raw_query.as_deref().unwrap_or_default(), "path").filter(|path| !path.is_empty()) {
        Some(path) => Ok(path),
        None => Err("Expecting 'path=value' in query.\n".to_owned()),
    }
}

fn refusal(error: FilesError) -> Response {
    let status = match &error {
        FilesError::Invalid(_) => StatusCode::BAD_REQUEST,
        FilesError::NotFound => StatusCode::NOT_FOUND,
        FilesError::Unauthorized => StatusCode::FORBIDDEN,
        FilesError::Unknown(_) => StatusCode::INTERNAL_SERVER_ERROR,
    };
    Response::text(status, error.to_string())
}

async fn browse(files: Files, request: Request) -> Response {
    let path = match path(&request) {
        Ok(path) => path,
        Err(text) => return Response::bad_request(text),
    };
    match files.browse(&path, request.principal.clone()).await {
        Ok(entries) => {
            let answer = json::array(|list| {
                for entry in &entries {
                    list.object(|writer| entry.write(writer));
                }
            });
            Response::json(answer, request.jsonp())
        }
        Err(error) => refusal(error),
    }
}

/// A number of the query that may be -1, which means that it is not given.
fn number(request: &Request, name: &str) -> Result<Option<u64>, String> {
    let Some(text) = request.query.get(name) else { return Ok(None) };
    let number: i64 = number::numify(text).map_err(|error| format!("Failed to parse {name}: {error}.\n"))?;
    if number < -1 {
        return Err(format!("Negative {name} provided: {number}.\n"));
    }
    Ok(u64::try_from(number).ok())
}

async fn read(files: Files, request: Request) -> Response {
    let parsed = path(&request).and_then(|path| Ok((path, number(&request, "offset")?, number(&request, "length")?)));
    let (path, offset, length) = match parsed {
        Ok(parsed) => parsed,
        Err(text) => return Response::bad_request(text),
    };
    if let Some(offset) = offset.filter(|_| request.query.get("raw") == Some("true")) {
        let read = files.read_at_most(super::MAX_RAW_READ, offset, length, &path, request.principal.clone());
        return read.await.map_or_else(refusal, |read| raw(read.data));
    }
    // Without an offset only the size is wanted.
    let length = if offset.is_some() { length } else { Some(0) };
    match files.read(offset.unwrap_or(0), length, &path, request.principal.clone()).await {
        Ok(read) => Response::json(contents(&read.data, offset.unwrap_or(read.size)), request.jsonp()),
        Err(error) => refusal(error),
    }
}

/// A task chooses the bytes, so a browser must not show them as a page.
fn raw(data: bytes::Bytes) -> Response {
    let mut response = Response::with_type("application/octet-stream", data);
    response.set(header::CONTENT_DISPOSITION, "attachment");
    response
}

/// `{"data":…,"offset":…}`, with bytes that are not UTF-8 left as they are.
fn contents(data: &[u8], offset: u64) -> Vec<u8> {
    let mut out = Vec::with_capacity(data.len() + data.len() / 8 + 40);
    out.extend_from_slice(b"{\"data\":\"");
    let mut quoted = String::new();
    for chunk in data.utf8_chunks() {
        quoted.clear();
        json::write_string(&mut quoted, chunk.valid());
        let inner = quoted.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        out.extend_from_slice(inner.unwrap_or_default().as_bytes());
        out.extend_from_slice(chunk.invalid());
    }
    out.extend_from_slice(format!("\",\"offset\":{offset}}}").as_bytes());
    out
}

async fn download(files: Files, request: Request) -> Response {
    let path = match path(&request) {
        Ok(path) => path,
        Err(text) => return Response::bad_request(text),
    };
    let (file, real) = match files.download(&path, request.principal.clone()).await {
        Ok(found) => found,
        Err(FilesError::NotFound) => return Response::not_found(),
        Err(FilesError::Unauthorized) => return Response::forbidden(),
        Err(error) => return refusal(error),
    };
    let extension = real.extension().and_then(|extension| extension.to_str());
    let media_type = extension.and_then(crate::mime::type_of).unwrap_or("application/octet-stream");
    let mut response = Response::with_type(media_type, "");
    response.set(header::CONTENT_DISPOSITION, &attachment(&real.file_name().unwrap_or_default().to_string_lossy()));
    response.body = Body::File(file);
    response
}

/// A task chooses the name. Whatever it is, the header must be valid: without it a browser would show the file as a page.
fn attachment(name: &str) -> String {
    const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'.')
        .remove(b'_')
        .remove(b'~')
        .remove(b'+');
    if name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._~+ :@()=".contains(&byte)) {
        return format!("attachment; filename={name}");
    }
    format!("attachment; filename*=UTF-8''{}", utf8_percent_encode(name, ENCODED))
}

fn debug(files: &Files, request: &Request) -> Response {
    let answer = json::object(|writer| {
        for (path, real) in files.attached() {
            writer.field(&path, &real.to_string_lossy().into_owned());
        }
    });
    Response::json(answer, request.jsonp())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_name_gives_a_header_with_one_parameter() {
        for letter in '\0'..'\u{3000}' {
            let value = attachment(&format!("x{letter}.html"));
            assert!(header::HeaderValue::from_str(&value).is_ok_and(|value| value.to_str().is_ok()), "{value}");
            assert_eq!(value.matches([';', ',', '"']).count(), 1, "{value}");
        }
    }

    #[test]
    fn bytes_that_are_not_text_pass_unchanged_and_the_rest_is_escaped() {
        assert_eq!(contents(b"a\"\n\xff\xc3\xa4", 7), b"{\"data\":\"a\\\"\\n\xff\xc3\xa4\",\"offset\":7}");
    }
}
