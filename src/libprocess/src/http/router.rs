//! Routing below one process: the longest registered prefix of the path wins.
//!
//! Upstream: `ProcessBase::route`, `ProcessBase::consume(HttpEvent&&)` and `provide` in
//! `3rdparty/libprocess/src/process.cpp`.

use std::collections::BTreeMap;
use std::future::Future;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;

use ::http::header;
use bytes::Bytes;

use super::{Body, Request, Response};

/// The answer of a handler, later.
pub type ResponseFuture = Pin<Box<dyn Future<Output = Response> + Send>>;

/// An endpoint's path below its process, and its help text.
pub type EndpointHelp = (String, Option<String>);

/// Answers the HTTP requests to one process.
pub trait HttpHandler: Send + Sync + 'static {
    /// Answers one request. If the client leaves, the future is dropped only as [`Request::cancel_on_close`] describes.
    fn handle(&self, request: Request) -> ResponseFuture;

    /// How requests to this path (below the process) are prepared. `None`: there is no such endpoint,
    /// and nobody has to be authenticated to learn that.
    fn options(&self, path: &str) -> Option<EndpointOptions> {
        let _ = path;
        Some(EndpointOptions::default())
    }

    /// The endpoints and their help texts, for `/help`.
    fn help(&self) -> Vec<EndpointHelp> {
        Vec::new()
    }
}

/// How requests to an endpoint are prepared before its handler is called.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EndpointOptions {
    /// The endpoint's path below the process: `/api/v1`.
    pub name: String,
    /// Requests are authenticated by this realm's authenticator, if there is one.
    pub realm: Option<String>,
    /// The handler reads the body itself, while it arrives.
    pub request_streaming: bool,
    /// Requests get to the handler in the order in which they arrive, also on several connections
    /// ([`crate::Config::in_order_of_arrival`]). It has to hand on what they are about before it waits for anything that takes
    /// long, and must not take long itself.
    pub in_order: bool,
    /// Some POST requests only read. The handler calls [`Request::foreign_origin_refusal`] for the others.
    pub checks_origin: bool,
    /// The header in which calls name their event stream, for [`crate::Node::barrier`]. A request without it asks for a stream, and is
    /// canceled if its client leaves.
    pub stream_header: Option<&'static str>,
}

/// One endpoint of a [`Router`].
#[derive(Clone)]
pub struct Endpoint {
    options: EndpointOptions,
    help: Option<String>,
    handler: Arc<dyn Fn(Request) -> ResponseFuture + Send + Sync>,
}

impl Endpoint {
    /// An endpoint that an async function answers.
    pub fn new<F, R>(handler: F) -> Endpoint
    where
        F: Fn(Request) -> R + Send + Sync + 'static,
        R: Future<Output = Response> + Send + 'static,
    {
        Endpoint {
            options: EndpointOptions::default(),
            help: None,
            handler: Arc::new(move |request| Box::pin(handler(request))),
        }
    }

    #[must_use]
    pub fn realm(mut self, realm: impl Into<String>) -> Endpoint {
        self.options.realm = Some(realm.into());
        self
    }

    #[must_use]
    pub fn help(mut self, text: impl Into<String>) -> Endpoint {
        self.help = Some(text.into());
        self
    }

    #[must_use]
    pub fn request_streaming(mut self) -> Endpoint {
        self.options.request_streaming = true;
        self
    }

    /// See [`EndpointOptions::checks_origin`].
    #[must_use]
    pub fn checks_origin(mut self) -> Endpoint {
        self.options.checks_origin = true;
        self
    }

    /// See [`EndpointOptions::stream_header`].
    #[must_use]
    pub fn stream_header(mut self, name: &'static str) -> Endpoint {
        self.options.stream_header = Some(name);
        self
    }

    /// See [`EndpointOptions::in_order`].
    #[must_use]
    pub fn in_order(mut self) -> Endpoint {
        self.options.in_order = true;
        self
    }
}

/// The endpoints of one process. Build it, then give it to [`crate::Node::route`].
#[derive(Clone, Default)]
pub struct Router {
    endpoints: BTreeMap<String, Endpoint>,
    assets: BTreeMap<String, Asset>,
}

/// Files of a program itself: path and content of each.
pub type BuiltIn = &'static [(&'static str, &'static [u8])];

#[derive(Clone)]
enum Asset {
    /// A file, or a directory.
    OnDisk(PathBuf),
    BuiltIn(BuiltIn),
}

impl Router {
    pub fn new() -> Router {
        Router::default()
    }

    /// Adds an endpoint: `/state`, `/api/v1`. A trailing slash means nothing.
    #[must_use]
    pub fn route(mut self, path: &str, mut endpoint: Endpoint) -> Router {
        let name = path.trim_matches('/').to_owned();
        endpoint.options.name = format!("/{name}");
        self.endpoints.insert(name, endpoint);
        self
    }

    /// Serves a file, or the files of a directory, under the first path segment `name`.
    #[must_use]
    pub fn provide(mut self, name: &str, path: impl Into<PathBuf>) -> Router {
        self.assets.insert(name.to_owned(), Asset::OnDisk(path.into()));
        self
    }

    /// Serves files that are built into the program; `index.html` also without its name.
    #[must_use]
    pub fn provide_built_in(mut self, name: &str, files: BuiltIn) -> Router {
        self.assets.insert(name.to_owned(), Asset::BuiltIn(files));
        self
    }

    fn find(&self, path: &str) -> Option<&Endpoint> {
        let mut name = path.trim_matches('/');
        loop {
            if let Some(endpoint) = self.endpoints.get(name) {
                return Some(endpoint);
            }
            name = match name.rfind('/') {
                Some(index) => name.get(..index)?.trim_end_matches('/'),
                None => return None,
            };
        }
    }

    fn asset(&self, path: &str) -> Response {
        let path = path.trim_matches('/');
        let (name, rest) = path.split_once('/').unwrap_or((path, ""));
        let mut response = Response::ok();
        let extension = match self.assets.get(name) {
            Some(Asset::OnDisk(root)) => {
                let mut file = root.clone();
                file.extend(rest.split('/').filter(|token| !token.is_empty()));
                let extension = file.extension().and_then(|e| e.to_str()).map(str::to_owned);
                response.body = Body::Path(file);
                extension
            }
            Some(Asset::BuiltIn(files)) => {
                let wanted = if rest.is_empty() { "index.html" } else { rest };
                let Some((file, content)) = files.iter().find(|(file, _)| *file == wanted) else {
                    return Response::not_found();
                };
                response.body = Body::Bytes(Bytes::from_static(content));
                file.rsplit_once('.').map(|(_, extension)| extension.to_owned())
            }
            None => return Response::not_found(),
        };
        if let Some(media_type) = extension.and_then(|extension| crate::mime::type_of(&extension)) {
            response.set(header::CONTENT_TYPE, media_type);
        }
        response
    }
}

impl HttpHandler for Router {
    fn handle(&self, request: Request) -> ResponseFuture {
        match self.find(&request.path) {
            Some(endpoint) => (endpoint.handler)(request),
            None => {
                let response = self.asset(&request.path);
                Box::pin(async move { response })
            }
        }
    }

    fn options(&self, path: &str) -> Option<EndpointOptions> {
        self.find(path).map(|endpoint| endpoint.options.clone())
    }

    fn help(&self) -> Vec<EndpointHelp> {
        self.endpoints.values().map(|e| (e.options.name.clone(), e.help.clone())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn router() -> Router {
        let endpoint = || Endpoint::new(|_| async { Response::ok() });
        Router::new().route("/state", endpoint()).route("/api/v1", endpoint()).route("/api/v1/scheduler/", endpoint())
    }

    // upstream: HTTPTest.NestedGet
    #[test]
    fn the_longest_prefix_wins() {
        let router = router();
        let name = |path: &str| router.options(path).map(|o| o.name);
        assert_eq!(name("/state").as_deref(), Some("/state"));
        assert_eq!(name("/state/").as_deref(), Some("/state"));
        assert_eq!(name("/state/x/y").as_deref(), Some("/state"));
        assert_eq!(name("/api/v1/scheduler").as_deref(), Some("/api/v1/scheduler"));
        assert_eq!(name("/api/v1/schedule").as_deref(), Some("/api/v1"));
        assert_eq!(name("/api"), None);
        assert_eq!(name("/"), None);
        assert_eq!(name(""), None);
        assert_eq!(name("/stat"), None);
    }
}
