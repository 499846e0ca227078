//! The plug-in's side of the contract, for programs written in Rust.

use std::collections::HashMap;
use std::convert::Infallible;
use std::io::{self, Write};
use std::path::Path;
use std::pin::Pin;
use std::process::ExitCode;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use hyper::body::Incoming;
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use tokio::net::UnixListener;
use tonic::Status;

use crate::grpc::Encoded;
use crate::v1::plugin::INITIALIZE;
use crate::v1::{InitializeRequest, InitializeResponse};
use crate::{CONTRACT_VERSION, Kind, MODULE_METADATA, Method, SOCKET_VARIABLE};

type Pending<T> = Pin<Box<dyn Future<Output = Result<T, Status>> + Send>>;
type Handler<S> = Box<dyn Fn(Arc<S>, Bytes) -> Pending<Bytes> + Send + Sync>;
type Initialize<S> = Box<dyn Fn(&InitializeRequest) -> Result<S, String> + Send + Sync>;

/// A plug-in program. Each of its modules has a state of type `S`.
pub struct Server<S> {
    kinds: Vec<Kind>,
    initialize: Initialize<S>,
    handlers: HashMap<&'static str, Handler<S>>,
    modules: Mutex<HashMap<String, Arc<S>>>,
}

impl<S: Send + Sync + 'static> Server<S> {
    /// `initialize` creates a module's state from its parameters. Its error appears in the daemon's log.
    pub fn new(
        kinds: &[Kind],
        initialize: impl Fn(&InitializeRequest) -> Result<S, String> + Send + Sync + 'static,
    ) -> Self {
        Self {
            kinds: kinds.to_vec(),
            initialize: Box::new(initialize),
            handlers: HashMap::new(),
            modules: Mutex::default(),
        }
    }

    /// Implements `method`. Calls run concurrently.
    pub fn method<Q, A, F>(
        mut self,
        method: Method<Q, A>,
        handler: impl Fn(Arc<S>, Q) -> F + Send + Sync + 'static,
    ) -> Self
    where
        Q: Message + Default,
        A: Message,
        F: Future<Output = Result<A, Status>> + Send + 'static,
    {
        let encoded = move |state, request: Bytes| -> Pending<Bytes> {
            let answer = decode(request).map(|request| handler(state, request));
            Box::pin(async move { Ok(answer?.await?.encode_to_vec().into()) })
        };
        self.handlers.insert(method.path, Box::new(encoded));
        self
    }

    /// The program's `main`: serves the daemon that started it.
    pub fn run(self) -> ExitCode {
        let failure = match std::env::var_os(SOCKET_VARIABLE) {
            None => format!(
                "This program is a Mesos plug-in: name it in the --modules flag of a daemon, which sets {SOCKET_VARIABLE}"
            ),
            Some(socket) => {
                let runtime = tokio::runtime::Builder::new_multi_thread()
                    .worker_threads(2)
                    .enable_all()
                    .build();
                let Err(error) =
                    runtime.and_then(|runtime| runtime.block_on(self.serve(socket.as_ref())));
                format!(
                    "Failed to serve on '{}': {}",
                    socket.display(),
                    stout::strerror(&error)
                )
            }
        };
        let _ = writeln!(io::stderr(), "{failure}");
        ExitCode::FAILURE
    }

    async fn serve(self, socket: &Path) -> io::Result<Infallible> {
        let (listener, server) = (UnixListener::bind(socket)?, Arc::new(self));
        loop {
            let (stream, _) = listener.accept().await?;
            let server = server.clone();
            let service = hyper::service::service_fn(move |request: http::Request<Incoming>| {
                let call = Call {
                    server: server.clone(),
                    path: request.uri().path().to_owned(),
                };
                let mut grpc =
                    tonic::server::Grpc::new(Encoded).max_decoding_message_size(usize::MAX);
                async move { Ok::<_, Infallible>(grpc.unary(call, request).await) }
            });
            let builder = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
            tokio::spawn(builder.serve_connection(TokioIo::new(stream), service));
        }
    }

    fn dispatch(
        &self,
        path: &str,
        request: tonic::Request<Bytes>,
    ) -> Result<Pending<Bytes>, Status> {
        let modules = || self.modules.lock().unwrap_or_else(PoisonError::into_inner);
        if path == INITIALIZE.path {
            let request: InitializeRequest = decode(request.into_inner())?;
            let state = (self.initialize)(&request).map_err(Status::invalid_argument)?;
            modules().insert(request.module, Arc::new(state));
            let kinds = self.kinds.iter().map(|kind| i32::from(*kind)).collect();
            let answer = InitializeResponse {
                contract_version: CONTRACT_VERSION,
                kinds,
            };
            return Ok(Box::pin(std::future::ready(Ok(answer
                .encode_to_vec()
                .into()))));
        }
        let handler = self
            .handlers
            .get(path)
            .ok_or_else(|| Status::unimplemented(path))?;
        let module = request
            .metadata()
            .get(MODULE_METADATA)
            .and_then(|name| name.to_str().ok());
        let state = module.and_then(|name| modules().get(name).cloned());
        let state =
            state.ok_or_else(|| Status::failed_precondition("The module is not initialized"))?;
        Ok(handler(state, request.into_inner()))
    }
}

fn decode<Q: Message + Default>(request: Bytes) -> Result<Q, Status> {
    Q::decode(request).map_err(|error| Status::invalid_argument(error.to_string()))
}

/// One request, in the form that tonic serves.
struct Call<S> {
    server: Arc<Server<S>>,
    path: String,
}

impl<S: Send + Sync + 'static> tonic::server::UnaryService<Bytes> for Call<S> {
    type Response = Bytes;
    type Future = Pending<tonic::Response<Bytes>>;

    fn call(&mut self, request: tonic::Request<Bytes>) -> Self::Future {
        let answer = self.server.dispatch(&self.path, request);
        Box::pin(async move { answer?.await.map(tonic::Response::new) })
    }
}
