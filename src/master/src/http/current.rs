//! Lets every endpoint see a state that is at least as new as its request.

use std::sync::Arc;

use libprocess::http::{
    EndpointHelp, EndpointOptions, HttpHandler, Request, ResponseFuture, Router,
};

use crate::shell::Handle;

/// They are frequent or must never wait, and read nothing from the state but the leadership.
const EXEMPT: [&str; 2] = ["/api/v1/scheduler", "/health"];

/// A router whose endpoints run after [`Handle::catch_up`].
pub(super) struct Current {
    router: Arc<Router>,
    handle: Handle,
}

impl Current {
    pub(super) fn new(router: Router, handle: &Handle) -> Arc<Self> {
        Arc::new(Self {
            router: Arc::new(router),
            handle: handle.clone(),
        })
    }
}

impl HttpHandler for Current {
    fn handle(&self, request: Request) -> ResponseFuture {
        let endpoint = self.router.options(&request.path);
        if endpoint.is_none_or(|endpoint| EXEMPT.contains(&endpoint.name.as_str())) {
            return self.router.handle(request);
        }
        let (router, handle) = (self.router.clone(), self.handle.clone());
        Box::pin(async move {
            handle.catch_up().await;
            router.handle(request).await
        })
    }

    fn options(&self, path: &str) -> Option<EndpointOptions> {
        self.router.options(path)
    }

    fn help(&self) -> Vec<EndpointHelp> {
        self.router.help()
    }
}
