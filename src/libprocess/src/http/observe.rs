//! A request from its head to its response, for the log and the audit file. The server and the handler each add what they
//! learn; the node's [`Observer`] is told.

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use ::http::request::Parts;
use ::http::{HeaderValue, Method, Uri, header};
use record::Fields;
use tokio::sync::Notify;

use super::authentication::{Principal, basic_credentials};
use super::{Request, Response};

/// What a response waits for.
pub type Hold = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Sees the requests of a node.
pub trait Observer: std::fmt::Debug + Send + Sync {
    /// The request goes to its handler.
    fn admitted(&self, request: &Request);

    /// Once for every request, also a refused one. Without a response the client has left.
    fn ended(&self, exchange: &Exchange, response: Option<&Response>) -> Option<Hold>;
}

/// What a handler has found a request to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    Read,
    Change,
    /// A call of a scheduler: if it is taken, the core records what becomes of it.
    HandedOn,
}

/// One request.
#[derive(Debug)]
pub struct Exchange {
    pub method: Method,
    pub uri: Uri,
    pub client: SocketAddr,
    pub began: Instant,
    /// `/master/state`, however the client spelled it, and the path after delegation.
    pub endpoint: OnceLock<(String, String)>,
    pub principal: OnceLock<Arc<Principal>>,
    pub call: OnceLock<(Purpose, Fields)>,
    authorization: Option<HeaderValue>,
    observer: Option<Arc<dyn Observer>>,
    ended: AtomicBool,
    /// Whether the client has closed the connection.
    closed: Arc<AtomicBool>,
    /// Notified once the request is known to be of no use without its client.
    pub(super) cancelable: Notify,
}

impl Exchange {
    /// The exchange travels in the extensions of the head.
    pub(super) fn begin(
        observer: Option<Arc<dyn Observer>>,
        head: &mut Parts,
        client: SocketAddr,
        closed: Arc<AtomicBool>,
    ) -> Arc<Self> {
        let mut authorization = head.headers.get(header::AUTHORIZATION).cloned();
        if let Some(value) = &mut authorization {
            value.set_sensitive(true);
        }
        let exchange = Arc::new(Self {
            method: head.method.clone(),
            uri: head.uri.clone(),
            client,
            began: Instant::now(),
            endpoint: OnceLock::new(),
            principal: OnceLock::new(),
            call: OnceLock::new(),
            authorization,
            observer,
            ended: AtomicBool::new(false),
            closed,
            cancelable: Notify::new(),
        });
        if !super::browser::changes(&head.method, head.uri.path()) {
            exchange.cancelable.notify_one();
        }
        head.extensions.insert(exchange.clone());
        exchange
    }

    /// The unverified name in the request's Basic credentials, for the log. A name without a password may be a token, and is withheld.
    pub fn claimed_principal(&self) -> Option<String> {
        let (name, secret) = basic_credentials(self.authorization.as_ref()?)?;
        (!secret.is_empty()).then(|| stout::strings::untrusted(&name))
    }

    pub(super) fn of(head: &Parts) -> Option<&Arc<Self>> {
        head.extensions.get()
    }

    pub(super) fn admitted(&self, request: &Request) {
        if let Some(observer) = &self.observer {
            observer.admitted(request);
        }
    }

    /// Gives the response back when it may be sent.
    pub(super) async fn end(&self, response: Response) -> Response {
        if let Some(hold) = self.tell(Some(&response)) {
            hold.await;
        }
        response
    }

    fn tell(&self, response: Option<&Response>) -> Option<Hold> {
        let first = !self.ended.swap(true, Ordering::Relaxed);
        self.observer
            .as_ref()
            .filter(|_| first)?
            .ended(self, response)
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        self.tell(None);
    }
}

impl Request {
    /// Says which call this is, and about what. The first description stays.
    pub fn describe(&self, purpose: Purpose, about: &[&dyn record::About]) {
        if let Some(exchange) = &self.exchange {
            exchange.call.get_or_init(|| (purpose, Fields::of(about)));
        }
        if purpose == Purpose::Read {
            self.cancel_on_close();
        }
    }

    /// Lets the server drop the handler if the client closes its connection. That is implied for GET and for [`Purpose::Read`].
    /// Any other request is carried out.
    pub fn cancel_on_close(&self) {
        if let Some(exchange) = &self.exchange {
            exchange.cancelable.notify_one();
        }
    }

    /// Whether the client has closed its connection.
    pub fn client_has_left(&self) -> bool {
        self.exchange
            .as_ref()
            .is_some_and(|exchange| exchange.closed.load(Ordering::Relaxed))
    }
}
