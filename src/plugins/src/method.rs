//! A method of the contract, with its message types.

use std::marker::PhantomData;

/// A unary gRPC method with request `Q` and response `A`. The constants are in [`crate::v1`].
#[derive(Debug)]
pub struct Method<Q, A> {
    pub(crate) path: &'static str,
    /// The full protobuf name of `A`.
    pub(crate) response: &'static str,
    types: PhantomData<fn(Q) -> A>,
}

impl<Q, A> Method<Q, A> {
    pub(crate) const fn new(path: &'static str, response: &'static str) -> Self {
        Self {
            path,
            response,
            types: PhantomData,
        }
    }

    /// The name without the service, such as `Initialize`.
    pub fn name(self) -> &'static str {
        self.path.rsplit('/').next().unwrap_or(self.path)
    }
}

impl<Q, A> Clone for Method<Q, A> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<Q, A> Copy for Method<Q, A> {}
