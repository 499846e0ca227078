//! The old endpoints that change something (upstream: src/master/http.cpp `teardown`).

use std::sync::Arc;

use libprocess::http::{Query, Request, Response};
use master_core::OperatorCall;

use super::{Context, changes, leading, posted};

/// `POST /teardown` with `frameworkId=...` in the body.
pub async fn teardown(context: Arc<Context>, request: Request) -> Response {
    if let Err(response) = leading(&context, &request) {
        return response;
    }
    if let Err(response) = posted(&request) {
        return response;
    }
    let form = match std::str::from_utf8(&request.body).map_err(|e| e.to_string()).and_then(|text| Query::parse(text).map_err(|e| e.to_string())) {
        Ok(form) => form,
        Err(error) => return Response::bad_request(format!("Unable to decode query string: {error}")),
    };
    match form.get("frameworkId") {
        None => Response::bad_request("Missing 'frameworkId' query parameter in the request body"),
        Some(id) => changes::perform(&context, &request, OperatorCall::Teardown(id.into())).await,
    }
}
