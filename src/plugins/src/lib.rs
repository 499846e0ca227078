//! Plug-ins as programs: their gRPC contract, supervision and calls.
